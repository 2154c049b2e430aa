// The list of a node's problems, and what admission makes of it.
#include <string>

#include <doctest/doctest.h>

#include "tests/unit/server/support/replica_group.h"

namespace cairn::server::test {
namespace {

struct SickFollower {
    // The leader sends only so many messages without a reply.
    void leave_behind() {
        sick.disk_held = true;
        for (int i = 0; i < 200; ++i) {
            REQUIRE(group.write(lead, set_command("a", std::to_string(i))) == Failure::none);
        }
        REQUIRE(sick.core().commit_index() < lead.core().commit_index());
    }

    // Returns nullopt if the read still waits after a short time.
    std::optional<Failure> read(Consistency consistency = Consistency::linearizable) {
        const auto get = sick.submit(Get{.name = "a", .read = {consistency}});
        group.pass(40 * ms);
        return Group::is_done(sick, get) ? std::optional(get->failure) : std::nullopt;
    }

    NodeProblems problems() const { return sick.host.cluster_status().problems; }

    Group group;
    Member& lead = *group.leader();
    Member& sick = group.follower();
    Member& third = group.member(6 - lead.view.node - sick.view.node);
};

TEST_CASE_FIXTURE(SickFollower, "problems: a full node serves reads for as long as it keeps up") {
    sick.storage.full = true;
    for (int i = 0; i < 20; ++i) {
        REQUIRE(group.write(lead, set_command("a", "1")) == Failure::none);
        CHECK(read() == Failure::none);
    }
    CHECK(problems().has(ProblemKind::disk_full));
    CHECK_FALSE(problems().has(ProblemKind::behind));
}

TEST_CASE_FIXTURE(SickFollower, "problems: a node that its disk keeps behind refuses at once") {
    for (const bool is_full : {true, false}) {
        sick.storage.full = is_full;
        leave_behind();
        group.pass(1500 * ms);
        const auto first = sick.submit(Get{.name = "a"});
        group.pass(ReadProgress::stuck_ns + 40 * ms);
        CHECK(first->failure == Failure::stuck);
        CHECK(read() == Failure::stuck);
        CHECK(read(Consistency::local) == Failure::none);
        CHECK(problems().has(ProblemKind::disk_full) == is_full);
        CHECK(problems().has(ProblemKind::disk_stalled) == !is_full);
        CHECK(problems().has(ProblemKind::behind));
        CHECK(sick.host.node_health().lag_entries() ==
              lead.core().commit_index() - sick.replica.summary().applied_index());

        sick.storage.full = sick.disk_held = false;
        group.pass(200 * ms);
        CHECK(read() == Failure::none);
        CHECK(problems().all().empty());
    }
}

TEST_CASE_FIXTURE(SickFollower, "problems: a node that can't store a new term refuses reads") {
    sick.disk_held = true;
    lead.submit(TransferLeadership{.member = third.view.node});
    group.pass(1500 * ms);
    REQUIRE(group.leader() == &third);
    sick.submit(Get{.name = "a"});
    group.pass(2 * ReadProgress::stuck_ns);
    CHECK(read() == Failure::stuck);
}

TEST_CASE_FIXTURE(SickFollower, "problems: a read waits if no other node is better") {
    sick.storage.full = true;
    leave_behind();
    lead.storage.full = third.storage.full = true;
    group.pass(1500 * ms);
    sick.submit(Get{.name = "a"});
    group.pass(2 * ReadProgress::stuck_ns);
    CHECK(read() == std::nullopt);
    CHECK_FALSE(sick.view.has_ready_peer);
}

TEST_CASE_FIXTURE(SickFollower,
                  "problems: a read waits for an election if the disk isn't to blame") {
    sick.storage.full = true;
    group.pass(1100 * ms);
    lead.cut_off = third.cut_off = true;
    const auto get = sick.submit(Get{.name = "a"});
    group.pass(ReadProgress::stuck_ns + 40 * ms);
    CHECK(get->failure != Failure::stuck);
    CHECK_FALSE(sick.replica.reads().is_refusing());
}

TEST_CASE_FIXTURE(SickFollower, "problems: a read waits on a healthy node that is behind") {
    leave_behind();
    sick.submit(Get{.name = "a"});
    group.pass(2 * ReadProgress::stuck_ns);  // not yet a stall
    CHECK(read() == std::nullopt);
}

TEST_CASE("problems: a new node is catching_up, and the others learn each other's problems") {
    Group group;
    const NodeProblems new_node = group.join().host.cluster_status().problems;
    REQUIRE(new_node.has(ProblemKind::catching_up));
    CHECK(advice_for(ProblemKind::catching_up).empty());

    Member& sick = group.follower();
    const auto seen = [&] {
        return group.leader()->host.cluster_status().members.at(sick.view.node - 1).problems;
    };
    sick.storage.full = true;
    group.pass(1100 * ms);
    CHECK(seen().value_or(NodeProblems()).has(ProblemKind::disk_full));
    sick.cut_off = true;
    group.pass(4000 * ms);
    CHECK_FALSE(seen());
    CHECK(group.status(*group.leader()).problems.has(ProblemKind::member_unreachable));
    CHECK(group.status(*group.leader()).ready);
}

TEST_CASE("problems: kinds of a later release are ignored") {
    CHECK(NodeProblems::of_kind_bits(UINT64_MAX).all().size() == problem_kind_count);
}

}  // namespace
}  // namespace cairn::server::test
