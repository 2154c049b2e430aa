// Replica: a write gets the time of day at which it happened, and keeps it.
#include <cstdlib>
#include <string>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "tests/unit/server/support/replica_rig.h"

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

TEST_CASE("replica: the first write after an outage or a clock change has the right time") {
    std::string version;
    fsm::encode_version(fsm::attributes_version, version);
    Rig rig(raft::configuration_of({1}), Rig::options({}), core_options(),
            {{1, 1, 1, raft::EntryKind::command, raft::Payload::copy_of(version)}});
    const auto time_of = [&rig](const std::string& name) {
        return rig.replica.state().data()->versions(name).at(0).notes.time_ns;
    };
    rig.host.submit(make_write(set_command("first", "v")), rig.port);  // waits for the election
    rig.pass(400 * ms);
    const std::int64_t first_ns = time_of("first");
    CHECK(std::llabs(first_ns - rig.clock.utc) <= 400 * ms);

    rig.clock.utc += 3'600'000 * ms;
    rig.write(set_command("second", "v"));
    CHECK(time_of("second") == rig.clock.utc);
    CHECK(time_of("first") == first_ns);
}
