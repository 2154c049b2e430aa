#include "tests/sim/locks.h"

#include <algorithm>
#include <map>
#include <set>

#include "tests/sim/idle_watch.h"
#include "tests/sim/lock_workers.h"

namespace cairn::sim {

namespace {

Swarm swarm_for_locks(std::uint64_t seed) {
    Random random = Random(seed).stream("locks");
    Swarm swarm;
    swarm.nodes = random.pick<int>({3, 3, 3, 5});
    swarm.delay_ns = random.between(100 * us, 4 * ms);
    swarm.snapshot_entries = random.chance(5000) ? 20 : 1000;
    swarm.forgets = true;  // so that no node begins with an older program
    return swarm;
}

class LockRun {
 public:
    explicit LockRun(std::uint64_t seed) : cluster_(seed, swarm_for_locks(seed)) {}

    void run() {
        for (int round = 0; round < 4; ++round) {
            workers_.healthy_since_ns = now_ns();
            pass_checked(1 * second, free_ns_max);
            transfer_leadership();
            workers_.healthy_since_ns = INT64_MAX;
            cause_fault();
            cluster_.network.unblock_all();
            for (const auto& node : cluster_.nodes) {
                node->resume();
                node->start();
            }
            pass_checked(5 * second, INT64_MAX);
        }
        const std::int64_t healed_ns = workers_.healthy_since_ns = now_ns();
        while (!workers_.has_each_held_since(healed_ns)) {
            require(now_ns() < healed_ns + 30 * second, "a worker never gets its lock");
            pass_checked(100 * ms, free_ns_max);
        }
        check_idle_end();
    }

 private:
    // The round trips of a grant and its write. Refused tries must add nothing.
    static constexpr std::int64_t free_ns_max = 100 * ms;

    void check_idle_end() {
        workers_.finish();
        for (const std::int64_t began_ns = now_ns(); !workers_.have_finished();) {
            require(now_ns() < began_ns + 30 * second, "a worker never ends");
            pass_checked(100 * ms, free_ns_max);
        }
        for (IdleWatch watch(now_ns()); !watch.has_seen_zero(counts(), now_ns());) {
            cluster_.pass(100 * ms);
        }
    }

    server::test::Counts counts() const {
        server::test::Counts all;
        for (const auto& node : cluster_.nodes) {
            add_counts(*node, true, all);
        }
        return all;
    }

    void transfer_leadership() {
        const SimNode& target = *cluster_.random.pick(cluster_.nodes);
        (void)leader().submit(make_asked(server::TransferLeadership{target.id()}, store_));
        pass_checked(1 * second, free_ns_max + server::WaitService::new_leader_pause_ns);
    }

    void cause_fault() {
        Random& random = cluster_.random;
        SimNode& node = random.chance(5000) ? leader() : *random.pick(cluster_.nodes);
        const raft::NodeId other = random.pick(cluster_.nodes)->id();
        // However many of its clients wait, a follower delays the others only once.
        std::int64_t limit_ns =
            &node == &leader() ? INT64_MAX : server::WaitQueue::grant_ns + 2 * free_ns_max;
        const std::uint64_t kind = random.below(6);
        if (kind == 0) {
            node.pause();
        } else if (kind == 1) {
            node.stop();
        } else if (kind == 2) {
            node.crash(random.chance(5000) ? SimNode::End::killed : SimNode::End::power_lost);
        } else if (kind == 3) {
            for (const auto& each : cluster_.nodes) {
                cluster_.network.block(node.id(), each->id());
                cluster_.network.block(each->id(), node.id());
            }
        } else if (kind == 4) {
            cluster_.network.block(node.id(), other);
            limit_ns = INT64_MAX;
        } else {
            for (int i = 0; i < 20; ++i) {
                cluster_.network.reset(leader().id(), random.pick(cluster_.nodes)->id());
                pass_checked(random.around(50 * ms), INT64_MAX);
            }
            limit_ns = INT64_MAX;
        }
        if (!node.is_running()) {
            workers_.on_down(node.id());
        }
        pass_checked(random.between(100 * ms, 5 * second), limit_ns, node.id());
    }

    // No name may be free for longer than `limit_ns` while somebody waits at another node than
    // `faulty`.
    void pass_checked(std::int64_t duration_ns, std::int64_t limit_ns, raft::NodeId faulty = 0) {
        const std::int64_t began_ns = now_ns();
        while (now_ns() < began_ns + duration_ns) {
            cluster_.pass(10 * ms);
            follow_events();
            for (const auto& [name, free_ns] : free_since_ns_) {
                const std::int64_t since_ns =
                    std::max({began_ns, free_ns, workers_.waiting_since_ns(name, faulty)});
                require(now_ns() - since_ns <= limit_ns, name, " is free for ",
                        (now_ns() - since_ns) / ms, " ms while somebody waits");
            }
        }
    }

    void follow_events() {
        const std::vector<fsm::Event>& events = cluster_.observers.of(store_).reference().events();
        for (; event_count_ < events.size(); ++event_count_) {
            const fsm::Event& event = events[event_count_];
            const bool is_created = event.kind == fsm::Event::Kind::created;
            require(!is_created || used_keys_.emplace(*event.value.bytes).second,
                    *event.value.bytes, " creates its lock twice");
            free_since_ns_[event.name] = is_created ? INT64_MAX : now_ns();
        }
    }

    // Returns the node that has led last.
    SimNode& leader() {
        for (const auto& node : cluster_.nodes) {
            const server::Replica* const replica = node->replica_of(store_);
            leader_ = replica != nullptr && replica->leads() ? node.get() : leader_;
        }
        return *leader_;
    }

    std::int64_t now_ns() const { return cluster_.queue.now_ns(); }

    IdleCluster cluster_;
    const fsm::StoreId store_ = cluster_.random.pick(cluster_.stores);
    LockWorkers workers_{cluster_, store_};
    SimNode* leader_ = cluster_.nodes.front().get();
    std::size_t event_count_ = 0;
    std::set<std::string> used_keys_;
    std::map<std::string, std::int64_t> free_since_ns_;  // INT64_MAX: it is held
};

}  // namespace

std::string run_locks(std::uint64_t seed) {
    try {
        std::make_unique<LockRun>(seed)->run();
    } catch (const Violation& violation) {
        return std::string("locks: ") + violation.what();
    }
    return {};
}

}  // namespace cairn::sim
