// The round trip of a continuous backup; see tests/unit/server/tools/round_trip_test.cc.
#include <cstddef>
#include <string>

#include <doctest/doctest.h>

#include "server/backup/backup_reader.h"
#include "tests/sim/backup/run.h"
#include "tests/unit/fsm/distinct_writes.h"

namespace cairn::sim {
namespace {

TEST_CASE("round trip: a continuous backup, with its base and its merged changes") {
    constexpr std::size_t name_count = 700;
    BackupRun run(153);
    run.step_ns = 60 * second;
    run.cluster.create("red");
    for (const std::string& command : fsm::test::DistinctWrites::create_authors()) {
        run.cluster.write("red", command);
    }
    fsm::test::DistinctWrites writes(153, name_count, 20);
    const auto write = [&](int count) {
        for (int i = 0; i < count; ++i) {
            run.cluster.write("red", writes.next(1));
        }
    };
    write(1'300);
    const ModelCluster::Store& store = *run.cluster.current().at("red");
    const fsm::Index base_index = store.state.applied_index();
    REQUIRE(run.follow(80 * run.step_ns, [&] { write(20); }) == "");
    REQUIRE(run.has_stopped_cleanly);
    REQUIRE(store.state.applied_index() > base_index + 1'300);
    fsm::test::require_same_versions(run.restore().stores.at(store.meta.group).state, store.state,
                                     name_count);
}

}  // namespace
}  // namespace cairn::sim
