// Carries out the writes of the etcd API, with the write engine. Internal to the state machine.
//
// Clients of etcd expect that a revision has either their write or the end of leases, and that a
// key exists until an event deletes it. So the entry of such a command expires nothing, and it
// treats overdue values like any other.
#pragma once

#include <cstdint>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/arena_message.h"
#include "fsm/etcd/leases.h"
#include "fsm/write_engine.h"

namespace cairn::fsm {

class StateMachine::EtcdCommands {
 public:
    // `sender` is null if the command has no valid token. `stamp_ns` is that of the entry, which
    // can be ahead of the machine's time.
    EtcdCommands(StateMachine& machine, const Token* sender, std::int64_t stamp_ns,
                 std::vector<Event>& events)
        : machine_(machine), sender_(sender), stamp_ns_(stamp_ns), events_(events) {}

    // Call it once. Unless the output `is_awaited`, it gets no EtcdOutput.
    Output run(const server::v1::EtcdCommand& command, bool is_awaited);
    // Does the same as run() for the command of read_plain_put(), without any protobuf message. The
    // put has no content_fault().
    static Output run_plain_put(StateMachine& machine, const Token* sender, const PlainSet& put,
                                std::vector<Event>& events, bool is_awaited);

 private:
    // These fill in output_, unless they return another status than ok.
    Status run_txn(const etcdserverpb::TxnRequest& txn, bool is_awaited);
    Status grant_lease(LeaseId id, std::int64_t ttl_s);
    Status renew_lease(LeaseId id);
    Status revoke_lease(LeaseId id);
    Status compact(std::int64_t revision);
    Status refuse(Refusal refusal);
    Status carry_out(const Write& write, const WriteEngine::OnResult& on_result = {});
    Status carry_out(const Write::Operation& operation);

    void respond(const etcdserverpb::RequestOp& operation, const Write::Result& result,
                 std::size_t first_event, etcdserverpb::ResponseOp& response) const;
    // For Write::Operation::ttl_ns.
    std::int64_t from_stamp_ns(std::int64_t ttl_s) const;

    StateMachine& machine_;
    const Token* sender_;
    std::int64_t stamp_ns_;
    std::vector<Event>& events_;
    ArenaMessage<server::v1::EtcdOutput, 1024> arena_;
    server::v1::EtcdOutput& output_ = arena_.get();
};

}  // namespace cairn::fsm
