// Requests of the etcd API, in few words.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <utility>

#include "cairn/server/v1/command.pb.h"

namespace cairn::fsm::test {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

inline const std::string zero_byte(1, '\0');

inline RequestOp put_op(const std::string& key, const std::string& value = "x",
                        std::int64_t lease = 0) {
    RequestOp operation;
    operation.mutable_request_put()->set_key(key);
    operation.mutable_request_put()->set_value(value);
    operation.mutable_request_put()->set_lease(lease);
    return operation;
}

inline RequestOp range_op(const std::string& key, const std::string& end = {},
                          std::int64_t limit = 0, std::uint64_t revision = 0) {
    RequestOp operation;
    operation.mutable_request_range()->set_key(key);
    operation.mutable_request_range()->set_range_end(end);
    operation.mutable_request_range()->set_limit(limit);
    operation.mutable_request_range()->set_revision(static_cast<std::int64_t>(revision));
    return operation;
}

inline RequestOp delete_op(const std::string& key, const std::string& end = {},
                           bool prev_kv = false) {
    RequestOp operation;
    operation.mutable_request_delete_range()->set_key(key);
    operation.mutable_request_delete_range()->set_range_end(end);
    operation.mutable_request_delete_range()->set_prev_kv(prev_kv);
    return operation;
}

inline RequestOp nested_op(TxnRequest txn) {
    RequestOp operation;
    *operation.mutable_request_txn() = std::move(txn);
    return operation;
}

inline TxnRequest txn_of(std::initializer_list<RequestOp> success,
                         std::initializer_list<RequestOp> failure = {}) {
    TxnRequest txn;
    txn.mutable_success()->Add(success.begin(), success.end());
    txn.mutable_failure()->Add(failure.begin(), failure.end());
    return txn;
}

// Puts the keys from prefix + `first` on, which have five digits.
inline TxnRequest many_puts(const std::string& prefix, int first, int count,
                            const std::string& value = "x", std::int64_t lease = 0) {
    TxnRequest txn;
    for (int number = first; number < first + count; ++number) {
        *txn.add_success() =
            put_op(prefix + std::to_string(100'000 + number).substr(1), value, lease);
    }
    return txn;
}

inline std::string etcd_command(const TxnRequest& txn) {
    server::v1::Command command;
    *command.mutable_etcd()->mutable_txn() = txn;
    return command.SerializeAsString();
}

inline std::string grant_command(std::int64_t id, std::int64_t ttl_s = 10) {
    server::v1::Command command;
    command.mutable_etcd()->mutable_grant_lease()->set_id(id);
    command.mutable_etcd()->mutable_grant_lease()->set_ttl_s(ttl_s);
    return command.SerializeAsString();
}

inline std::string renew_command(std::int64_t id) {
    server::v1::Command command;
    command.mutable_etcd()->set_renew_lease(id);
    return command.SerializeAsString();
}

inline std::string revoke_command(std::int64_t id) {
    server::v1::Command command;
    command.mutable_etcd()->set_revoke_lease(id);
    return command.SerializeAsString();
}

inline std::string compact_command(std::uint64_t revision) {
    server::v1::Command command;
    command.mutable_etcd()->set_compact(static_cast<std::int64_t>(revision));
    return command.SerializeAsString();
}

}  // namespace cairn::fsm::test
