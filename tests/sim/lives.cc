#include "tests/sim/lives.h"

#include <algorithm>
#include <array>
#include <set>
#include <vector>

#include "fsm/command.h"
#include "tests/sim/pod.h"

namespace cairn::sim {

namespace {

class LivesRun {
 public:
    explicit LivesRun(std::uint64_t seed)
        : random_(Random(seed).stream("lives")),
          network_(queue_, trace_, swarm_, random_.stream("network")) {
        swarm_.rejoins = true;
        swarm_.lease_reads = false;
        swarm_.delay_ns = random_.between(100 * us, 10 * ms);
        swarm_.write_ns = random_.between(100 * us, 10 * ms);
        observers_.of_default().look_away(std::bind_front(&LivesRun::on_entry, this));
    }

    void lose_initial_members() {
        const raft::NodeId initial_count = random_.chance(5000) ? 1 : 3;
        create(initial_count, 2 * initial_count + 1);
        const bool is_partition = random_.chance(5000);
        for (const auto& [id, pod] : pods_) {
            if (id <= initial_count) {
                pod->wipe();
                pod->start();
            } else if (is_partition) {
                isolate(id);
            } else {
                pod->kill();
            }
        }
        pass(20 * second);
        settle();
    }

    void wipe_disks(const WipedDisks& disks) {
        are_founders_plain_ = true;
        create(disks.initial_count, disks.size);
        std::vector<Pod*> wiped;
        bool has_listed_survivor = false;
        for (const auto& [id, pod] : pods_) {
            if (((disks.wiped >> (id - 1)) & 1U) != 0) {
                wiped.push_back(pod.get());
                pod->wipe();
            } else {
                has_listed_survivor = has_listed_survivor || id <= initial_count_;
            }
        }
        // Only its calls show a member that isn't listed, so the network must work then.
        has_listed_survivor ? stir([] {}) : heal();
        pass(5 * second);
        // A node that has created a cluster has no status.
        wait_until("each wiped node says what to do", [&wiped] {
            return std::ranges::all_of(wiped, [](const Pod* pod) {
                return pod->settings().rejoins ||
                       pod->status().find("--rejoin") != std::string::npos;
            });
        });
        if (2 * wiped.size() < pods_.size()) {
            for (Pod* const pod : wiped) {
                pod->kill();
                pod->set_rejoin(true);
            }
            settle();
        }
    }

    // The cluster may not have recorded the disks yet.
    void wipe_new_followers() {
        are_founders_plain_ = true;
        initial_count_ = 3;
        while (pods_.size() < initial_count_) {
            add_pod();
        }
        const raft::NodeId first = leader().id();
        for (const auto& [id, pod] : pods_) {
            if (id != first) {
                pod->wipe();
            }
        }
        heal();
        stir([] {});
        pass(5 * second);
    }

    void start_copy_elsewhere() {
        create(3, 3 + random_.below(2));
        replace_disk(3);
        for (const auto& [id, pod] : pods_) {
            server::LifeSettings staging = pod->settings();
            staging.raft_address = "staging-" + staging.raft_address;
            for (server::InitialMember& member : staging.listed) {
                member.raft.host = "staging-" + member.raft.host;
            }
            staging.initial_members = staging.listed;
            staging.cluster_id = server::cluster_id_of(staging.listed);
            require(server::Lifecycle(staging, pod->node().identity(), 0).start().exit_status == 2,
                    "a copy of node ", id, " takes its place");
        }
    }

    void roll_back_before_rejoin() {
        swarm_.snapshot_entries = random_.chance(5000) ? 100'000 : 20;
        create(3, 3);
        if (random_.chance(5000)) {
            remove(3);
        }
        const std::array copies = {pods_[1]->node().copy_directory(),
                                   pods_[2]->node().copy_directory()};
        replace_disk(3);
        pass(2 * second);
        pods_[3]->kill();
        is_rolled_back_ = true;
        for (const raft::NodeId id : {1, 2}) {
            pods_[id]->put_back(copies.at(id - 1));
        }
        pods_[1]->start();
        pods_[2]->start();
        add_pod();
        pass(random_.between(5, 30) * second);
        pods_[3]->start();
        pass(10 * second);
        require(!pods_[3]->node().is_running() ||
                    pods_[3]->node().replica().snapshots().statistics().installed == 0,
                "node 3 overwrites the only copy of its writes");
        pods_[3]->wipe();  // the operator decides
        settle();
    }

    void crash_during_return() {
        create(3, 5);
        remove(4);
        remove(5);
        const raft::NodeId first = leader().id();
        const raft::Core& core = leader().replica().core();
        for (const raft::NodeId other : {1, 2, 3}) {
            network_.block(first, other);
        }
        leader().submit(make_asked(
            server::ChangeMember{.member = 4, .address = raft_address_of(4), .disk_id = 1}));
        pass(100 * ms);
        require(core.configuration().contains(4), "the leader hasn't logged the return");
        pods_[first]->kill();
        pods_[5]->start();
        wait_until("node 5 votes", [&] { return votes(5); });
        isolate(first);
        network_.unblock(first, 5);
        network_.unblock(5, first);
        pods_[first]->start();
        pass(3 * second);
        settle();
    }

    void bring_back_repaired_disk() {
        create(3, 3);
        const bool is_repair_seen = random_.chance(5000);
        pods_[3]->kill();
        pods_[3]->node().lose_log();
        pods_[3]->start();
        if (is_repair_seen) {
            settle();
        }
        pods_[3]->kill();
        const SimNode::DirectoryCopy old = pods_[3]->node().copy_directory();
        pods_[3]->wipe();
        settle();
        visit(3, old);
        settle();
    }

    // At most one disk is missing at a time.
    void mix_faults() {
        create(random_.chance(5000) ? 1 : 3, 3 + random_.below(5));
        for (int round = 0; round < 3; ++round) {
            const raft::NodeId id = 1 + random_.below(pods_.size());
            const SimNode::DirectoryCopy old = pods_[id]->node().copy_directory();
            if (const std::uint64_t kind = random_.below(3); kind == 0) {
                remove(id);
            } else if (kind == 1) {
                pods_[id]->wipe();
            } else {
                pods_[id]->kill();
                pods_[id]->node().lose_log();
            }
            stir([] {});
            settle();
            if (random_.chance(5000)) {
                visit(id, old);
                settle();
            }
        }
    }

 private:
    void on_entry(raft::NodeId id, const raft::Entry& entry) {
        applied_[pods_[id]->node().disk_id()] = {entry.index, digest_of(entry)};
        std::uint64_t& digest = digests_[entry.index];
        if (is_rolled_back_ && id != 3) {
            digest = digest_of(entry);
        } else if (!is_rolled_back_) {
            require(digest == 0 || digest == digest_of(entry), "two clusters take writes: node ",
                    id, " has another entry ", entry.index);
            digest = digest_of(entry);
        }
    }

    void add_pod() {
        const raft::NodeId id = pods_.size() + 1;
        pods_[id] = std::make_unique<Pod>(
            Surroundings{queue_, trace_, swarm_, network_, observers_, random_}, pods_, id,
            initial_count_);
        pods_[id]->set_rejoin(!are_founders_plain_ || id > initial_count_);
        pods_[id]->on_set_aside = [this, id](std::uint64_t disk_id) {
            const auto [index, digest] = applied_[disk_id];
            const SimNode* const leading = find_leader();
            require(
                digests_[index] == digest &&
                    (leading == nullptr || leading->replica().core().log().last_index() >= index),
                "node ", id, " sets aside the only copy of entry ", index);
        };
        pods_[id]->start();
    }

    // The operator repeats `cairn init` until there is a cluster.
    void create(raft::NodeId initial_count, std::size_t size) {
        initial_count_ = initial_count;
        while (pods_.size() < initial_count) {
            add_pod();
        }
        const auto init = [this] {
            if (!are_founders_plain_) {
                pods_[1 + random_.below(pods_.size())]->request_init();
            }
        };
        stir(init);
        wait_until("there is a cluster", [&] {
            init();
            return find_leader() != nullptr;
        });
        while (pods_.size() < size) {
            add_pod();
        }
        settle();
    }

    void replace_disk(raft::NodeId id) {
        pods_[id]->wipe();
        settle();
    }

    void remove(raft::NodeId id) {
        wait_until("a member is removed", [&] {
            SimNode* const leading = find_leader();
            if (leading == nullptr ||
                !leading->replica().core().committed_configuration().contains(id)) {
                return leading != nullptr;
            }
            leading->submit(make_asked(server::ChangeMember{.member = id, .remove = true}));
            return false;
        });
        pods_[id]->kill();
        pass(6 * second);  // until the repeated requests have ended
    }

    // The old pod runs in the place of its replacement for a while.
    void visit(raft::NodeId id, const SimNode::DirectoryCopy& old) {
        pods_[id]->kill();
        const SimNode::DirectoryCopy current = pods_[id]->node().copy_directory();
        pods_[id]->put_back(old);
        pods_[id]->start();
        const std::int64_t end_ns = queue_.now_ns() + random_.between(100 * ms, 6 * second);
        wait_until("the visit ends", [&] {
            const SimNode* const leading = find_leader();
            require(leading == nullptr ||
                        leading->replica().core().configuration().detail(id)->disk_id !=
                            old.identity.disk_id,
                    "a disk of node ", id, " that was given up counts again");
            return queue_.now_ns() >= end_ns;
        });
        pods_[id]->put_back(current);
    }

    void isolate(raft::NodeId id) {
        for (const auto& [other, pod] : pods_) {
            network_.block(id, other);
            network_.block(other, id);
        }
    }

    void stir(const std::function<void()>& each_step) {
        for (int step = 0; step < 40; ++step) {
            const raft::NodeId id = 1 + random_.below(pods_.size());
            if (const std::uint64_t kind = random_.below(20); kind == 0) {
                pods_[id]->kill();
            } else if (kind == 1) {
                isolate(id);
            } else if (kind < 5) {
                network_.unblock_all();
            } else {
                pods_[id]->start();
            }
            each_step();
            pass(100 * ms);
        }
        heal();
    }

    void heal() {
        network_.unblock_all();
        for (const auto& [id, pod] : pods_) {
            pod->start();
        }
    }

    SimNode* find_leader() const {
        SimNode* found = nullptr;
        raft::Term term = 0;
        for (const auto& [id, pod] : pods_) {
            if (SimNode& node = pod->node(); node.is_running() && node.replica().may_propose() &&
                                             node.replica().core().term() > term) {
                term = node.replica().core().term();
                found = &node;
            }
        }
        return found;
    }

    SimNode& leader() {
        wait_until("there is a leader", [this] { return find_leader() != nullptr; });
        return *find_leader();
    }

    bool votes(raft::NodeId id) const {
        const SimNode& node = pods_.at(id)->node();
        const SimNode* const leading = find_leader();
        if (leading == nullptr || !node.is_running()) {
            return false;
        }
        const raft::Configuration& members = node.replica().core().committed_configuration();
        return members == leading->replica().core().configuration() && !members.is_joint() &&
               members.founding_id != 0 && members.is_voter(id) &&
               members.detail(id)->disk_id == node.disk_id() &&
               node.replica().summary().version() == fsm::latest_version;
    }

    // It must last, because a request of a process that is gone can still evict a member.
    void settle() {
        heal();
        int steps = 0;
        wait_until("every member votes", [&] {
            steps =
                std::ranges::all_of(pods_, [this](const auto& each) { return votes(each.first); })
                    ? steps + 1
                    : 0;
            return steps > 15;
        });
    }

    void wait_until(const char* what, const std::function<bool()>& holds) {
        for (int step = 0; !holds(); ++step) {
            std::string statuses;
            for (const auto& [id, pod] : pods_) {
                statuses += step < 1200 || pod->status().empty()
                                ? ""
                                : " Node " + std::to_string(id) + ": " + pod->status();
            }
            require(step < 1200, "it never happens that ", what, ".", statuses);
            pass(100 * ms);
        }
    }

    // Clients write to any node meanwhile.
    void pass(std::int64_t ns) {
        for (const std::int64_t end_ns = queue_.now_ns() + ns; queue_.now_ns() < end_ns;) {
            server::Write query;
            fsm::encode_set("name", std::to_string(queue_.now_ns()), std::nullopt, false,
                            query.command);
            pods_[1 + random_.below(pods_.size())]->node().submit(make_asked(std::move(query)));
            bool is_over = false;
            queue_.after(100 * ms, [&is_over] { is_over = true; });
            while (!is_over && queue_.run_next()) {
            }
            for (const auto& [id, pod] : pods_) {
                pod->watch();
            }
        }
    }

    Swarm swarm_;
    Random random_;
    EventQueue queue_;
    Trace trace_{queue_};
    Network network_;
    Observers observers_{queue_, trace_, swarm_};
    Pods pods_;
    raft::NodeId initial_count_ = 0;
    std::map<raft::Index, std::uint64_t> digests_;  // of the current history
    std::map<std::uint64_t, std::pair<raft::Index, std::uint64_t>> applied_;  // last, by disk id
    bool is_rolled_back_ = false;
    bool are_founders_plain_ = false;  // the initial members begin without --rejoin
};

std::string violation_of(std::uint64_t seed, const std::function<void(LivesRun&)>& story) {
    try {
        LivesRun run(seed);
        story(run);
    } catch (const Violation& violation) {
        return std::string("in the lives of nodes: ") + violation.what();
    }
    return {};
}

// At least one node keeps its disk.
void wipe_random_disks(LivesRun& run, std::uint64_t seed) {
    Random random = Random(seed).stream("wiped disks");
    WipedDisks disks{.initial_count = 1 + random.below(5)};
    disks.size = std::max<std::uint64_t>(disks.initial_count + random.below(3), 2);
    disks.wiped = 1 + random.below((1U << disks.size) - 2);
    run.wipe_disks(disks);
}

}  // namespace

std::string run_lives(std::uint64_t seed) {
    constexpr std::array stories = {&LivesRun::lose_initial_members,
                                    &LivesRun::start_copy_elsewhere,
                                    &LivesRun::roll_back_before_rejoin,
                                    &LivesRun::crash_during_return,
                                    &LivesRun::bring_back_repaired_disk,
                                    &LivesRun::mix_faults,
                                    &LivesRun::mix_faults,
                                    &LivesRun::wipe_new_followers};
    return violation_of(seed, [&](LivesRun& run) {
        const std::size_t story = seed % (stories.size() + 1);
        story < stories.size() ? (run.*stories.at(story))() : wipe_random_disks(run, seed);
    });
}

std::string run_wiped_disks(std::uint64_t seed, const WipedDisks& disks) {
    return violation_of(seed, [&](LivesRun& run) { run.wipe_disks(disks); });
}

}  // namespace cairn::sim
