// The errors of the etcd API. Clients recognize etcd's by their exact text; those that only Cairn
// has start with "cairn: ".
#include <algorithm>
#include <array>
#include <iterator>
#include <string>

#include <boost/algorithm/string/case_conv.hpp>

#include "server/base/enum_table.h"
#include "server/base/error_table.h"
#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

struct RefusalError {
    fsm::Refusal refusal;
    GrpcCode code;
    std::string_view text;
};

constexpr RefusalError refusal_errors[] = {
    {fsm::Refusal::none, GrpcCode::ok, ""},
    {fsm::Refusal::no_key, GrpcCode::invalid_argument, "etcdserver: key is not provided"},
    {fsm::Refusal::key_too_long, GrpcCode::invalid_argument,
     "cairn: a key can have at most 4096 bytes"},
    {fsm::Refusal::reserved_key, GrpcCode::invalid_argument,
     "cairn: keys that start with .etcd-leases/ are reserved"},
    {fsm::Refusal::no_operation, GrpcCode::invalid_argument, "etcdserver: key not found"},
    {fsm::Refusal::value_provided, GrpcCode::invalid_argument, "etcdserver: value is provided"},
    {fsm::Refusal::lease_provided, GrpcCode::invalid_argument, "etcdserver: lease is provided"},
    {fsm::Refusal::invalid_sort, GrpcCode::invalid_argument, "etcdserver: invalid sort option"},
    {fsm::Refusal::too_many_operations, GrpcCode::invalid_argument,
     "etcdserver: too many operations in txn request"},
    {fsm::Refusal::duplicate_key, GrpcCode::invalid_argument,
     "etcdserver: duplicate key given in txn request"},
    {fsm::Refusal::ttl_too_large, GrpcCode::out_of_range, "etcdserver: too large lease TTL"},
    {fsm::Refusal::writes_and_reads_past, GrpcCode::invalid_argument,
     "cairn: a txn that can write can't read a past revision; read it with a separate request"},
    {fsm::Refusal::key_not_found, GrpcCode::invalid_argument, "etcdserver: key not found"},
    {fsm::Refusal::lease_not_found, GrpcCode::not_found, "etcdserver: requested lease not found"},
    {fsm::Refusal::lease_exists, GrpcCode::failed_precondition, "etcdserver: lease already exists"},
    {fsm::Refusal::lease_full, GrpcCode::failed_precondition,
     "cairn: a lease can have at most 1000000 keys; use another"},
    {fsm::Refusal::lease_tied, GrpcCode::failed_precondition,
     "cairn: a key that is the lease of other values can't have a lease itself"},
    {fsm::Refusal::compacted, GrpcCode::out_of_range,
     "etcdserver: mvcc: required revision has been compacted"},
    {fsm::Refusal::future_revision, GrpcCode::out_of_range,
     "etcdserver: mvcc: required revision is a future revision"},
    {fsm::Refusal::too_many_keys, GrpcCode::failed_precondition,
     "cairn: one request can delete at most 1000000 keys, and compare or read 2000000 if it can "
     "write; use smaller ranges"},
    {fsm::Refusal::result_too_large, GrpcCode::failed_precondition,
     "cairn: the response would be too large (4 MiB of values for a request that can write, "
     "a part of the memory for other txns and sorted ranges, 2 GB for a range); use a limit, "
     "smaller ranges or "
     "no prev_kv"},
    {fsm::Refusal::no_user_name, GrpcCode::invalid_argument, "etcdserver: user name is empty"},
    {fsm::Refusal::no_role_name, GrpcCode::invalid_argument, "etcdserver: role name is empty"},
    {fsm::Refusal::auth_name_too_long, GrpcCode::invalid_argument,
     "cairn: the name of a user or role can have at most 256 bytes"},
    {fsm::Refusal::no_permission, GrpcCode::invalid_argument, "etcdserver: permission not given"},
    {fsm::Refusal::invalid_management, GrpcCode::invalid_argument,
     "etcdserver: invalid auth management"},
    {fsm::Refusal::user_exists, GrpcCode::failed_precondition,
     "etcdserver: user name already exists"},
    {fsm::Refusal::user_not_found, GrpcCode::failed_precondition,
     "etcdserver: user name not found"},
    {fsm::Refusal::role_exists, GrpcCode::failed_precondition,
     "etcdserver: role name already exists"},
    {fsm::Refusal::role_not_found, GrpcCode::failed_precondition,
     "etcdserver: role name not found"},
    {fsm::Refusal::role_not_granted, GrpcCode::failed_precondition,
     "etcdserver: role is not granted to the user"},
    {fsm::Refusal::permission_not_granted, GrpcCode::failed_precondition,
     "etcdserver: permission is not granted to the role"},
    {fsm::Refusal::no_root_user, GrpcCode::failed_precondition,
     "etcdserver: root user does not exist"},
    {fsm::Refusal::no_root_role, GrpcCode::failed_precondition,
     "etcdserver: root user does not have root role"},
    {fsm::Refusal::too_many_grants, GrpcCode::failed_precondition,
     "cairn: a role, or all roles of a user together, can have at most 1000 permissions; use wider "
     "ranges"},
    {fsm::Refusal::too_many_users, GrpcCode::failed_precondition,
     "cairn: a store can have at most 10000 users, and 32 MiB of users and roles; delete some"},
    {fsm::Refusal::tokens_remain, GrpcCode::failed_precondition,
     "cairn: authentication can be disabled only in the default store, and only while no store has "
     "an access token and no other store has authentication enabled; see cairn token list"},
    {fsm::Refusal::wrong_password, GrpcCode::invalid_argument,
     "etcdserver: authentication failed, invalid user ID or password"},
    {fsm::Refusal::user_without_password, GrpcCode::unknown,
     "auth: authentication failed, password was given for no password user"},
    {fsm::Refusal::password_too_long, GrpcCode::unknown,
     "bcrypt: password length exceeds 72 bytes"},
    {fsm::Refusal::auth_not_enabled, GrpcCode::failed_precondition,
     "etcdserver: authentication is not enabled"},
    {fsm::Refusal::cluster_is_open, GrpcCode::failed_precondition,
     "cairn: everybody can use every store of this cluster; enable authentication in the default "
     "store first"},
    {fsm::Refusal::node_needs_credentials, GrpcCode::failed_precondition,
     "cairn: this node serves nobody without authentication; first restart the nodes without "
     "--admin-token-file, and with --insecure if other machines can reach them"},
};
static_assert(is_indexed_by(refusal_errors, &RefusalError::refusal,
                            static_cast<std::size_t>(fsm::last_refusal) + 1));

GrpcError error_for(fsm::Refusal refusal) {
    const RefusalError& row = refusal_errors[static_cast<std::size_t>(refusal)];
    return {row.code, row.text};
}

GrpcError error_for(const Problem& problem) {
    // Clients may take etcd's "too many requests" for a request that had no effect.
    if (problem.outcome == Outcome::unknown &&
        (problem.code() == Code::overloaded || problem.reason == Reason::too_many_attempts)) {
        return row_of(Reason::timeout).grpc;
    }
    GrpcError error = row_of(problem.reason).grpc;
    if (problem.code() == Code::unavailable) {
        error.text = problem.failure == Failure::no_leader  ? "etcdserver: no leader"
                     : problem.failure == Failure::dropped  ? "etcdserver: leader changed"
                     : problem.failure == Failure::draining ? "etcdserver: server stopped"
                     : problem.failure == Failure::interrupted
                         ? "etcdserver: request timed out, possibly due to previous leader failure"
                         : "";
    }
    return error;
}

struct Hint {
    std::string_view word;  // in the path of gRPC or JSON, in lower case
    std::string_view text;
};

// The first that matches counts.
constexpr auto hints = std::to_array<Hint>({
    {"member", "change the members with cairn serve --join and cairn members"},
    {"hash", "cairn verify checks a node's data"},
    {"alarm", "Cairn has no alarms: writes work again as soon as there is room"},
    {"leader", "move the leadership with cairn members lead"},
    {"rangestream", "use Range"},
});

}  // namespace

Status status_for(const Problem& problem) {
    // etcd's clients send a write to another endpoint only after this text, which means that
    // no server has carried it out.
    if (problem.has_ready_peer) {
        return {GrpcCode::unavailable, "there is no connection available"};
    }
    const GrpcError error =
        problem.refusal == fsm::Refusal::none ? error_for(problem) : error_for(problem.refusal);
    return {error.code, error.text.empty() ? "cairn: " + problem.detail : std::string(error.text)};
}

Status status_for(const Problem& problem, const Caller& caller) {
    // A node that is behind may consider the cluster open until the leader refuses its write.
    const bool lacks_credentials =
        caller.state() == Caller::State::missing ||
        (caller.state() == Caller::State::anyone && !caller.has_sent_token());
    if (problem.status() == 401 && lacks_credentials) {
        return {GrpcCode::invalid_argument, "etcdserver: user name is empty"};
    }
    // With users, a JWT may be one of etcd's own, whose client needs etcd's text to sign in again.
    const auto has_users = [](const auto& store) {
        return store->tokens && store->tokens->users().is_enabled();
    };
    if (problem.status() == 401 && caller.has_sent_jwt() &&
        std::ranges::none_of(caller.access().stores, has_users)) {
        return {GrpcCode::unauthenticated, "cairn: " + problem.detail};
    }
    // After "invalid auth token", clients sign in and try again, which can't help a certificate.
    if (problem.status() == 401 && caller.state() == Caller::State::unknown &&
        !caller.has_sent_token()) {
        return status_for({.reason = Reason::not_permitted});
    }
    return status_for(problem);
}

// The stream may have begun before authentication was turned on, or before the password changed.
// Clients sign in and resume only after this code; one that has no valid password is refused then.
Status stream_status_for(const Problem& problem, const Caller& caller) {
    if (problem.status() == 401 && !caller.has_sent_token()) {
        return {GrpcCode::unavailable, "etcdserver: user name is empty"};
    }
    Status status = status_for(problem);
    if (problem.status() == 401 && caller.has_sent_sign_in_token()) {
        status.code = GrpcCode::unavailable;
    }
    return status;
}

Status unimplemented(std::string_view path) {
    constexpr std::size_t path_bytes_max = 100;
    const std::string words = boost::to_lower_copy(std::string(path.substr(0, path_bytes_max)));
    const auto* const hint = std::ranges::find_if(
        hints, [&words](const Hint& each) { return words.contains(each.word); });
    return {
        GrpcCode::unimplemented,
        "cairn: this method of etcd is not implemented; " +
            std::string(hint == hints.end() ? "see the page etcd.md of the manual" : hint->text)};
}

}  // namespace cairn::server::etcd
