#include "server/store/state_lender.h"

#include <doctest/doctest.h>

#include "tests/support/etcd_requests.h"
#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;
using namespace cairn::fsm::test;

// A lease of 10 s with 20 keys, on a node whose long jobs wait for the test.
struct LendingNode {
    LendingNode() {
        rig.write(grant_command(7));
        rig.write(etcd_command(many_puts("k/", 0, 20, "x", 7)));
        REQUIRE_FALSE(state.is_lent());
    }
    NodeOptions options() {
        NodeOptions options = Rig::options({});
        options.long_jobs.short_values_max = 10;
        options.long_jobs.runner.run = [this](std::function<void()> work,
                                              std::function<void()> done) {
            jobs.push_back(std::move(work));
            jobs.push_back(std::move(done));
            return true;
        };
        return options;
    }
    void run_jobs() {
        for (const std::function<void()>& job : std::exchange(jobs, {})) {
            job();
        }
        rig.settle();
    }

    std::vector<std::function<void()>> jobs;
    Rig rig{raft::configuration_of({1}), options()};
    const StoreState& state = rig.replica.state();
};

TEST_CASE("state lender: reads wait for a long entry, but the status and the tokens don't") {
    LendingNode node;
    Rig& rig = node.rig;
    SUBCASE("range") {
        rig.write(etcd_command(txn_of({nested_op(txn_of({delete_op("k/", "k0")}))})));
    }
    SUBCASE("revocation") {
        rig.write(revoke_command(7));
    }
    SUBCASE("expiry") {
        rig.pass(10'100 * ms);
    }
    REQUIRE(node.state.is_lent());
    rig.write(set_command("later", "x"));
    const auto get = rig.submit(Get{.name = "k/00000"});
    const auto status = rig.submit(GetStatus{});
    const auto tokens = rig.submit(ConfirmTokens{.ignores_values = true});
    rig.pass(4000 * ms);
    CHECK_FALSE(rig.is_done(get));
    CHECK(status->answer.ready);
    CHECK(rig.is_done(tokens));
    CHECK(node.state.sizes().usage.values == 21);
    CHECK(node.state.data() == nullptr);
    CHECK(rig.replica.events_after({}, 10) == nullptr);

    node.run_jobs();
    CHECK(rig.is_done(get));
    CHECK(get->failure == Failure::none);
    CHECK_FALSE(get->answer.value);
    CHECK(rig.exists("later"));
}

TEST_CASE("state lender: the tokens aren't confirmed while a change of them waits") {
    LendingNode node;
    node.rig.write(revoke_command(7));
    v1::Command command;
    command.mutable_tokens()->set_revoke(5);
    node.rig.write(command.SerializeAsString());
    const auto tokens = node.rig.submit(ConfirmTokens{.ignores_values = true});
    node.rig.pass(100 * ms);
    CHECK_FALSE(node.rig.is_done(tokens));
    node.run_jobs();
    CHECK(node.rig.is_done(tokens));
}

TEST_CASE("state lender: long reads take turns, and end when the node stops") {
    LendingNode node;
    const auto first = node.rig.submit(GetLease{7, true});
    const auto second = node.rig.submit(GetLease{7, true});
    node.rig.settle();
    node.run_jobs();
    CHECK(first->answer.names.size() == 20);
    REQUIRE(node.state.is_lent());
    node.rig.host.stop();
    node.run_jobs();
    CHECK(node.rig.is_done(second));
    CHECK(second->failure == Failure::draining);
}

}  // namespace
