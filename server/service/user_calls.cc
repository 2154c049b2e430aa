#include "server/service/user_calls.h"

#include <algorithm>
#include <array>
#include <utility>

#include "fsm/text.h"
#include "server/base/random_number.h"
#include "server/service/identities.h"
#include "server/service/passwords/bcrypt.h"

namespace cairn::server {
namespace {

std::optional<Problem> new_password_fault(const std::string& password, const std::string& hash) {
    if (password.empty() && !hash.empty()) {
        return fsm::is_bcrypt_hash(hash)
                   ? std::nullopt
                   : std::optional(invalid("hashedPassword must be the base64 of a bcrypt hash "
                                           "with a cost of at most 14."));
    }
    if (password.empty() || password.contains('\0')) {
        return invalid(
            "The password is empty or has a NUL byte. For a user without a password, use "
            "--no-password.");
    }
    return password.size() > password_bytes_max
               ? std::optional(refused(fsm::Refusal::password_too_long))
               : std::nullopt;
}

// The state machine checks the tokens of `default` again. A token that an administrator creates in
// another store at this very moment has no effect until the cluster is protected again.
std::optional<Problem> refusal_to_disable(const Caller& caller, const ServiceOptions& options) {
    const auto is_protected = [](const std::shared_ptr<const VisibleStore>& store) {
        return store->view->id != fsm::default_store_id &&
               (!store->tokens || store->tokens->requires_credentials());
    };
    if (caller.store_id() != fsm::default_store_id ||
        std::ranges::any_of(caller.access().stores, is_protected)) {
        return refused(fsm::Refusal::tokens_remain);
    }
    return options.may_run_open ? std::nullopt
                                : std::optional(refused(fsm::Refusal::node_needs_credentials));
}

// Checks the command and hashes its password before the command enters the log. The caller is an
// administrator, and `users` are current.
Awaitable<std::optional<Problem>> prepare_change(Service& service, Context& context,
                                                 const fsm::UserTable& users,
                                                 v1::UserCommand& command,
                                                 std::optional<std::string> password) {
    const Caller& caller = context.caller;
    if (command.action() == v1::UserCommand::ENABLE && caller.is_visitor() &&
        caller.state() == Caller::State::anyone) {
        co_return refused(fsm::Refusal::cluster_is_open);
    }
    if (command.action() == v1::UserCommand::DISABLE && caller.state() != Caller::State::anyone) {
        std::optional<Problem> problem = co_await service.confirm_tokens(
            context, fsm::default_store_id, {.of_all_stores = true});
        co_return problem ? std::move(problem) : refusal_to_disable(caller, service.options());
    }
    if (auto problem = command.action() == v1::UserCommand::ADD_USER
                           ? lookalike_problem(command.user(), service.options().issuers.get())
                           : std::nullopt) {
        co_return problem;
    }
    if (!password) {
        co_return std::nullopt;
    }
    if (std::optional<Problem> fault = new_password_fault(*password, command.password_hash());
        fault || password->empty()) {
        co_return fault;
    }
    const fsm::User* const user = users.find_user(command.user());
    std::string old_hash = user != nullptr && command.action() == v1::UserCommand::SET_PASSWORD
                               ? user->password_hash
                               : "";
    Result<std::string> hash =
        co_await service.hash_password(std::move(*password), std::move(old_hash));
    if (!hash) {
        co_return hash.error();
    }
    command.set_password_hash(std::move(*hash));
    co_return std::nullopt;
}

}  // namespace

Result<ConfirmTokens> query_of(ReadUsers& /*call*/, const Terms& /*terms*/) {
    return ConfirmTokens{};
}

Claim claim_of(const ReadUsers& call) {
    return {.who = call.who, .is_continuation = call.is_continuation};
}

// The service has refreshed the caller after the answer.
Result<fsm::SharedTokens> result_of(const ReadUsers& call, ConfirmTokens::Answer& /*answer*/,
                                    const Context& context) {
    const Caller& caller = context.caller;
    const fsm::User* const own = caller.as_user();
    if (call.who == Claim::Who::token && !caller.allows(fsm::Access::admin) &&
        (own == nullptr || (own->name != call.user && !own->has_role(call.role)))) {
        return Problem{Reason::not_permitted, "Only administrators can see other users and roles."};
    }
    if (!caller.store().tokens) {
        return unknown_store_tokens();
    }
    return caller.store().tokens;
}

Result<Write> query_of(WriteUsers& call, const Terms& terms) {
    const v1::UserCommand& change = call.command;
    if (std::max(change.user().size(), change.role().size()) > fsm::user_name_bytes_max) {
        call.command.Clear();  // the names can have any size, and claim_of() would copy them
        return refused(fsm::Refusal::auth_name_too_long);
    }
    v1::Command command;
    *command.mutable_users() = change;
    return Write{
        .command = command.SerializeAsString(),
        .spans_stores = !call.sign_in_store && terms.caller.store_id() == fsm::default_store_id};
}

Claim claim_of(const WriteUsers& call) {
    const v1::UserCommand& change = call.command;
    if (call.sign_in_store) {
        return {.who = Claim::Who::anybody,
                .is_change = true,
                .name = change.user(),
                .store = call.sign_in_store};
    }
    Claim claim{.who = Claim::Who::administrator,
                .is_change = true,
                .name = change.user().empty() ? change.role() : change.user()};
    if (!change.user().empty() && !change.role().empty()) {
        claim.operations.push_back({"role", change.role()});
    }
    if (const authpb::Permission& permission = change.permission(); !permission.key().empty()) {
        constexpr auto types = std::to_array<std::string_view>({"read", "write", "readwrite"});
        const auto type = static_cast<std::size_t>(permission.permtype());
        const bool is_granted =
            change.action() == v1::UserCommand::GRANT_PERMISSION && type < types.size();
        const auto limited = [](std::string_view key) {
            return key.substr(0, fsm::any_name_bytes_max + 1);
        };
        claim.operations.push_back(
            {is_granted ? types.at(type) : "revoke", limited(permission.key())});
        if (!permission.range_end().empty()) {
            claim.operations.push_back({"range_end", limited(permission.range_end())});
        }
    }
    return claim;
}

Result<EtcdWritten> result_of(const WriteUsers& /*call*/, Write::Answer& answer,
                              const Context& /*context*/) {
    return etcd_result_of(answer.output);
}

Awaitable<Result<EtcdWritten>> change_users(Service& service, Context& context,
                                            v1::UserCommand command,
                                            std::optional<std::string> password) {
    if (command.action() == v1::UserCommand::ADD_USER) {
        command.set_user_id(random_number() | 1U);
    }
    if (password || command.action() == v1::UserCommand::ENABLE ||
        command.action() == v1::UserCommand::DISABLE) {
        // This refuses non-administrators before they can make the node compute a hash.
        const Result<fsm::SharedTokens> tokens =
            co_await service.call(context, ReadUsers{.is_continuation = true});
        if (!tokens) {
            context.receipt.discard_preparation(tokens.error().reason);
            co_return tokens.error();
        }
        const std::optional<Problem> problem = co_await prepare_change(
            service, context, (*tokens)->users(), command, std::move(password));
        if (problem) {
            context.receipt = {};
            const std::optional<Problem> unaudited =
                co_await service.settle(context, command.user().substr(0, fsm::user_name_bytes_max),
                                        end_of(problem->reason), true);
            co_return unaudited.value_or(*problem);
        }
    }
    WriteUsers write{std::move(command)};
    co_return co_await service.call(context, std::move(write));
}

}  // namespace cairn::server
