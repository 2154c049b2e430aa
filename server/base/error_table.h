// Every error that a client can get. Code names a Reason, and its row gives the rest: the HTTP
// status, the `code` and the gRPC status. The command line's exit status follows from the first
// two.
//
// Programs decide by these names, so they never change. test_reasons.py holds openapi.json and
// errors.md to the rows. For any thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "server/base/enum_table.h"

namespace cairn::server {

enum class GrpcCode : std::uint8_t {
    ok = 0,
    cancelled = 1,
    unknown = 2,
    invalid_argument = 3,
    deadline_exceeded = 4,
    not_found = 5,
    permission_denied = 7,
    resource_exhausted = 8,
    failed_precondition = 9,
    out_of_range = 11,
    unimplemented = 12,
    internal = 13,
    unavailable = 14,
    unauthenticated = 16,
};

struct GrpcError {
    GrpcCode code = GrpcCode::internal;
    std::string_view text = {};  // etcd's, which its clients recognize; empty: etcd has none
};

// A group of reasons: the `code` of an error, and a label of the metrics.
enum class Code : std::uint8_t {
    invalid,
    unauthorized,
    forbidden,
    not_found,
    method_not_allowed,
    conflict,
    already_exists,
    too_large,
    uri_too_long,
    unsupported_media_type,
    idempotency_mismatch,
    headers_too_large,
    overloaded,
    unavailable,
    timeout,
    disk_full,
    quota_exceeded,
    internal,  // stays last
};

struct CodeRow {
    Code code;
    std::string_view name;
    GrpcError grpc = {};
};

inline constexpr std::string_view etcd_no_space = "etcdserver: mvcc: database space exceeded";

inline constexpr auto code_rows = std::to_array<CodeRow>({
    {Code::invalid, "INVALID", {GrpcCode::invalid_argument}},
    {Code::unauthorized,
     "UNAUTHORIZED",
     {GrpcCode::unauthenticated, "etcdserver: invalid auth token"}},
    {Code::forbidden, "FORBIDDEN", {GrpcCode::permission_denied, "etcdserver: permission denied"}},
    {Code::not_found, "NOT_FOUND"},
    {Code::method_not_allowed, "METHOD_NOT_ALLOWED"},
    {Code::conflict, "CONFLICT"},
    {Code::already_exists, "ALREADY_EXISTS"},
    {Code::too_large,
     "TOO_LARGE",
     {GrpcCode::invalid_argument, "etcdserver: request is too large"}},
    {Code::uri_too_long, "URI_TOO_LONG"},
    {Code::unsupported_media_type, "UNSUPPORTED_MEDIA_TYPE"},
    {Code::idempotency_mismatch, "IDEMPOTENCY_MISMATCH"},
    {Code::headers_too_large, "HEADERS_TOO_LARGE"},
    {Code::overloaded,
     "OVERLOADED",
     {GrpcCode::resource_exhausted, "etcdserver: too many requests"}},
    {Code::unavailable, "UNAVAILABLE", {GrpcCode::unavailable}},
    {Code::timeout, "TIMEOUT", {GrpcCode::unavailable, "etcdserver: request timed out"}},
    {Code::disk_full, "DISK_FULL", {GrpcCode::resource_exhausted, etcd_no_space}},
    {Code::quota_exceeded, "QUOTA_EXCEEDED", {GrpcCode::resource_exhausted, etcd_no_space}},
    {Code::internal, "INTERNAL"},
});
static_assert(is_indexed_by(code_rows, &CodeRow::code,
                            static_cast<std::size_t>(Code::internal) + 1));

constexpr const CodeRow& row_of(Code code) {
    return code_rows.at(static_cast<std::size_t>(code));
}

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
    not_a_counter,
    counter_overflow,
    store_exists,
    store_not_empty,
    too_many_stores,
    condition_failed,
    no_such_lease,
    out_of_range,
    missing_for_guard,  // a condition failed because there is no value; see Guard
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

struct ReasonRow {
    Reason reason;
    std::string_view name;
    int status;
    Code code;
    GrpcError grpc = row_of(code).grpc;
};

inline constexpr auto reason_rows = std::to_array<ReasonRow>({
    {Reason::none, "", 500, Code::internal},
    {Reason::invalid_request, "invalid_request", 400, Code::invalid},
    {Reason::unknown_parameter, "unknown_parameter", 400, Code::invalid},
    {Reason::unknown_member, "unknown_member", 400, Code::invalid},
    {Reason::lease_has_lease, "lease_has_lease", 400, Code::invalid},
    {Reason::result_too_large, "result_too_large", 400, Code::invalid},
    {Reason::websocket_required, "websocket_required", 426, Code::invalid},
    {Reason::token_required, "token_required", 401, Code::unauthorized},
    {Reason::invalid_token, "invalid_token", 401, Code::unauthorized},
    {Reason::invalid_password, "invalid_password", 401, Code::unauthorized},
    {Reason::unknown_certificate, "unknown_certificate", 401, Code::unauthorized},
    {Reason::too_many_attempts, "too_many_attempts", 429, Code::unauthorized,
     row_of(Code::overloaded).grpc},
    {Reason::not_permitted, "not_permitted", 403, Code::forbidden},
    {Reason::origin_not_allowed, "origin_not_allowed", 403, Code::forbidden},
    {Reason::host_not_allowed, "host_not_allowed", 421, Code::forbidden},
    {Reason::no_such_value, "no_such_value", 404, Code::not_found},
    {Reason::no_such_path, "no_such_path", 404, Code::not_found},
    {Reason::no_such_token, "no_such_token", 404, Code::not_found},
    {Reason::no_such_certificate, "no_such_certificate", 404, Code::not_found},
    {Reason::no_such_member, "no_such_member", 404, Code::not_found},
    {Reason::no_such_subscription, "no_such_subscription", 404, Code::not_found},
    {Reason::no_such_store, "no_such_store", 404, Code::not_found, {GrpcCode::failed_precondition}},
    {Reason::index_too_old, "index_too_old", 410, Code::not_found},
    {Reason::method_not_allowed, "method_not_allowed", 405, Code::method_not_allowed},
    {Reason::wrong_state, "wrong_state", 409, Code::conflict},
    {Reason::membership_conflict, "membership_conflict", 409, Code::conflict},
    {Reason::last_admin_token, "last_admin_token", 409, Code::conflict},
    {Reason::certificate_in_use, "certificate_in_use", 409, Code::conflict},
    {Reason::lease_full, "lease_full", 409, Code::conflict},
    {Reason::too_many_deletes, "too_many_deletes", 409, Code::conflict},
    {Reason::too_many_changes, "too_many_changes", 409, Code::conflict},
    {Reason::conflicting_changes, "conflicting_changes", 409, Code::conflict},
    {Reason::not_a_counter, "not_a_counter", 409, Code::conflict},
    {Reason::counter_overflow, "counter_overflow", 409, Code::conflict},
    {Reason::store_exists, "store_exists", 409, Code::conflict},
    {Reason::store_not_empty, "store_not_empty", 409, Code::conflict},
    {Reason::too_many_stores, "too_many_stores", 409, Code::conflict},
    {Reason::condition_failed, "condition_failed", 412, Code::conflict},
    {Reason::no_such_lease, "no_such_lease", 412, Code::conflict},
    {Reason::out_of_range, "out_of_range", 412, Code::conflict},
    {Reason::missing_for_guard, "no_such_value", 412, Code::not_found},
    {Reason::value_exists, "value_exists", 412, Code::already_exists},
    {Reason::value_too_large, "value_too_large", 413, Code::too_large},
    {Reason::body_too_large, "body_too_large", 413, Code::too_large},
    {Reason::uri_too_long, "uri_too_long", 414, Code::uri_too_long},
    {Reason::headers_too_large, "headers_too_large", 431, Code::headers_too_large},
    {Reason::unsupported_media_type, "unsupported_media_type", 415, Code::unsupported_media_type},
    {Reason::idempotency_key_reused, "idempotency_key_reused", 422, Code::idempotency_mismatch},
    {Reason::overloaded, "overloaded", 503, Code::overloaded},
    {Reason::too_many_connections, "too_many_connections", 503, Code::overloaded},
    {Reason::too_many_streams, "too_many_streams", 503, Code::overloaded},
    {Reason::not_ready, "not_ready", 503, Code::unavailable},
    {Reason::no_leader, "no_leader", 503, Code::unavailable},
    {Reason::leader_changed, "leader_changed", 503, Code::unavailable},
    {Reason::shutting_down, "shutting_down", 503, Code::unavailable},
    {Reason::cluster_too_old, "cluster_too_old", 503, Code::unavailable},
    {Reason::store_suspended, "store_suspended", 503, Code::unavailable},
    {Reason::audit_log_failed, "audit_log_failed", 503, Code::unavailable},
    {Reason::timeout, "timeout", 504, Code::timeout},
    {Reason::disk_full, "disk_full", 507, Code::disk_full},
    {Reason::store_full, "store_full", 507, Code::quota_exceeded},
    {Reason::grant_full, "grant_full", 507, Code::quota_exceeded},
    {Reason::internal_error, "internal_error", 500, Code::internal},
    {Reason::disk_error, "disk_error", 500, Code::internal},
});
static_assert(is_indexed_by(reason_rows, &ReasonRow::reason,
                            static_cast<std::size_t>(Reason::count)));

constexpr const ReasonRow& row_of(Reason reason) {
    return reason_rows.at(static_cast<std::size_t>(reason));
}

constexpr std::string_view name_of(Code code) {
    return row_of(code).name;
}

constexpr std::string_view name_of(Reason reason) {
    return row_of(reason).name;
}

}  // namespace cairn::server
