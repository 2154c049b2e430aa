#include "tests/sim/acts.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fsm/command.h"
#include "server/store/snapshot/snapshot_limits.h"

namespace cairn::sim {

namespace {

namespace act_limit {

constexpr std::int64_t heartbeat_ns = ms * Swarm().tick_ms * Swarm().heartbeat_ticks;
constexpr std::int64_t timeout_ns = ms * Swarm().tick_ms * Swarm().election_ticks;
// One commit, or one job of the disk. It may wait for the node's sweep, which runs with each
// heartbeat, and the followers learn of it with the next. Network and disk are far quicker.
constexpr std::int64_t step_ns = 2 * heartbeat_ns;
// A round begins within two timeouts, and two rounds may end in a split vote.
constexpr std::int64_t election_ns = 3 * (2 * timeout_ns) + step_ns;
// A node checks its files, probes its links and repeats a change of members once a second.
constexpr std::int64_t round_ns = 1 * second;

// Raft gives a transfer up after one timeout, and so does a node that stops.
constexpr std::int64_t transfer_ns = timeout_ns;
// The catalog registers the store, the nodes save it, it elects a leader, and is published.
constexpr std::int64_t create_ns = 3 * step_ns + election_ns;
// A read of the catalog, and a commit in the store.
constexpr std::int64_t suspend_ns = 2 * step_ns;
// A read of the catalog, a freeze, the deletion in the catalog, and the nodes close the store.
constexpr std::int64_t delete_ns = 4 * step_ns;
// A read or an earlier snapshot, and then the file.
constexpr std::int64_t snapshot_ns = 2 * step_ns;
// A commit, the snapshots of the store, and those of the others. A check of the log follows each.
// The manual's minute is for the pause after an earlier forget, and for much data.
constexpr std::int64_t forget_ns = 3 * step_ns + 2 * round_ns;
// The node connects and is heard. In the cluster and then in the stores, it becomes a learner, is
// recorded with its disk, gets a snapshot, and votes after a joint configuration.
constexpr std::int64_t add_ns = round_ns + 2 * (5 * step_ns);
// The catalog marks the member. In the stores and then in the cluster, it hands over and leaves
// after a joint configuration. A request to a former leader is repeated.
constexpr std::int64_t remove_ns = step_ns + 2 * (transfer_ns + 2 * step_ns) + round_ns;
// A node that starts refuses votes for one timeout. It connects, and there may be an election.
constexpr std::int64_t start_ns = timeout_ns + step_ns + election_ns;
// From the moment at which the node knows of its bad disk.
constexpr std::int64_t bad_disk_ns = step_ns + transfer_ns;
// A snapshot that has failed is tried again after a pause.
constexpr std::int64_t free_space_ns = server::SnapshotLimits().retry_ns + round_ns;
// The manual: "one write takes longer than a second".
constexpr std::int64_t stall_ns = 1 * second;
// The manual's "Late expiry", besides the time in which all nodes were down.
constexpr std::int64_t late_expiry_ns = 5 * second;

}  // namespace act_limit

void calm_swarm(Swarm& swarm, std::uint64_t seed) {
    Random random = Random(seed).stream("calm swarm");
    swarm = Swarm();
    swarm.nodes = random.chance(8000) ? 3 : 4;
    swarm.delay_ns = random.between(100 * us, 2 * ms);
    swarm.lease_reads = random.chance(5000);
    swarm.segment_bytes = 16U << 10;
    swarm.record_bytes_max = 8U << 10;
    swarm.log_segments_max = 1000;
    swarm.snapshot_entries = 1000;
    swarm.checkpoint_bytes = 500;
    swarm.history_ns = 3600 * second;
    swarm.forgets = true;  // all nodes have the present program
    swarm.stores_differ = true;
    // One busy store makes a node do things for all, such as saving its clock.
    swarm.idle_of_10000 = seed % 4 == 1 ? 10'000 : 5000;
    swarm.clients = swarm.watchers = 1;
    swarm.think_ns = 200 * ms;
    swarm.ttl_ns = 300 * ms;
    swarm.tokens_every_ns = random.chance(7000) ? 3 * second : 0;
    swarm.users_every_ns = 500 * ms;
}

class Acts {
 public:
    explicit Acts(const Stage& stage) : stage_(stage) {}

    void play() {
        for (const auto& [id, node] : stage_.nodes) {
            node->stop_mischief();
        }
        within("the first start", 10 * second, [this] {
            return std::ranges::all_of(running(), [](const SimNode* node) {
                return node->replica().summary().version() == fsm::latest_version;
            });
        });
        for (int store = 0; store < 3; ++store) {
            create_store();
        }
        std::vector<void (Acts::*)()> acts{
            &Acts::change_members, &Acts::change_members, &Acts::move_leader, &Acts::create_store,
            &Acts::suspend_store,  &Acts::delete_store,   &Acts::save_store,  &Acts::forget,
            &Acts::restart_one,    &Acts::restart_all,    &Acts::spoil_disk};
        while (!acts.empty()) {
            const auto next = acts.begin() + random_.between(0, std::ssize(acts) - 1);
            settle();
            (this->**next)();
            acts.erase(next);
        }
        while (!locks_.empty()) {
            pass(100 * ms);
        }
    }

 private:
    struct Lock {
        std::string name;
        std::int64_t latest_ns = 0;
    };

    // ---- time

    std::int64_t now_ns() const { return stage_.world.queue.now_ns(); }

    // It sends no requests, which would wake the stores.
    void pass(std::int64_t ns) {
        for (const std::int64_t end_ns = now_ns() + ns; now_ns() < end_ns;) {
            stage_.pass(std::min(end_ns - now_ns(), 100 * ms));
            std::erase_if(locks_, [this](const auto& each) {
                const auto& [store, lock] = each;
                const SimStore& owner = stage_.stores.at(store);
                const bool is_gone =
                    owner.is_deleted() || !owner.reference().machine().get(lock.name);
                require(is_gone || now_ns() <= lock.latest_ns, lock.name, " of store ", store,
                        " ends late");
                return is_gone;
            });
        }
    }

    // It also waits for the answers to all requests.
    void within(const char* what, std::int64_t limit_ns, const std::function<bool()>& is_done) {
        const std::int64_t began_ns = now_ns();
        stage_.world.trace.note(0, what);
        while (unanswered_ > 0 || !is_done()) {
            require(now_ns() - began_ns < limit_ns, what, " takes more than ", limit_ns / ms,
                    " ms");
            pass(10 * ms);
        }
    }

    void answered_within(const char* what, std::int64_t limit_ns) {
        within(what, limit_ns, [] { return true; });
    }

    // A store takes another turn a second after its last request, and then sleeps for long.
    void settle() {
        for (const fsm::StoreId store : stores()) {
            if (character_of(store).has_ttls && !locks_.contains(store)) {
                take_lock(store, random_.between(5, 15) * second);
            }
        }
        within("a store's first requests", 60 * second, [this] {
            return std::ranges::all_of(stores(), [this](fsm::StoreId store) {
                return stage_.stores.at(store).is_in_character();
            });
        });
        pass(1500 * ms);
        // The last TTLs of its clients end meanwhile.
        within("becoming quiescent", 5 * second, [this] {
            return std::ranges::all_of(tenants(), [this](fsm::StoreId store) {
                return !character_of(store).is_idle || stage_.stores.at(store).is_quiescent();
            });
        });
    }

    // ---- the cluster

    const Character& character_of(fsm::StoreId store) const {
        return stage_.stores.at(store).character();
    }
    const std::string& name_of_store(fsm::StoreId store) const {
        return stage_.world.observers.catalog().find(store)->name;
    }

    // The default store is the first.
    std::vector<fsm::StoreId> stores() const {
        std::vector<fsm::StoreId> ids;
        for (const auto& [id, store] : stage_.stores) {
            if (!store.is_deleted()) {
                ids.push_back(id);
            }
        }
        return ids;
    }

    std::vector<fsm::StoreId> tenants() const {
        std::vector<fsm::StoreId> ids = stores();
        ids.erase(ids.begin());
        return ids;
    }

    std::vector<SimNode*> running(const SimNode* except = nullptr) const {
        std::vector<SimNode*> nodes;
        for (const auto& [id, node] : stage_.nodes) {
            if (node->is_running() && !node->is_retired() && node.get() != except) {
                nodes.push_back(node.get());
            }
        }
        return nodes;
    }

    SimNode& any_node(const SimNode* except = nullptr) { return *random_.pick(running(except)); }

    // Prefers the leader of a store that sleeps.
    SimNode& some_leader() {
        std::vector<SimNode*> leaders = running();
        std::erase_if(leaders, [this](const SimNode* node) {
            return std::ranges::none_of(tenants(), [&](fsm::StoreId store) {
                return character_of(store).is_idle && node->replica_of(store)->leads();
            });
        });
        return leaders.empty() ? any_node() : *random_.pick(leaders);
    }

    // Whether it holds for each store on each node that runs.
    bool everywhere(const std::function<bool(const server::Replica&)>& holds,
                    const SimNode* except = nullptr) const {
        return std::ranges::all_of(running(except), [&](const SimNode* node) {
            return std::ranges::all_of(stores(), [&](fsm::StoreId store) {
                return node->view_of(store) != nullptr && holds(*node->replica_of(store));
            });
        });
    }

    // Whether all stores have a leader that isn't `except`, and the other nodes are up to date.
    bool serves(const SimNode* except = nullptr) const {
        const auto follows = [&](const server::Replica& replica) {
            const raft::Core& core = replica.core();
            const auto leader = stage_.nodes.find(core.leader_id());
            return leader != stage_.nodes.end() && leader->second.get() != except &&
                   leader->second->is_running() &&
                   leader->second->replica_of(replica.id())->leads() &&
                   core.log().matches(replica.summary().applied_index(), core.term());
        };
        return everywhere(follows, except);
    }

    // ---- requests

    // It must succeed. The next within() waits for the answer.
    template <class Query>
    server::AskedPointer<Query> ask(SimNode& node, Query query,
                                    fsm::StoreId store = fsm::default_store_id) {
        auto asked = make_asked(std::move(query), store);
        asked->on_done = [this, &done = *asked] {
            --unanswered_;
            require(done.failure == server::Failure::none, "a request fails with ",
                    static_cast<int>(done.failure), " ", done.error);
            if constexpr (requires { done.answer.refusal; }) {
                require(done.answer.refusal == server::StoreOutcome::Refusal::none,
                        "a request is refused with ", static_cast<int>(done.answer.refusal));
            }
        };
        ++unanswered_;
        require(node.submit(asked), "node ", node.id(), " is down");
        return asked;
    }

    // Returns 0 if the cluster has no tokens.
    fsm::TokenId sender_in(fsm::StoreId store = fsm::default_store_id) const {
        return stage_.world.swarm.tokens_every_ns == 0 ? 0 : operator_in(store);
    }

    // The reference checks that the value doesn't expire early.
    server::Write set(fsm::StoreId store, const std::string& name, std::size_t bytes,
                      std::optional<std::int64_t> ttl_ns) {
        std::string value = "act-" + std::to_string(++values_);
        value.resize(bytes, '.');
        stage_.world.observers.of(store).reference().note_asked(value, now_ns());
        server::Write write;
        fsm::encode_set(name, value, ttl_ns, false, write.command);
        fsm::append_sender(sender_in(store), write.command);
        return write;
    }

    void take_lock(fsm::StoreId store, std::int64_t ttl_ns) {
        const std::string name = "lock/" + std::to_string(values_);
        const auto asked = ask(any_node(), set(store, name, 16, ttl_ns), store);
        answered_within("a write", act_limit::transfer_ns + act_limit::step_ns);
        require(asked->answer.output.status == fsm::Status::ok, "a lock is refused");
        locks_.emplace(store, Lock{name, now_ns() + ttl_ns + act_limit::late_expiry_ns});
    }

    // ---- the acts

    void create_store() {
        const std::string name = "store-" + std::to_string(stage_.stores.size());
        ask(any_node(), server::CreateStore{.name = name, .sender = sender_in()});
        within("creating a store", act_limit::create_ns, [this] { return serves(); });
    }

    void suspend_store() {
        const fsm::StoreId store = random_.pick(tenants());
        for (const bool suspends : {true, false}) {
            ask(any_node(),
                server::ChangeStore{
                    .name = name_of_store(store), .sender = sender_in(), .suspends = suspends});
            within(suspends ? "suspending a store" : "resuming a store", act_limit::suspend_ns,
                   [&] { return stage_.stores.at(store).reference().is_suspended() == suspends; });
            pass(suspends ? random_.between(0, 2 * second) : 0);
        }
    }

    void delete_store() {
        const fsm::StoreId store = random_.pick(tenants());
        ask(any_node(), server::ChangeStore{.name = name_of_store(store),
                                            .remove = true,
                                            .force = true,
                                            .sender = sender_in()});
        within("deleting a store", act_limit::delete_ns, [&] {
            return std::ranges::all_of(
                running(), [&](const SimNode* node) { return node->replica_of(store) == nullptr; });
        });
    }

    void move_leader() {
        const fsm::StoreId store = random_.pick(stores());
        const raft::NodeId target = any_node().id();
        ask(any_node(), server::TransferLeadership{.member = target, .sender = sender_in(store)},
            store);
        within("moving a leader", act_limit::transfer_ns, [&] {
            return std::ranges::all_of(running(), [&](const SimNode* node) {
                return node->replica_of(store)->core().leader_id() == target;
            });
        });
    }

    void save_store() {
        const fsm::StoreId saved = random_.pick(stores());
        SimNode& node = any_node();
        const raft::Index applied = node.replica_of(saved)->summary().applied_index();
        ask(node, server::TakeSnapshot{}, saved);
        within("a snapshot", act_limit::snapshot_ns,
               [&] { return node.replica_of(saved)->snapshots().last_index() >= applied; });

        const fsm::StoreId store = random_.pick(stores());
        const raft::Index committed = stage_.stores.at(store).reference().last_index();
        const auto backup = ask(any_node(), server::CreateBackup{}, store);
        answered_within("a backup", act_limit::snapshot_ns);
        require(backup->answer->index >= committed, "a backup lacks entry ", committed);
    }

    void forget() {
        const fsm::StoreId store = random_.pick(stores());
        const raft::Index index = stage_.stores.at(store).reference().last_index();
        server::Write write;
        fsm::encode_forget(index, write.command);
        fsm::append_sender(sender_in(store), write.command);
        ask(any_node(), std::move(write), store);
        const std::string line =
            "store " + std::to_string(store) + " up to " + std::to_string(index) + "\n";
        within("a forget", act_limit::forget_ns, [&] {
            return std::ranges::all_of(
                running(), [&](const SimNode* node) { return node->has_in_file("erased", line); });
        });
    }

    // It adds first, so that the cluster can always spare a node.
    void change_members() {
        if (std::ssize(stage_.nodes) == stage_.world.swarm.nodes) {
            add_member();
        } else {
            remove_member();
        }
    }

    void add_member() {
        std::vector<raft::NodeId> members;
        for (const SimNode* const node : running()) {
            members.push_back(node->id());
        }
        const raft::NodeId id = members.back() + 1;
        ask(any_node(), server::ChangeMember{
                            .member = id, .address = raft_address_of(id), .sender = sender_in()});
        answered_within("announcing a member", act_limit::round_ns);
        auto& node = stage_.nodes[id];
        node = std::make_unique<SimNode>(stage_.world, id, identity_of(id, members, true),
                                         stage_.listener);
        node->stop_mischief();
        node->start();
        within("adding a member", act_limit::add_ns, [&] {
            return everywhere([id](const server::Replica& replica) {
                const raft::Configuration& voters = replica.core().committed_configuration();
                return voters.is_voter(id) && !voters.is_joint();
            });
        });
    }

    void remove_member() {
        const SimNode& node = any_node();
        ask(any_node(&node),
            server::ChangeMember{.member = node.id(), .remove = true, .sender = sender_in()});
        const auto has_left = [&node](const server::Replica& replica) {
            return !replica.core().committed_configuration().contains(node.id());
        };
        within("removing a member", act_limit::remove_ns,
               [&] { return everywhere(has_left, &node) && serves(&node) && node.is_retired(); });
    }

    // A balancer may send the node a store until it hears of the stop, but not afterwards.
    void hand_over(SimNode& node) {
        const auto is_settled = [](const server::Replica& replica) {
            return !replica.core().is_transferring() && replica.core().leader_id() != 0;
        };
        std::vector<fsm::StoreId> followed = stores();
        std::erase_if(followed, [&](fsm::StoreId id) { return node.replica_of(id)->leads(); });
        node.hand_over();
        pass(stage_.world.swarm.delay_ns + stage_.world.swarm.jitter_ns);
        std::vector<fsm::StoreId> kept_away = stores();
        std::erase_if(kept_away, [&](fsm::StoreId id) {
            const auto stays = [&](const SimNode* other) {
                return other->replica_of(id)->leads() && is_settled(*other->replica_of(id));
            };
            return std::ranges::count(followed, id) > 0 &&
                   std::ranges::none_of(running(&node), stays);
        });
        within("handing over before a stop", act_limit::transfer_ns,
               [&] { return everywhere(is_settled); });
        pass(act_limit::step_ns);  // the node finishes its requests
        for (const fsm::StoreId id : kept_away) {
            require(!node.replica_of(id)->leads(), "a node that stops leads store ", id);
        }
    }

    void restart_one() {
        SimNode& node = some_leader();
        if (random_.chance(5000)) {
            hand_over(node);
            node.stop();
            within("replacing a stopped leader", act_limit::election_ns, [&] { return serves(); });
        } else {
            node.crash(SimNode::End::killed);
            within("replacing a killed leader", act_limit::election_ns, [&] { return serves(); });
        }
        pass(random_.between(0, 2 * second));
        node.start();
        within("starting a node", act_limit::start_ns, [this] { return serves(); });
    }

    // By then, an idle store's last entry is older than its lock may be late.
    void restart_all() {
        // An expiry is an entry too, after which the nodes save their clocks.
        const bool are_all_idle = stage_.world.swarm.idle_of_10000 == 10'000;
        while (are_all_idle && !locks_.empty()) {
            pass(100 * ms);
        }
        const std::int64_t longer_ns = are_all_idle ? 3 * second : 0;
        for (const fsm::StoreId store : stores()) {
            if (character_of(store).has_ttls) {
                take_lock(store, 12 * second + longer_ns);
            }
        }
        pass(act_limit::late_expiry_ns + longer_ns + random_.between(2 * second, 4 * second));
        const std::vector<SimNode*> nodes = running();
        const bool is_killed = random_.chance(5000);
        for (SimNode* const node : nodes) {
            if (is_killed) {
                node->crash(SimNode::End::killed);
            } else {
                node->stop();
            }
        }
        const std::int64_t down_ns = random_.between(0, 3 * second);
        for (auto& [store, lock] : locks_) {
            lock.latest_ns += down_ns;
        }
        pass(down_ns);
        std::ranges::for_each(nodes, &SimNode::start);
        within("starting all nodes", act_limit::start_ns, [this] { return serves(); });
    }

    // Only the default store runs into it. Its writes may fail while its leader changes.
    void spoil_disk() {
        SimNode& node = some_leader();
        const auto write = [this, &node] {
            const fsm::StoreId store = fsm::default_store_id;
            (void)any_node(&node).submit(make_asked(set(store, "filler", 800, {}), store));
        };
        if (random_.chance(4000)) {
            const std::int64_t limit_ns = act_limit::stall_ns + act_limit::bad_disk_ns;
            node.stall_disk(2 * limit_ns);
            write();
            within("handing over from a stalled disk", limit_ns, [&] { return serves(&node); });
            pass(2 * limit_ns);
        } else {
            node.limit_disk(0);
            within("filling a disk", 10 * second, [&] {
                write();
                return node.has_bad_disk();
            });
            within("handing over from a full disk", act_limit::bad_disk_ns,
                   [&] { return serves(&node); });
            node.empty_disk();
            within("noticing free space", act_limit::free_space_ns,
                   [&] { return !node.has_bad_disk(); });
        }
    }

    const Stage& stage_;
    Random random_ = stage_.world.random.stream("acts");
    std::multimap<fsm::StoreId, Lock> locks_;
    int unanswered_ = 0;
    std::uint64_t values_ = 0;
};

}  // namespace

Report run_acts(std::uint64_t seed) {
    Overrides overrides;
    overrides.change_swarm = [seed](Swarm& swarm) { calm_swarm(swarm, seed); };
    overrides.script = [](const Stage& stage) { Acts(stage).play(); };
    Report report = run(seed, overrides);
    if (!report.violation.empty()) {
        report.violation = "in an operator's acts: " + report.violation;
    }
    return report;
}

}  // namespace cairn::sim
