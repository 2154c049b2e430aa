// A stop of the continuous backup, for each size of a store's backlog and each state of the store.
#include <cstdint>
#include <set>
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

using Names = std::set<std::string>;

void stop_without_cluster(BackupRun& run) {
    run.unreachable_store = "default";  // it has the list of stores
    CHECK(run.follow(0) == "");
    CHECK(!run.has_stopped_cleanly);
    run.unreachable_store = "";
}

TEST_CASE("backup: a stop that reaches no node makes all stores stale, until one succeeds") {
    BackupRun run(1);
    const Names all{"default", "idle", "red"};
    for (int count = 0; count < 2; ++count) {
        CHECK(run.follow(60 * second, [&run] { run.unreachable_store = "default"; }) == "");
        CHECK(!run.has_stopped_cleanly);
        CHECK(run.stale_stores() == all);
        stop_without_cluster(run);
        CHECK(run.stale_stores() == all);
        CHECK(run.follow(0) == "");
        CHECK(run.stale_stores().empty());

        stop_without_cluster(run);  // it hasn't reached the cluster since its start
        CHECK(run.stale_stores() == all);
        CHECK(run.follow(0) == "");
        CHECK(run.stale_stores().empty());
        run.cluster.restore(run.restore(), true);
    }
}

TEST_CASE("backup: a service that has never followed the cluster records no stop in its remote") {
    BackupRun run(1);
    REQUIRE(run.follow(0) == "");
    const std::size_t objects = run.content.objects.size();
    run.lose_disk();
    stop_without_cluster(run);
    CHECK(run.content.objects.size() == objects);
    CHECK(run.stale_stores().empty());
}

TEST_CASE("backup: the remote shows whether the stop has been uploaded") {
    BackupRun run(1);
    const auto lacks_stop = [&run] {
        return RemoteView(run.content, run.clock).open().missing_stop_text().has_value();
    };
    run.step_ns = 60 * second;
    const std::int64_t outage_ns = run.clock.now_ns + 10 * run.step_ns;
    const std::string error = run.follow(20 * run.step_ns, [&] {
        run.bucket.down_until_ns = run.clock.now_ns >= outage_ns ? INT64_MAX : 0;
    });
    CHECK(error.starts_with("the last changes were not uploaded"));
    CHECK(lacks_stop());
    run.bucket.down_until_ns = 0;
    CHECK(run.follow(0) == "");
    CHECK(!lacks_stop());
}

}  // namespace
}  // namespace cairn::sim
