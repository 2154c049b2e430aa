// The `reason` of an error, which is finer than its `code`. Programs decide by it, so a name never
// changes. openapi.json and errors.md list the same names.
#pragma once

#include <string_view>

namespace cairn::server {

struct Reason {
    using Name = std::string_view;

    static constexpr Name none = {};  // never sent
    static constexpr Name invalid_request = "invalid_request";
    static constexpr Name unknown_parameter = "unknown_parameter";
    static constexpr Name unknown_member = "unknown_member";
    static constexpr Name lease_has_lease = "lease_has_lease";
    static constexpr Name result_too_large = "result_too_large";
    static constexpr Name websocket_required = "websocket_required";
    static constexpr Name token_required = "token_required";
    static constexpr Name invalid_token = "invalid_token";
    static constexpr Name invalid_password = "invalid_password";
    static constexpr Name unknown_certificate = "unknown_certificate";
    static constexpr Name too_many_attempts = "too_many_attempts";
    static constexpr Name not_permitted = "not_permitted";
    static constexpr Name origin_not_allowed = "origin_not_allowed";
    static constexpr Name host_not_allowed = "host_not_allowed";
    static constexpr Name no_such_value = "no_such_value";
    static constexpr Name no_such_path = "no_such_path";
    static constexpr Name no_such_token = "no_such_token";
    static constexpr Name no_such_certificate = "no_such_certificate";
    static constexpr Name no_such_member = "no_such_member";
    static constexpr Name no_such_subscription = "no_such_subscription";
    static constexpr Name no_such_store = "no_such_store";
    static constexpr Name index_too_old = "index_too_old";
    static constexpr Name method_not_allowed = "method_not_allowed";
    static constexpr Name wrong_state = "wrong_state";
    static constexpr Name membership_conflict = "membership_conflict";
    static constexpr Name last_admin_token = "last_admin_token";
    static constexpr Name certificate_in_use = "certificate_in_use";
    static constexpr Name lease_full = "lease_full";
    static constexpr Name too_many_deletes = "too_many_deletes";
    static constexpr Name store_exists = "store_exists";
    static constexpr Name store_not_empty = "store_not_empty";
    static constexpr Name too_many_stores = "too_many_stores";
    static constexpr Name condition_failed = "condition_failed";
    static constexpr Name no_such_lease = "no_such_lease";
    static constexpr Name value_exists = "value_exists";
    static constexpr Name value_too_large = "value_too_large";
    static constexpr Name body_too_large = "body_too_large";
    static constexpr Name uri_too_long = "uri_too_long";
    static constexpr Name headers_too_large = "headers_too_large";
    static constexpr Name unsupported_media_type = "unsupported_media_type";
    static constexpr Name idempotency_key_reused = "idempotency_key_reused";
    static constexpr Name overloaded = "overloaded";
    static constexpr Name too_many_connections = "too_many_connections";
    static constexpr Name too_many_streams = "too_many_streams";
    static constexpr Name not_ready = "not_ready";
    static constexpr Name no_leader = "no_leader";
    static constexpr Name leader_changed = "leader_changed";
    static constexpr Name shutting_down = "shutting_down";
    static constexpr Name cluster_too_old = "cluster_too_old";
    static constexpr Name store_suspended = "store_suspended";
    static constexpr Name audit_log_failed = "audit_log_failed";
    static constexpr Name timeout = "timeout";
    static constexpr Name disk_full = "disk_full";
    static constexpr Name store_full = "store_full";
    static constexpr Name grant_full = "grant_full";
    static constexpr Name internal_error = "internal_error";
    static constexpr Name disk_error = "disk_error";
};

}  // namespace cairn::server
