// Carries out the commands that create, update and revoke access tokens. Internal to the state
// machine; deterministic.
#pragma once

#include <cstdint>

#include "fsm/access/sender.h"
#include "fsm/access/tokens.h"
#include "fsm/types.h"

namespace cairn::server::v1 {
class TokenCommand;
}

namespace cairn::fsm {

// The entry of a command: who sent it, its index, log time and cluster version.
struct TokenCommandEntry {
    Sender sender;
    Index index = 0;
    std::int64_t time_ns = 0;
    Version version = tokens_version;
};

// Replaces `tokens` if the command changes something.
//
// The first token must be a permanent administrator's; anybody may create it. After that, only an
// administrator creates tokens and revokes those of others. A token can create its own logins, and
// a login its own sessions. Each of them can end itself and what it created, and a session its
// login. The last permanent administrator stays: Status::conflict. From cluster version 7 on, a
// revoked token can't be created again: Status::forbidden. A certificate that another token has
// is Status::conflict.
//
// Only a node that has verified an identity creates its token, so that needs no sender.
//
// An administrator can update a token of Kind::token, unless a node has it in a file:
// Status::already_exists. A failed condition is Status::idempotency_mismatch. After an update or a
// revocation, the output's value is the token's message.
Output run_token_command(const server::v1::TokenCommand& command, const TokenCommandEntry& entry,
                         SharedTokens& tokens);

}  // namespace cairn::fsm
