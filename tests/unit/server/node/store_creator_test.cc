// StoreCreator: how a node cleans up after the creations that its last process left unfinished.
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

// Node 1 follows node 2, which the test plays.
struct LaggingFollower {
    // Sends the node a committed entry, and returns its index.
    raft::Index commit(const std::string& command) {
        append({{.index = last_index + 1,
                 .term = 1,
                 .kind = raft::EntryKind::command,
                 .payload = raft::Payload::copy_of(command)}});
        return last_index;
    }

    fsm::StoreId begin_creation(const std::string& name) {
        server::v1::Command command;
        server::v1::Store& store = *command.mutable_store()->mutable_create();
        store.set_name(name);
        store.set_founder(1);
        store.set_founding_id(last_index);
        return commit(command.SerializeAsString());
    }

    // For a second, responds to forwarded commands without sending their entries. Returns them.
    std::vector<server::v1::Command> respond(server::v1::ForwardReply::Outcome outcome) {
        std::vector<server::v1::Command> commands;
        for (int tick = 0; tick < 100; ++tick) {
            append({});
            rig.pass(10 * ms);
            for (const FakeTransport::Note& sent : std::exchange(rig.transport.notes, {})) {
                for (const auto& request : sent.note.forward_requests()) {
                    REQUIRE(commands.emplace_back().ParseFromString(request.command()));
                    reply(request.id(), outcome);
                }
            }
        }
        return commands;
    }

    void reply(std::uint64_t request_id, server::v1::ForwardReply::Outcome outcome) {
        server::v1::PeerNote note;
        server::v1::ForwardReply& result = *note.add_forward_replies();
        result.set_id(request_id);
        result.set_outcome(outcome);
        result.set_entry_index(last_index + 1);
        fsm::encode_output({}, *result.mutable_output());
        rig.host.on_application(2, note.SerializeAsString());
    }

    void append(std::vector<raft::Entry> entries) {
        raft::AppendEntries message{.header = {1, 2, 1, 1}};
        message.prev_log_index = last_index;
        message.prev_log_term = last_index == 0 ? 0 : 1;
        message.leader_commit = last_index += entries.size();
        message.entries = std::move(entries);
        rig.host.on_message(std::move(message));
        rig.host.on_delivered();
        rig.settle();
    }

    Rig rig{std::vector<raft::NodeId>{1, 2, 3}};
    raft::Index last_index = 0;
};

}  // namespace

TEST_CASE("store creator: a node that is behind abandons each of its stores once") {
    LaggingFollower follower;
    std::string version;
    fsm::encode_version(fsm::latest_version, version);
    follower.commit(version);
    const std::vector stores{follower.begin_creation("first"), follower.begin_creation("second")};

    CHECK(follower.respond(server::v1::ForwardReply::DROPPED).size() > 1);
    for (const fsm::StoreId store : stores) {
        const auto commands = follower.respond(server::v1::ForwardReply::APPLIED);
        REQUIRE(commands.size() == 1);
        CHECK(commands[0].store().abandon() == store);
        follower.commit(commands[0].SerializeAsString());
    }
    CHECK(follower.respond(server::v1::ForwardReply::APPLIED).empty());
}
