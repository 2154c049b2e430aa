// The calls about users and roles; see call.h. A problem that etcd has a name for has a
// Problem::refusal.
#pragma once

#include <optional>
#include <string>

#include "cairn/server/v1/command.pb.h"
#include "server/service/etcd_calls.h"
#include "server/service/service.h"

namespace cairn::server {

// Reads the current users of the caller's store. The result's TokenTable::users() has them.
struct ReadUsers {
    // With Claim::Who::token, a caller that isn't an administrator must be `user`, or have `role`.
    Claim::Who who = Claim::Who::administrator;
    std::string user = {};
    std::string role = {};
    bool is_continuation = false;  // the read is part of a change, which has its own audit log line
};

Result<ConfirmTokens> query_of(ReadUsers& call, const Terms& terms);
Claim claim_of(const ReadUsers& call);
Result<fsm::SharedTokens> result_of(const ReadUsers& call, ConfirmTokens::Answer& answer,
                                    const Context& context);

// Front ends use change_users() or sign_in(), which make this call.
struct WriteUsers {
    v1::UserCommand command;
    std::optional<fsm::StoreId> sign_in_store = {};  // set for a sign-in, which needs no token
};

Result<Write> query_of(WriteUsers& call, const Terms& terms);
Claim claim_of(const WriteUsers& call);
Result<EtcdWritten> result_of(const WriteUsers& call, Write::Answer& answer,
                              const Context& context);

// Carries out an administrator's command, which isn't a sign-in. For an action that needs a hash,
// `password` is the new password, unless the command has a hash already.
Awaitable<Result<EtcdWritten>> change_users(Service& service, Context& context,
                                            v1::UserCommand command,
                                            std::optional<std::string> password = std::nullopt);

}  // namespace cairn::server
