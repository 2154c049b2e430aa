// A write queue over a node whose disk, network and clock are in the hand of the test.
#pragma once

#include <exception>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/peer.pb.h"
#include "server/store/write/write_queue.h"
#include "tests/support/node_counts.h"
#include "tests/unit/server/support/replica_testing.h"

namespace cairn::server::test {

inline constexpr std::int64_t now = 1000 * ms;

// A queue over a node whose committed entries it hears of.
struct WriteRig {
    explicit WriteRig(std::vector<raft::NodeId> voters, WriteQueueLimits limits = {},
                      raft::CoreOptions options = core_options(),
                      std::size_t log_bytes_max = SIZE_MAX)
        : node(std::move(voters), options),
          admission(node.node.core(), node.transport, state, limits, log_bytes_max),
          queue(node.node, node.transport, state, admission, limits, 100) {
        node.committed_hook = [this](const raft::Entry& entry) {
            fsm::Output output;
            output.kind = fsm::Output::Kind::set;
            output.created = true;
            output.index = entry.index;
            queue.on_committed(entry, output);
        };
    }
    ~WriteRig() {
        if (std::uncaught_exceptions() == 0 && work_of(queue).empty()) {
            CHECK(describe_counts(accounts_of(queue)) == "");
        }
    }
    void submit(std::string command, int timeout_ms = 5000) {
        const auto write = make_write(std::move(command), timeout_ms);
        write->accept(port, now);
        queue.submit(write, now);
    }
    void forwarded_from(raft::NodeId peer, std::uint64_t id,
                        const std::string& command = "theirs") {
        v1::ForwardRequest request;
        request.set_id(id);
        request.set_command(command);
        request.set_timeout_ms(1000);
        queue.on_forward_request(peer, request, now);
    }
    void reply(raft::NodeId from, std::uint64_t id, v1::ForwardReply::Outcome outcome) {
        v1::ForwardReply reply;
        reply.set_id(id);
        reply.set_outcome(outcome);
        queue.on_forward_reply(from, reply, now);
    }
    // These return what has been sent, from all batches.
    std::vector<v1::ForwardRequest> requests() const {
        std::vector<v1::ForwardRequest> all;
        for (const auto& sent : node.transport.notes) {
            std::ranges::copy(sent.note.forward_requests(), std::back_inserter(all));
        }
        return all;
    }
    std::vector<v1::ForwardReply> replies() {
        queue.send_held_replies();
        std::vector<v1::ForwardReply> all;
        for (const auto& sent : node.transport.notes) {
            std::ranges::copy(sent.note.forward_replies(), std::back_inserter(all));
        }
        return all;
    }
    const v1::ForwardReply& only_reply() {
        queue.send_held_replies();
        REQUIRE(node.transport.notes.size() == 1);
        REQUIRE(node.transport.notes.front().note.forward_replies_size() == 1);
        return node.transport.notes.front().note.forward_replies(0);
    }

    TestNode node;
    FakePort port;
    StoreState state;
    Admission admission;
    WriteQueue queue;
};

}  // namespace cairn::server::test
