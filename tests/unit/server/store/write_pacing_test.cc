// When the write queue proposes, and when followers learn the commit index.
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "server/store/write/write_queue.h"
#include "tests/unit/server/support/write_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;
using Rig = WriteRig;

// The leader of three, with both followers up to date. Its turns are in the replica's order.
struct Leader : Rig {
    Leader() : Rig({1, 2, 3}) {
        node.lead();
        acknowledge(2);
        acknowledge(3);
    }
    void turn(std::int64_t after_ns = 0) {
        admission.start_turn(time_ns += after_ns, {}, {});
        queue.start_turn(time_ns);
        node.settle();
    }
    void acknowledge(raft::NodeId follower) {
        raft::AppendEntriesReply reply;
        reply.header = node.from(follower, node.node.core().term());
        reply.match_index = node.node.core().log().last_index();
        node.node.on_message(reply, now);
        turn();
    }
    bool has_sent_commit_index() const {
        for (const raft::Message& message : node.transport.messages) {
            const auto* append = std::get_if<raft::AppendEntries>(&message);
            if (append != nullptr && append->leader_commit == node.node.core().commit_index()) {
                return true;
            }
        }
        return false;
    }

    const WriteQueueLimits limits;
    std::int64_t time_ns = now;
};

TEST_CASE("writes: small ones pass large ones, which wait for each other") {
    WriteQueueLimits limits;
    limits.large_bytes_min = 10;
    limits.large_bytes_max = 25;
    Rig rig({1}, limits);
    rig.node.lead();
    const std::string large(10, 'x');
    for (const std::string& command :
         {large + "1", large + "2", large + "3", std::string("small")}) {
        rig.submit(command);
    }
    rig.queue.start_turn(now);
    CHECK(rig.queue.committing() == 3);
    CHECK(rig.queue.queued() == 1);
    CHECK(rig.queue.next_turn_ns() != next_turn::at_once);  // when the others are committed
    rig.node.settle();
    CHECK(rig.port.done.size() == 3);
    rig.admission.start_turn(now, {}, {});
    rig.queue.start_turn(now);
    rig.node.settle();
    REQUIRE(rig.port.done.size() == 4);
    CHECK(rig.port.write(3).query.command == large + "3");
    CHECK(rig.queue.idle());
}

TEST_CASE("writes: nothing asks for turns while writes wait for a new leader") {
    Rig rig({1, 2, 3});
    rig.node.lead();
    rig.node.acknowledge_all();
    REQUIRE(rig.node.node.transfer_leadership(2));
    rig.submit("a");
    rig.queue.start_turn(now);
    CHECK(rig.queue.queued() == 1);
    CHECK(rig.queue.next_turn_ns() != next_turn::at_once);
}

TEST_CASE("writes: large ones don't wait for a follower that the majority doesn't need") {
    Leader rig;
    for (int i = 0; i < 4; ++i) {
        rig.submit(std::string(rig.limits.large_bytes_max, 'x'));
    }
    for (std::size_t done = 1; done <= 4; ++done) {
        rig.turn();
        rig.acknowledge(2);
        CHECK(rig.port.done.size() == done);
    }
}

TEST_CASE("writes: a proposal doesn't wait for the previous one") {
    Leader rig;
    for (const char* command : {"a", "b"}) {
        rig.submit(command);
        CHECK(rig.queue.next_turn_ns() == next_turn::at_once);
        rig.turn();
        CHECK(rig.queue.queued() == 0);
    }
    CHECK(rig.queue.committing() == 2);
}

TEST_CASE("writes: a follower forwards those of one turn in batches, in order") {
    WriteQueueLimits limits;
    limits.forwarded_max = 5;
    Rig rig({1, 2, 3}, limits);
    rig.node.follow(1);
    for (const char letter : std::string("abCdef")) {
        rig.submit(std::string(letter == 'C' ? limits.large_bytes_min : 1, letter));
    }
    rig.queue.start_turn(now);
    std::string batches;
    for (const auto& sent : rig.node.transport.notes) {
        for (const v1::ForwardRequest& request : sent.note.forward_requests()) {
            batches += request.command().front();
            rig.reply(2, request.id(), v1::ForwardReply::DROPPED);
            CHECK(rig.port.write(rig.port.done.size() - 1).query.command == request.command());
        }
        batches += ' ';
    }
    CHECK(batches == "ab C de ");
    CHECK(rig.queue.queued() == 1);
}

TEST_CASE("writes: each follower gets the replies of one turn in one message") {
    Leader rig;
    rig.forwarded_from(2, 70);
    rig.forwarded_from(3, 80);
    rig.forwarded_from(2, 71);
    rig.turn();
    rig.acknowledge(2);
    rig.queue.send_held_replies();
    const auto& notes = rig.node.transport.notes;
    REQUIRE(notes.size() == 2);
    REQUIRE(notes[0].note.forward_replies_size() == 2);
    CHECK(notes[0].to == 2);
    CHECK(notes[0].note.forward_replies(1).id() == 71);
    CHECK(notes[1].note.forward_replies(0).id() == 80);
    CHECK(rig.queue.held_bytes() == 0);
}

TEST_CASE("writes: the commit index is sent at once") {
    Leader rig;
    SUBCASE("for the leader's own write") {
        rig.submit("a");
    }
    SUBCASE("for the write of a follower") {
        rig.forwarded_from(3, 1);
    }
    rig.turn();
    rig.acknowledge(2);
    CHECK(rig.queue.idle());
    CHECK(rig.has_sent_commit_index());
}

}  // namespace
