// Parses the commands of log entries and carries them out. Internal to the state machine; keeps
// protobuf out of its header.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include <google/protobuf/arena.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

// Most commands are plain writes, which need no protobuf message. Those of the others are in an
// arena that keeps its first block.
class StateMachine::Interpreter {
 public:
    Output run(StateMachine& machine, std::string_view bytes, std::vector<Event>& events);

 private:
    // An input for one name. Its texts are in the log entry or in a protobuf message.
    struct ValueInput {
        Output::Kind kind = Output::Kind::none;
        std::string_view name;
        std::string_view value = {};                      // set, update
        const google::protobuf::Duration* ttl = nullptr;  // set, update; null: permanent
        Index prev_index = 0;                             // update, remove; 0: any
        bool create_only = false;
        Idempotency idempotency = {};
    };

    static ValueInput input_of(const server::v1::ValueCommand& command);
    static google::protobuf::ArenaOptions options_over(std::array<char, 4096>& block) {
        google::protobuf::ArenaOptions options;
        options.initial_block = block.data();
        options.initial_block_size = block.size();
        return options;
    }

    Output parse_and_run(StateMachine& machine, std::string_view bytes, std::vector<Event>& events);
    static void set_clock(StateMachine& machine, const server::v1::ClockCommand& command);
    static void raise_version(StateMachine& machine, const server::v1::VersionCommand& command);
    void set_author(StateMachine& machine, TokenId sender);
    static Status authorize(const StateMachine& machine, TokenId sender, Access access,
                            std::string_view name);
    static Output run(StateMachine& machine, TokenId sender, const ValueInput& input,
                      std::vector<Event>& events);
    static Output run(StateMachine& machine, TokenId sender,
                      const server::v1::TokenCommand& command);
    static Output run(StateMachine& machine, TokenId sender,
                      const server::v1::TransactionCommand& command, std::vector<Event>& events);
    template <typename Run>
    static Output run_once(StateMachine& machine, TokenId sender, Output::Kind kind,
                           const Idempotency& idempotency, Run run);
    static Output run(StateMachine& machine, const ValueInput& input, std::vector<Event>& events);
    static std::optional<Value> new_value(const StateMachine& machine, const ValueInput& input);

    alignas(std::max_align_t) std::array<char, 4096> first_block_;
    google::protobuf::Arena arena_{options_over(first_block_)};
    Bytes last_author_;  // shared by the values that one token writes
};

}  // namespace cairn::fsm
