// The `reason` of an error, which is finer than its `code`. Programs decide by it, so a name never
// changes. openapi.json and errors.md list the same names.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "server/base/enum_table.h"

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
    invalid_password,
    unknown_certificate,
    too_many_attempts,
    not_permitted,
    origin_not_allowed,
    host_not_allowed,
    no_such_value,
    no_such_path,
    no_such_token,
    no_such_certificate,
    no_such_member,
    no_such_subscription,
    no_such_store,
    index_too_old,
    method_not_allowed,
    wrong_state,
    membership_conflict,
    last_admin_token,
    certificate_in_use,
    lease_full,
    too_many_deletes,
    too_many_changes,
    conflicting_changes,
    store_exists,
    store_not_empty,
    too_many_stores,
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
    store_suspended,
    audit_log_failed,
    timeout,
    disk_full,
    store_full,
    grant_full,
    internal_error,
    disk_error,
    count,  // no reason; it stays last
};

struct ReasonName {
    Reason reason;
    std::string_view name;
};

inline constexpr auto reason_names = std::to_array<ReasonName>({
    {Reason::none, ""},
    {Reason::invalid_request, "invalid_request"},
    {Reason::unknown_parameter, "unknown_parameter"},
    {Reason::unknown_member, "unknown_member"},
    {Reason::lease_has_lease, "lease_has_lease"},
    {Reason::result_too_large, "result_too_large"},
    {Reason::websocket_required, "websocket_required"},
    {Reason::token_required, "token_required"},
    {Reason::invalid_token, "invalid_token"},
    {Reason::invalid_password, "invalid_password"},
    {Reason::unknown_certificate, "unknown_certificate"},
    {Reason::too_many_attempts, "too_many_attempts"},
    {Reason::not_permitted, "not_permitted"},
    {Reason::origin_not_allowed, "origin_not_allowed"},
    {Reason::host_not_allowed, "host_not_allowed"},
    {Reason::no_such_value, "no_such_value"},
    {Reason::no_such_path, "no_such_path"},
    {Reason::no_such_token, "no_such_token"},
    {Reason::no_such_certificate, "no_such_certificate"},
    {Reason::no_such_member, "no_such_member"},
    {Reason::no_such_subscription, "no_such_subscription"},
    {Reason::no_such_store, "no_such_store"},
    {Reason::index_too_old, "index_too_old"},
    {Reason::method_not_allowed, "method_not_allowed"},
    {Reason::wrong_state, "wrong_state"},
    {Reason::membership_conflict, "membership_conflict"},
    {Reason::last_admin_token, "last_admin_token"},
    {Reason::certificate_in_use, "certificate_in_use"},
    {Reason::lease_full, "lease_full"},
    {Reason::too_many_deletes, "too_many_deletes"},
    {Reason::too_many_changes, "too_many_changes"},
    {Reason::conflicting_changes, "conflicting_changes"},
    {Reason::store_exists, "store_exists"},
    {Reason::store_not_empty, "store_not_empty"},
    {Reason::too_many_stores, "too_many_stores"},
    {Reason::condition_failed, "condition_failed"},
    {Reason::no_such_lease, "no_such_lease"},
    {Reason::value_exists, "value_exists"},
    {Reason::value_too_large, "value_too_large"},
    {Reason::body_too_large, "body_too_large"},
    {Reason::uri_too_long, "uri_too_long"},
    {Reason::headers_too_large, "headers_too_large"},
    {Reason::unsupported_media_type, "unsupported_media_type"},
    {Reason::idempotency_key_reused, "idempotency_key_reused"},
    {Reason::overloaded, "overloaded"},
    {Reason::too_many_connections, "too_many_connections"},
    {Reason::too_many_streams, "too_many_streams"},
    {Reason::not_ready, "not_ready"},
    {Reason::no_leader, "no_leader"},
    {Reason::leader_changed, "leader_changed"},
    {Reason::shutting_down, "shutting_down"},
    {Reason::cluster_too_old, "cluster_too_old"},
    {Reason::store_suspended, "store_suspended"},
    {Reason::audit_log_failed, "audit_log_failed"},
    {Reason::timeout, "timeout"},
    {Reason::disk_full, "disk_full"},
    {Reason::store_full, "store_full"},
    {Reason::grant_full, "grant_full"},
    {Reason::internal_error, "internal_error"},
    {Reason::disk_error, "disk_error"},
});
static_assert(is_indexed_by(reason_names, &ReasonName::reason,
                            static_cast<std::size_t>(Reason::count)));

constexpr std::string_view name_of(Reason reason) {
    return reason_names.at(static_cast<std::size_t>(reason)).name;
}

}  // namespace cairn::server
