// The `reason` of an error, which is finer than its `code`. Programs decide by it, so a name never
// changes. openapi.json and errors.md list the same names.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace cairn::server {

enum class Reason : std::uint8_t {
    none,  // never sent
    invalid_request,
    unknown_parameter,
    unknown_member,
    lease_has_lease,
    result_too_large,
    websocket_required,
    token_required,
    invalid_token,
    unknown_certificate,
    too_many_attempts,
    not_permitted,
    origin_not_allowed,
    host_not_allowed,
    no_such_value,
    no_such_path,
    no_such_token,
    no_such_member,
    no_such_subscription,
    index_too_old,
    method_not_allowed,
    wrong_state,
    membership_conflict,
    last_admin_token,
    certificate_in_use,
    lease_full,
    too_many_deletes,
    condition_failed,
    no_such_lease,
    value_exists,
    value_too_large,
    body_too_large,
    uri_too_long,
    headers_too_large,
    unsupported_media_type,
    idempotency_key_reused,
    overloaded,
    too_many_connections,
    too_many_streams,
    not_ready,
    no_leader,
    leader_changed,
    shutting_down,
    cluster_too_old,
    audit_log_failed,
    timeout,
    disk_full,
    store_full,
    grant_full,
    internal_error,
    disk_error,
};

// In the order of Reason.
inline constexpr auto reason_names = std::to_array<std::string_view>({
    "",
    "invalid_request",
    "unknown_parameter",
    "unknown_member",
    "lease_has_lease",
    "result_too_large",
    "websocket_required",
    "token_required",
    "invalid_token",
    "unknown_certificate",
    "too_many_attempts",
    "not_permitted",
    "origin_not_allowed",
    "host_not_allowed",
    "no_such_value",
    "no_such_path",
    "no_such_token",
    "no_such_member",
    "no_such_subscription",
    "index_too_old",
    "method_not_allowed",
    "wrong_state",
    "membership_conflict",
    "last_admin_token",
    "certificate_in_use",
    "lease_full",
    "too_many_deletes",
    "condition_failed",
    "no_such_lease",
    "value_exists",
    "value_too_large",
    "body_too_large",
    "uri_too_long",
    "headers_too_large",
    "unsupported_media_type",
    "idempotency_key_reused",
    "overloaded",
    "too_many_connections",
    "too_many_streams",
    "not_ready",
    "no_leader",
    "leader_changed",
    "shutting_down",
    "cluster_too_old",
    "audit_log_failed",
    "timeout",
    "disk_full",
    "store_full",
    "grant_full",
    "internal_error",
    "disk_error",
});
static_assert(reason_names.size() == static_cast<std::size_t>(Reason::disk_error) + 1);

constexpr std::string_view name_of(Reason reason) {
    return reason_names[static_cast<std::size_t>(reason)];
}

}  // namespace cairn::server
