// The reads of the etcd API; see queries.h. Plain values, for any thread.
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "fsm/etcd/leases.h"
#include "fsm/etcd/txn_reader.h"
#include "server/store/queries.h"

namespace cairn::server {

// Even a local one sees the writes that this node has answered, while it has a leader.
struct ReadRanges {
    std::shared_ptr<const etcdserverpb::TxnRequest> txn;  // has no fault, and only reads
    ReadOptions read;
    bool is_page = false;  // see fsm::RangeScan

    using Answer = fsm::TxnReading;
};

// Linearizable, like the next one.
struct GetLease {
    fsm::LeaseId id = 0;
    bool with_names = false;
    fsm::TokenId sender = 0;
    std::shared_ptr<const fsm::Token> identity = {};  // the token of a sender with a JWT

    struct Answer {
        bool exists = false;
        bool is_forbidden = false;  // then the rest is empty
        std::int64_t granted_ttl_s = 0;
        std::int64_t left_s = 0;
        std::vector<std::string> names;  // of the tied values that the sender may read
        std::size_t name_bytes = 0;
    };
};

// A page of those that the sender may use.
struct ListLeases {
    std::string after;
    fsm::TokenId sender = 0;
    std::shared_ptr<const fsm::Token> identity = {};

    // In the order of expiry.
    struct Lease {
        std::int64_t deadline_ns = 0;  // INT64_MAX: none
        fsm::Index index = 0;          // of its grant or last renewal
        fsm::LeaseId id = 0;

        friend auto operator<=>(const Lease&, const Lease&) = default;
    };

    struct Answer {
        std::vector<Lease> leases;  // unsorted
        std::string next;           // the `after` of the next page; empty: this is the last
    };
};

}  // namespace cairn::server
