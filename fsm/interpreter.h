// Parses the command of one log entry and carries it out. Internal to the state machine.
#pragma once

#include "cairn/server/v1/command.pb.h"
#include "fsm/access/sender.h"
#include "fsm/write_engine.h"

namespace cairn::fsm {

class StateMachine::Interpreter {
 public:
    Interpreter(StateMachine& machine, std::int64_t stamp_ns, std::vector<Event>& events)
        : machine_(machine), stamp_ns_(stamp_ns), events_(events) {}

    // See StateMachine::apply().
    Output run(std::string_view bytes, bool is_awaited = true);

 private:
    void set_sender(Sender sender, std::string_view administrator);
    // Sets the sender. Returns false if the command must be parsed, which finds why it is refused.
    bool begin_plain(const PlainSet& set);
    // Call it after set_sender(). Returns false if the comment is invalid.
    bool set_comment(std::string_view comment);
    Output run(const server::v1::Command& command, bool is_awaited);
    Status check_administrator() const;
    Status check_etcd_sender() const;
    void set_clock(const server::v1::ClockCommand& command);
    void raise_version(const server::v1::VersionCommand& command);
    Output run(const server::v1::TokenCommand& command);
    Output run(const server::v1::UserCommand& command);
    Output run(const server::v1::EtcdCommand& command, bool is_awaited);
    Output run(const server::v1::StoreCommand& command);
    Output run(const server::v1::FreezeCommand& command);
    Status forget(Index index);
    // Every write takes these steps: rights, idempotency key, WriteEngine, output.
    Output run(const Write& write);
    Output carry_out(const Write& write);
    Output carry_out_once(const Write& write);

    StateMachine& machine_;
    std::int64_t stamp_ns_;  // of the entry; not before the machine's time
    std::vector<Event>& events_;
    Sender sender_;  // its token is valid until the tokens change
};

}  // namespace cairn::fsm
