// Rare orders of events that random runs have met, each played directly.
#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "tests/sim/idle_cluster.h"

namespace cairn::sim {
namespace {

// Returns whether the condition held, after some event within that time.
bool run_until(IdleCluster& cluster, std::int64_t ns, const std::function<bool()>& condition) {
    const std::int64_t end_ns = cluster.queue.now_ns() + ns;
    while (!condition()) {
        if (cluster.queue.now_ns() >= end_ns || !cluster.queue.run_next()) {
            return false;
        }
    }
    return true;
}

// The request stays referenced, so it can be examined once `*is_done`.
template <class Query>
struct Pending {
    Pending(SimNode& node, Query query) : request(make_asked(std::move(query))) {
        request->on_done = [flag = is_done] { *flag = true; };
        REQUIRE(node.submit(request));
    }

    std::shared_ptr<bool> is_done = std::make_shared<bool>(false);
    server::AskedPointer<Query> request;
};

Swarm swarm_with_nodes(int nodes) {
    Swarm swarm;
    swarm.nodes = nodes;
    swarm.forgets = true;  // so that every node runs the current program
    return swarm;
}

// Moves the leader to the end of `nodes`, where requests go.
SimNode& put_leader_last(IdleCluster& cluster) {
    const auto leader = std::ranges::find_if(
        cluster.nodes, [](const auto& node) { return node->replica().leads(); });
    REQUIRE(leader != cluster.nodes.end());
    std::swap(*leader, cluster.nodes.back());
    return *cluster.nodes.back();
}

// One node, whose history grows to its limit.
class FullHistory {
 public:
    static constexpr std::uint64_t limit_bytes = 100U << 10;

    // The archive gets this limit, whereas the check always expects `limit_bytes`.
    void restart_with_limit(std::uint64_t bytes) {
        node().crash(SimNode::End::killed);
        cluster_.swarm.history_disk_bytes = bytes;
        node().start();
        cluster_.swarm.history_disk_bytes = limit_bytes;
    }

    void write_until(const std::function<bool()>& condition) {
        for (int count = 0; !run_until(cluster_, 100 * ms, condition); ++count) {
            REQUIRE(count < 1000);
            const std::string value =
                std::to_string(cluster_.queue.now_ns()) + std::string(500, 'v');
            cluster_.observers.of_default().reference().note_asked(value, cluster_.queue.now_ns());
            server::Write write;
            fsm::encode_set("name", value, std::nullopt, false, write.command);
            const Pending sent(node(), std::move(write));
        }
    }

    // The snapshot is early in the history, so a start finds little of it before the log is
    // applied.
    void write_until_first_deletion() {
        write_until([this] { return status().bytes > limit_bytes / 4; });
        REQUIRE(cluster_.send(server::TakeSnapshot{}, fsm::default_store_id)->failure ==
                server::Failure::none);
        const auto deletions = [this] {
            const auto found = cluster_.trace.counters().find("history file deleted");
            return found == cluster_.trace.counters().end() ? 0 : found->second;
        };
        write_until([&deletions, before = deletions()] { return deletions() > before; });
    }

    void await_report() {
        REQUIRE(run_until(cluster_, second, [this] { return keeper().is_status_current(); }));
    }
    void pass(std::int64_t ns) { cluster_.pass(ns); }
    const history::ArchiveStatus& status() { return keeper().status(); }

 private:
    static Swarm settings() {
        Swarm swarm = swarm_with_nodes(1);
        swarm.history_ns = 3600 * second;
        swarm.history_disk_bytes = limit_bytes;
        swarm.snapshot_entries = 100'000;
        swarm.log_segments_max = 100;
        swarm.value_bytes_max = 600;
        return swarm;
    }
    SimNode& node() { return *cluster_.nodes.front(); }
    const server::HistoryKeeper& keeper() { return node().replica().disk_history(); }

    IdleCluster cluster_{1, settings()};
};

TEST_CASE("sim: a node that prunes its history and crashes before the report loses no more") {
    FullHistory scene;
    scene.write_until_first_deletion();
    REQUIRE(scene.status().oldest.place.index == 0);
    scene.restart_with_limit(FullHistory::limit_bytes);
    scene.await_report();
    // No report shows why the history is shorter.
    const raft::Index oldest = scene.status().oldest.place.index;
    CHECK(oldest > 0);
    CHECK(scene.status().bytes < FullHistory::limit_bytes / 2);
    scene.pass(3 * second);
    CHECK(scene.status().oldest.place.index == oldest);
    CHECK(scene.status().bytes > FullHistory::limit_bytes / 8 * 7);
}

TEST_CASE("sim: an archive that deletes more than its limit requires is found out") {
    FullHistory scene;
    constexpr std::uint64_t too_few_bytes = FullHistory::limit_bytes / 10 * 9;
    SUBCASE("just before a crash") {
        scene.restart_with_limit(too_few_bytes);
        scene.write_until_first_deletion();
        scene.restart_with_limit(FullHistory::limit_bytes);
    }
    SUBCASE("after a restart") {
        scene.write_until_first_deletion();
        scene.restart_with_limit(too_few_bytes);
    }
    CHECK_THROWS_WITH(scene.pass(3 * second), doctest::Contains("lost its history"));
}

TEST_CASE("sim: a node that missed a member's repair follows that member") {
    IdleCluster cluster(1, swarm_with_nodes(5));
    put_leader_last(cluster);
    SimNode& lagging = *cluster.nodes[0];
    SimNode& repaired = *cluster.nodes[1];
    const std::uint64_t old_disk_id = repaired.disk_id();
    lagging.crash(SimNode::End::killed);
    repaired.crash(SimNode::End::killed);
    repaired.lose_log();
    repaired.start();
    cluster.pass(10 * second);
    REQUIRE(repaired.disk_id() != old_disk_id);
    cluster.send(server::TransferLeadership{.member = repaired.id()}, fsm::default_store_id);
    REQUIRE(run_until(cluster, second, [&] { return repaired.replica().leads(); }));
    const fsm::Index index = cluster.set(fsm::default_store_id, "name", 60 * second);
    lagging.start();
    CHECK(run_until(cluster, 2 * second,
                    [&] { return lagging.replica().summary().applied_index() >= index; }));
    CHECK(repaired.replica().leads());
}

TEST_CASE("sim: a new store is published although a snapshot has emptied its log") {
    Swarm swarm = swarm_with_nodes(3);
    swarm.snapshot_entries = 1;
    swarm.write_ns = 5 * ms;
    IdleCluster cluster(1, swarm);
    SimNode& creator = put_leader_last(cluster);
    SimNode& straggler = *cluster.nodes.front();
    const Pending creation(creator, server::CreateStore{.name = "new"});
    const auto stores = [&straggler] { return straggler.replica().summary().catalog()->stores(); };
    REQUIRE(run_until(cluster, second, [&] { return stores().size() == 2; }));
    const fsm::StoreId id = stores().rbegin()->first;
    // The creator waits a while for a member that knows of the store.
    cluster.pass(2 * ms);
    straggler.pause();
    REQUIRE(run_until(cluster, second, [&] {
        const server::Replica* const replica = creator.replica_of(id);
        return replica != nullptr && replica->core().log().base().index > 1 &&
               replica->core().log().base().index == replica->core().log().last_index();
    }));
    REQUIRE(cluster.observers.catalog().find("new") == nullptr);
    CHECK(run_until(cluster, 2 * second, [&] { return *creation.is_done; }));
    CHECK(cluster.observers.catalog().find("new") != nullptr);
}

TEST_CASE("sim: a store's creation and the removal of its creator don't wait for each other") {
    int refusals = 0;
    for (std::int64_t delay_ns = 0; delay_ns < 4 * ms; delay_ns += 500 * us) {
        CAPTURE(delay_ns);
        IdleCluster cluster(1, swarm_with_nodes(3));
        SimNode& leader = put_leader_last(cluster);
        SimNode& creator = *cluster.nodes.front();
        const Pending creation(creator, server::CreateStore{.name = "new"});
        cluster.pass(delay_ns);
        const Pending removal(leader, server::ChangeMember{.member = creator.id(), .remove = true});
        REQUIRE(
            run_until(cluster, 2 * second, [&] { return *creation.is_done && *removal.is_done; }));
        CHECK(removal.request->failure == server::Failure::none);
        refusals +=
            creation.request->answer.refusal == server::StoreOutcome::Refusal::not_voter ? 1 : 0;
    }
    CHECK(refusals > 0);
}

TEST_CASE("sim: a new leader lets a leaving member leave before the next one begins") {
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        CAPTURE(seed);
        IdleCluster cluster(seed, swarm_with_nodes(5));
        SimNode& leader = put_leader_last(cluster);
        const raft::NodeId first = cluster.nodes[0]->id();
        const raft::NodeId next = cluster.nodes[1]->id();
        const auto is_member = [&cluster](raft::NodeId id) {
            return cluster.observers.of_default().reference().configuration().contains(id);
        };
        const auto leaving = [&cluster] { return cluster.observers.catalog().leaving_member(); };
        const Pending lost(leader, server::ChangeMember{.member = first, .remove = true});
        REQUIRE(run_until(cluster, second, [&] { return leaving() == first; }));
        leader.crash(SimNode::End::killed);
        const Pending removal(*cluster.nodes[2],
                              server::ChangeMember{.member = next, .remove = true});
        leader.start();
        REQUIRE(run_until(cluster, 5 * second,
                          [&] { return leaving() != first || !is_member(first); }));
        CHECK_FALSE(is_member(first));
    }
}

TEST_CASE("sim: a deleted store's files go without a restart, also after an I/O error") {
    int retries = 0;
    // Each seed fails one of the next few operations.
    for (std::uint64_t seed = 1; seed <= 24; ++seed) {
        CAPTURE(seed);
        IdleCluster cluster(seed, swarm_with_nodes(1));
        SimNode& node = *cluster.nodes.front();
        const raft::Index deleted =
            cluster
                .send(server::ChangeStore{.name = "idle", .remove = true, .force = true},
                      fsm::default_store_id)
                ->served.index;
        const Pending snapshot(node, server::TakeSnapshot{});
        REQUIRE(run_until(cluster, second,
                          [&] { return node.replica().snapshots().last_index() >= deleted; }));
        node.fail_disk_soon();
        const auto is_gone = [&node] { return node.stores_on_disk().empty(); };
        const bool is_late = !run_until(cluster, 100 * ms, is_gone);
        CHECK(run_until(cluster, 30 * second, is_gone));
        retries += is_late && !cluster.trace.counters().contains("disk failed") ? 1 : 0;
    }
    CHECK(retries > 0);
}

}  // namespace
}  // namespace cairn::sim
