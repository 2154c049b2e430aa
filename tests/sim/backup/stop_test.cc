// A stop of the continuous backup, for each size of a store's backlog and each state of the store.
#include <cstdint>
#include <string>

#include <doctest/doctest.h>

#include "server/backup/backup_reader.h"
#include "tests/sim/backup/restore_ways.h"
#include "tests/sim/backup/run.h"

namespace cairn::sim {
namespace {

enum class AtStop : std::uint8_t { quiet, busy, distant, node_down, unreachable, leaderless };

void begin_condition(BackupRun& run, const std::string& name, AtStop condition) {
    run.request_ns = condition == AtStop::distant ? 250 * ms : run.request_ns;
    run.is_node_down = condition == AtStop::node_down;
    run.unreachable_store = condition == AtStop::unreachable ? name : "";
    run.leaderless_store = condition == AtStop::leaderless ? name : "";
    if (condition == AtStop::busy) {
        run.before_request = [&run, name] { run.cluster.write(name); };
    }
}

// The stop, a restore of the cluster and one of the store must all say whether it is saved.
void check_stop_with_backlog(const std::string& name, int backlog, AtStop condition) {
    BackupRun run(1);
    fsm::Index acknowledged = 0;
    // The first pause is longer than the run, so the stop follows it at once.
    const std::string error = run.follow(60 * second, [&] {
        REQUIRE(acknowledged == 0);
        for (int count = 0; count < backlog; ++count) {
            run.cluster.write(name);
        }
        acknowledged = run.cluster.current().at(name)->state.applied_index();
        begin_condition(run, name, condition);
    });
    INFO(run.log);
    REQUIRE(error == "");
    REQUIRE(acknowledged > 0);
    const bool is_saved =
        condition != AtStop::leaderless && (condition != AtStop::unreachable || backlog == 0);
    CHECK(run.has_stopped_cleanly == is_saved);
    CHECK(run.has_logged("the last changes of the stores " + name + " may") == !is_saved);
    for (const bool is_for_cluster : {false, true}) {
        CAPTURE(is_for_cluster);
        RemoteView view(run.content, run.clock);
        server::BackupReader reader(view.open());
        REQUIRE((is_for_cluster ? reader.read_cluster({}).has_value()
                                : reader.read_store(name, {}).has_value()));
        const server::StorePlan& plan = reader.plans().at(name);
        CHECK((plan.verdict == server::StorePlan::Verdict::current) == is_saved);
        CHECK(
            (!is_saved || plan.files.value_or(server::MomentFiles()).moment.index >= acknowledged));
    }
}

TEST_CASE("backup: a stop saves a backlog of any size, or else names its store") {
    using enum AtStop;
    // A response has 20 entries, and a store's step makes 8 requests.
    for (const int backlog : {0, 1, 21, 160, 161, 500}) {
        CAPTURE(backlog);
        for (const AtStop condition : {quiet, busy, distant, node_down, unreachable, leaderless}) {
            INFO("condition ", static_cast<int>(condition));
            CHECK_NOTHROW(check_stop_with_backlog("red", backlog, condition));
        }
        CHECK_NOTHROW(check_stop_with_backlog("default", backlog, quiet));
    }
}

}  // namespace
}  // namespace cairn::sim
