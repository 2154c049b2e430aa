// How a cluster moves on to what a later version of the program can do.
#include <string>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "tests/unit/server/replica_rig.h"

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

TEST_CASE("replica: the leader raises the cluster version once every member supports it") {
    NodeOptions options = Rig::options({});
    options.supported_version = 2;
    raft::Configuration configuration = raft::configuration_of({1});
    configuration.learners = {2};
    Rig rig(configuration, options, core_options(),
            {{1, 1, 1, raft::EntryKind::command, raft::Payload::copy_of(set_command("n", "v"))}});
    rig.pass(2000 * ms);
    REQUIRE(rig.replica.leads());
    CHECK(rig.replica.state_machine().version() == 1);
    raft::PeerStatus learner;
    learner.id = 2;
    rig.transport.statuses = {learner};  // it has not connected yet
    rig.pass(2000 * ms);
    CHECK(rig.replica.state_machine().version() == 1);
    rig.transport.statuses[0].supported_version = 3;
    rig.pass(2000 * ms);
    CHECK(rig.replica.state_machine().version() == 2);
    CHECK(rig.transport.cluster_version == 2);
    const raft::Index last = rig.replica.node().core().log().last_index();
    rig.pass(5000 * ms);
    CHECK(rig.replica.node().core().log().last_index() == last);
}

TEST_CASE("replica: a new cluster doesn't wait for founders that have not started yet") {
    NodeOptions options = Rig::options({});
    options.supported_version = 3;
    raft::Configuration configuration = raft::configuration_of({1});
    configuration.learners = {2, 3};
    Rig rig(configuration, options);
    raft::PeerStatus old;
    old.id = 2;
    old.supported_version = 2;
    rig.transport.statuses = {old};
    rig.pass(2000 * ms);
    CHECK(rig.replica.state_machine().version() == 2);
}

TEST_CASE("replica: a program that is too old stops at the entry that it can't apply") {
    NodeOptions options = Rig::options({});
    options.supported_version = 1;
    std::string stopped;
    options.on_unsupported = [&stopped](const std::string& why) { stopped = why; };
    Rig rig(raft::configuration_of({1}), options);
    std::string command;
    fsm::encode_version(2, command);
    rig.write(command);
    CHECK(stopped.find("later version of Cairn") != std::string::npos);
}
