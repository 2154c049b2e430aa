#include "tests/sim/clocks.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "tests/sim/idle_cluster.h"

namespace cairn::sim {

namespace {

constexpr std::int64_t one_minute = 60 * second;
constexpr std::int64_t one_hour = 60 * one_minute;

Swarm swarm_for_clocks(std::uint64_t seed, bool has_drift) {
    Random random = Random(seed).stream("clocks").stream("swarm");
    Swarm swarm;
    swarm.nodes = random.pick<int>({1, 3, 3, 3, 5});
    swarm.delay_ns = random.between(100 * us, 5 * ms);
    swarm.slow_of_10000 = 2000;
    swarm.drift_per_mille = has_drift ? random.pick<int>({0, 1, 45}) : 0;
    swarm.lease_reads = random.chance(3000);
    swarm.history_ns = 1000 * one_hour;
    swarm.snapshot_entries = random.chance(5000) ? 5 : 1000;
    swarm.forgets = true;
    return swarm;
}

class ExpiryRun {
 public:
    explicit ExpiryRun(std::uint64_t seed) : cluster_(seed, swarm_for_clocks(seed, true)) {}

    void run() {
        crash_beside_store_without_ttl();
        for (int round = 0; round < 3; ++round) {
            add_locks();
            watch(random_.between(0, 35 * second));
            harm();
            cluster_.pass(4 * second);  // for the elections
        }
        while (!locks_.empty()) {
            watch(1 * second);
        }
    }

 private:
    struct Lock {
        fsm::StoreId store = 0;
        std::string name;
        std::int64_t latest_ns = 0;
    };

    void add_locks() {
        for (const fsm::StoreId store : cluster_.stores) {
            for (const std::int64_t ttl_ns : {random_.between(2, 15) * second, 55 * second}) {
                add_lock(store, ttl_ns);
            }
        }
    }

    void add_lock(fsm::StoreId store, std::int64_t ttl_ns) {
        const std::string name = "lock/" + std::to_string(cluster_.queue.now_ns());
        cluster_.set(store, name, ttl_ns);
        const std::int64_t slowest_ns = ttl_ns * 1000 / (1000 - cluster_.swarm.drift_per_mille);
        locks_.push_back({store, name, cluster_.queue.now_ns() + slowest_ns + 5 * second});
    }

    // Only the idle store's deadline gives the nodes a reason to save their clocks.
    void crash_beside_store_without_ttl() {
        // A store that is woken for a check would report its deadline again.
        const std::uint64_t checks = std::exchange(cluster_.swarm.quiescent_check_of_10000, 0);
        add_lock(cluster_.stores.back(), 30 * second);
        watch(20 * second);
        cluster_.swarm.quiescent_check_of_10000 = checks;
        faults_ += " crash-while-idle";
        restart(cluster_.swarm.nodes, 0, SimNode::End::killed);
        while (!locks_.empty()) {
            watch(1 * second);
        }
    }

    // It sends no requests, which would wake the stores.
    void watch(std::int64_t ns) {
        for (; ns > 0; ns -= 100 * ms) {
            cluster_.pass(100 * ms);
            std::erase_if(locks_, [this](const Lock& lock) {
                const bool is_gone =
                    !cluster_.observers.of(lock.store).reference().machine().get(lock.name);
                require(is_gone || cluster_.queue.now_ns() <= lock.latest_ns, lock.name,
                        " of store ", lock.store, " is late after", faults_);
                return is_gone;
            });
        }
    }

    void harm() {
        const int nodes = cluster_.swarm.nodes;
        const std::int64_t count = random_.between(nodes / 2 + 1, nodes);
        switch (random_.below(nodes == 1 ? 3 : 5)) {
            case 0:
                faults_ += " restart";
                return restart(count, random_.between(0, 25 * second));
            case 1:
                faults_ += " freeze";
                return cluster_.freeze(count, random_.between(1, 25) * second);
            case 2:
                faults_ += " crash-loop";
                for (int i = 0; i < 6; ++i) {
                    restart(count, 0, SimNode::End::killed);
                    cluster_.pass(random_.between(0, 4 * second));
                }
                return;
            case 3:
                faults_ += " lagging-survivor";
                return leave_lagging_survivor();
            default:
                faults_ += " racing-clock";
                return let_one_clock_race();
        }
    }

    void restart(std::int64_t count, std::int64_t down_ns, std::optional<SimNode::End> end = {}) {
        for (const auto& node : cluster_.choose(count)) {
            node->crash(end.value_or(random_.chance(5000) ? SimNode::End::killed
                                                          : SimNode::End::power_lost));
            node->jump_clock(random_.chance(3000) ? random_.between(-5, 5) * one_hour : 0);
        }
        cluster_.pass(down_ns);
        std::ranges::for_each(cluster_.nodes, &SimNode::start);
        for (Lock& lock : locks_) {
            lock.latest_ns += count == cluster_.swarm.nodes ? down_ns : 0;
        }
    }

    // Cuts off a node that leads no store, and makes it the first of the nodes.
    SimNode& cut_off_follower() {
        while (cluster_.choose(1).front()->has_replica(&server::Replica::leads)) {
        }
        SimNode& follower = *cluster_.nodes.front();
        for (const raft::NodeId peer : follower.peers()) {
            cluster_.network.block(peer, follower.id());
        }
        return follower;
    }

    void restart_all_but_first(std::int64_t down_ns) {
        for (const auto& node : std::span(cluster_.nodes).subspan(1)) {
            node->crash(SimNode::End::killed);
        }
        cluster_.pass(down_ns);
        cluster_.network.unblock_all();
        std::ranges::for_each(cluster_.nodes, &SimNode::start);
    }

    // The only node that counts the outage lacks the newest locks, and has drifted before them.
    void leave_lagging_survivor() {
        cut_off_follower();
        cluster_.pass(random_.between(0, 8 * second));
        add_locks();
        restart_all_but_first(random_.between(0, 15 * second));
    }

    // The node with the wrong clock votes, but its log is too short for it to lead.
    void let_one_clock_race() {
        SimNode& follower = cut_off_follower();
        add_locks();
        cluster_.pass(1 * second);
        follower.jump_steady_clock(one_hour);
        restart_all_but_first(0);
    }

    IdleCluster cluster_;
    Random& random_ = cluster_.random;
    std::vector<Lock> locks_;
    std::string faults_;
};

// The machine of a leader stands still with all its clocks, while the others can't replace it. It
// then grants a lock, and fails at once. The reference checks that the lock doesn't end early.
class PausedLeaderRun {
 public:
    explicit PausedLeaderRun(std::uint64_t seed) : cluster_(seed, swarm_of(seed)) {}

    void run() {
        if (random_.chance(5000)) {  // the nodes then save their clocks often
            cluster_.set(store_, "earlier", one_minute);
        }
        cluster_.pass(random_.between(0, 3 * second));
        while (!cluster_.nodes.back()->replica_of(store_)->leads()) {
            cluster_.choose(0);
        }
        SimNode& leader = *cluster_.nodes[2];
        remove_from_quorum(*cluster_.nodes[0]);
        const std::int64_t pause_ns = random_.between(3, 18) * second;
        leader.pause();
        cluster_.pass(pause_ns);
        leader.jump_steady_clock(-pause_ns * (1000 + leader.drift_per_mille()) / 1000);
        leader.jump_clock(-pause_ns);
        leader.resume();
        cluster_.set(store_, "lock", 20 * second);
        cluster_.pass(random_.pick<std::int64_t>({0, 100 * ms, 400 * ms, 900 * ms, 3 * second}));
        crash(leader);
        leader.jump_clock(random_.chance(7000) ? pause_ns : 0);
        if (random_.chance(4000)) {
            crash(*cluster_.nodes[1]);
        }
        cluster_.pass(random_.between(0, 2 * second));
        cluster_.network.unblock_all();
        std::ranges::for_each(cluster_.nodes, &SimNode::start);
        cluster_.pass(28 * second);
        require(!cluster_.observers.of(store_).reference().machine().get("lock"),
                "the lock is late after a pause of its leader");
    }

 private:
    static Swarm swarm_of(std::uint64_t seed) {
        Swarm swarm = swarm_for_clocks(seed, true);
        swarm.nodes = 3;
        swarm.lease_reads = false;  // they assume that no clock stops
        return swarm;
    }

    void crash(SimNode& node) {
        node.crash(random_.chance(5000) ? SimNode::End::killed : SimNode::End::power_lost);
    }

    void remove_from_quorum(SimNode& node) {
        if (random_.chance(5000)) {
            return crash(node);
        }
        for (const raft::NodeId peer : node.peers()) {
            cluster_.network.block(peer, node.id());
            cluster_.network.block(node.id(), peer);
        }
    }

    IdleCluster cluster_;
    Random& random_ = cluster_.random;
    const fsm::StoreId store_ = random_.pick(cluster_.stores);
};

class MomentRun {
 public:
    explicit MomentRun(std::uint64_t seed) : cluster_(seed, swarm_for_clocks(seed, false)) {}

    void run() {
        for (int round = 0; round < 4; ++round) {
            write();
            cluster_.freeze(cluster_.swarm.nodes, random_.between(20, 180) * one_minute);
            write();
            if (random_.chance(5000)) {
                reboot();
            } else if (random_.chance(5000)) {
                pause_machines();
            } else {
                jump_and_return();
            }
            check();
        }
    }

 private:
    struct Written {
        fsm::Index index = 0;
        std::int64_t expire_ns = 0;  // as a read showed it then
        std::int64_t stamp_ns = 0;
    };

    void write() {
        cluster_.pass(5 * second);
        const fsm::Index index = cluster_.set(store_, "a", 10'000 * one_hour);
        writes_[cluster_.queue.now_ns()] = {index, expire_of(*cluster_.send(get_at({}), store_)),
                                            cluster_.nodes[0]->utc_ns()};
        cluster_.pass(5 * second);
    }

    static server::Get get_at(std::optional<server::Moment> moment) {
        return {.name = "a", .at = moment};
    }

    static std::int64_t expire_of(const server::Asked<server::Get>& get) {
        return get.answer.value.value_or(fsm::Value()).deadline_ns + get.served.utc_offset_ns;
    }

    void shift_clocks(std::int64_t ns) {
        for (const auto& node : cluster_.nodes) {
            node->jump_clock(ns);
        }
        was_clock_wrong_ = was_clock_wrong_ || ns != 0;
    }

    void reboot() {
        for (const auto& node : cluster_.choose(cluster_.swarm.nodes)) {
            node->crash(SimNode::End::power_lost);
        }
        const std::int64_t down_ns = random_.pick<std::int64_t>({1, 60, 60, 4320}) * one_minute;
        const auto error_ns = random_.pick<std::int64_t>(
            {0, 0, 0, -5 * one_hour, -down_ns, -down_ns / 2, 5 * one_hour});
        faults_ += " down " + std::to_string(down_ns / second) + " s, boot error " +
                   std::to_string(error_ns / second) + " s;";
        cluster_.pass(down_ns);
        shift_clocks(error_ns);
        std::ranges::for_each(cluster_.nodes, &SimNode::start);
        write();
        shift_clocks(-error_ns);
        cluster_.pass(2 * second);
    }

    // Only the wall clocks count the pause.
    void pause_machines() {
        const std::int64_t pause_ns = random_.between(20, 180) * one_minute;
        faults_ += " pause " + std::to_string(pause_ns / second) + " s;";
        std::ranges::for_each(cluster_.nodes, &SimNode::pause);
        cluster_.pass(pause_ns);
        for (const auto& node : cluster_.nodes) {
            node->jump_steady_clock(-pause_ns);
        }
        std::ranges::for_each(cluster_.nodes, &SimNode::resume);
        was_paused_ = true;
        write();
        require(!forgotten_index({.utc_ns = 0, .ago_ns = 10 * one_minute}),
                "a forget accepts a duration across a jump after", faults_);
    }

    void jump_and_return() {
        const std::int64_t error_ns = random_.pick<int>({-100, -20, -2, 2, 20, 100}) * one_hour;
        faults_ += " jump " + std::to_string(error_ns / second) + " s;";
        shift_clocks(error_ns);
        write();
        check_stamps();
        shift_clocks(-error_ns);
        cluster_.pass(2 * second);
    }

    server::Moment duration_since(std::int64_t at_ns) const {
        return {.utc_ns = 0, .ago_ns = cluster_.queue.now_ns() - at_ns};
    }

    // A stamp finds its write, unless the clock has shown it twice. Then a forget must refuse.
    void check_stamps() {
        for (const auto& [at_ns, written] : writes_) {
            const server::Moment moment{.utc_ns = written.stamp_ns + 2 * second};
            const std::optional<fsm::Index> index = forgotten_index(moment);
            require(index ? index == written.index : was_clock_wrong_,
                    "a forget by its stamp doesn't end at index ", written.index, " after",
                    faults_);
            require(
                expire_of(*cluster_.send(get_at({{written.index}}), store_)) == written.expire_ns,
                "the expiry of a past value has moved after", faults_);
        }
    }

    // While no clock was wrong, the stamps are the true times.
    void check() {
        check_stamps();
        if (was_clock_wrong_) {
            return;
        }
        const std::int64_t epoch_ns = cluster_.nodes[0]->utc_ns() - cluster_.queue.now_ns();
        for (auto next = writes_.begin(); next != writes_.end();) {
            const auto& [begin_ns, written] = *next++;
            const std::int64_t end_ns =
                next == writes_.end() ? cluster_.queue.now_ns() : next->first;
            for (const std::int64_t at_ns :
                 {begin_ns + 3 * second, (begin_ns + end_ns) / 2, end_ns - 3 * second}) {
                check_moment({.utc_ns = epoch_ns + at_ns}, written);
                check_moment(duration_since(at_ns), written);
            }
        }
    }

    void check_moment(const server::Moment& moment, const Written& written) {
        const auto get = cluster_.send(get_at(moment), store_);
        const fsm::Index index = get->answer.value.value_or(fsm::Value()).index;
        require(index == written.index, moment.ago_ns ? "a duration" : "a time", " finds index ",
                index, " instead of ", written.index, " after", faults_);
        const std::optional<fsm::Index> forgotten = forgotten_index(moment);
        require(forgotten ? forgotten == index : was_paused_ && moment.ago_ns,
                "a forget doesn't end at index ", index, " after", faults_);
    }

    // Sends the query with which a forget finds its index. Returns nullopt if that is refused.
    std::optional<fsm::Index> forgotten_index(const server::Moment& moment) {
        const auto list = cluster_.send(
            server::ListChanges{
                .ranges = {{"a", "b"}}, .until = moment, .limit = 1, .needs_exact_until = true},
            store_);
        const std::vector<fsm::Event>& changes = list->answer.changes;
        if (list->failure != server::Failure::none) {
            return std::nullopt;
        }
        return changes.empty() ? 0 : changes.front().at_index;
    }

    IdleCluster cluster_;
    Random& random_ = cluster_.random;
    const fsm::StoreId store_ = random_.pick(cluster_.stores);
    std::map<std::int64_t, Written> writes_;  // by true time
    bool was_clock_wrong_ = false;
    bool was_paused_ = false;
    std::string faults_;
};

template <class Run>
std::string clock_violation_of(std::uint64_t seed) {
    try {
        Run(seed).run();
    } catch (const Violation& violation) {
        return std::string("with idle stores: ") + violation.what();
    }
    return {};
}

}  // namespace

std::string run_expiry(std::uint64_t seed) {
    return clock_violation_of<ExpiryRun>(seed);
}

std::string run_paused_leader(std::uint64_t seed) {
    return clock_violation_of<PausedLeaderRun>(seed);
}

std::string run_moments(std::uint64_t seed) {
    return clock_violation_of<MomentRun>(seed);
}

}  // namespace cairn::sim
