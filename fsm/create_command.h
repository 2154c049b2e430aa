// Commands that only create one value, for writes that wait for their name. Such a command is a set
// with create_only, or a transaction of one put with `create`.
//
// The state machine keeps a refusal under its idempotency key, but a waiter that has lost a race
// must be able to try again. So its attempts use numbered keys. Number 0 is the client's own key,
// and the others are derived from it. The state machine doesn't know that they belong together.
//
// Pure functions for any thread. Any bytes may come in.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/command.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

// Its strings are views of the command.
struct CreateCommand {
    std::string_view name;
    Idempotency idempotency;
    TokenId sender = 0;
    bool is_transaction = false;
};

// Returns nullopt for any other command. It reads commands as fsm/command.h encodes them.
std::optional<CreateCommand> read_create(std::string_view command);

// An outcome under this number records that the client has given up.
constexpr std::uint64_t give_up_key_number = UINT64_MAX;

// Returns the command with the key of that number. read_create() must accept the command.
// For give_up_key_number, it returns a command that needs the same rights and changes no value.
std::string with_key_number(std::string_view command, std::uint64_t number);
// Returns the same hash for a client's key and for all that with_key_number() derives from it.
std::uint64_t client_key_hash(const Idempotency& idempotency);

// find_key() looks only at the numbers below this.
constexpr std::uint64_t key_numbers_max = 16;

struct FoundKey {
    // The state machine would only repeat a success, or report that the key is another request's.
    bool is_final = false;
    // The number with that outcome, or else the first unused one. None: all have been refused.
    // A refusal that follows a give-up is the key's last, so its number is used again.
    std::optional<std::uint64_t> number;
    bool is_given_up = false;  // false if the outcome is final
};
FoundKey find_key(const StateMachine& machine, const Idempotency& idempotency, TokenId sender);

// Whether a create has failed only because its name exists.
bool is_name_taken(const Output& output);
// Returns the output of such a failure, in which the name's value has the index `holder_index`.
Output name_taken_output(const CreateCommand& create, Index holder_index);

}  // namespace cairn::fsm
