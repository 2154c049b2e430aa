// Carries out the commands for users and roles, by etcd's rules. Deterministic.
#pragma once

#include "fsm/access/tokens.h"
#include "fsm/types.h"

namespace cairn::server::v1 {
class UserCommand;
}

namespace cairn::fsm {

// Replaces `tokens` if the command changes something. `index` is the command's log index. The
// caller has checked that an administrator sent it, unless it is a sign-in.
//
// A sign-in adds the user's password token. It gets Refusal::wrong_password if the password has
// changed since a node checked it, or if another node has added a token first.
Refusal run_user_command(const server::v1::UserCommand& command, Index index, SharedTokens& tokens);

// Whether the command can only remove rights or tokens, and never adds any.
bool takes_access_away(const server::v1::UserCommand& command);
// Whether the command can increase UserTable::memory_bytes().
bool grows_users(const server::v1::UserCommand& command);

}  // namespace cairn::fsm
