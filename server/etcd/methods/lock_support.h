// What the methods of locks and elections have in common. For the gateway thread.
//
// A lock or election NAME is a queue of all keys that start with "NAME/", in the order of their
// create_revision. The first key holds the lock, or leads.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {

using TxnOperations = google::protobuf::RepeatedPtrField<etcdserverpb::RequestOp>;

inline std::string queue_prefix(const std::string& name) {
    return name + '/';
}
// These append an operation that reads the first key of a queue, writes a key or deletes one.
etcdserverpb::RangeRequest& add_first_of_queue(const std::string& prefix, TxnOperations& branch);
etcdserverpb::PutRequest& add_put(const std::string& key, TxnOperations& branch);
void add_delete(const std::string& key, TxnOperations& branch);
// A transaction without operations. It succeeds if the key has this create_revision; 0: is missing.
etcdserverpb::TxnRequest if_created_at(const std::string& key, std::int64_t create_revision);
WriteEtcd write_of(etcdserverpb::TxnRequest transaction);

// For a request with lease 0: grants a lease as etcd does. Nobody renews it.
Awaitable<Result<fsm::LeaseId>> grant_session(const Call& call);

// In these services etcd's errors have the code Unknown. Those that a retry can help keep theirs.
Status lock_status_for(const Problem& problem, const Caller& caller);
// Whether this node may succeed with the same call later.
bool is_temporary(const Problem& problem);

// Pauses between attempts, from 50 ms up to a second.
class RetryPause {
 public:
    Task wait(Executor executor);
    void reset() { pause_ = pause_min; }

 private:
    static constexpr std::chrono::milliseconds pause_min{50};
    std::chrono::milliseconds pause_ = pause_min;
};

// The changes of a key or a prefix after a read.
class KeyChanges {
 public:
    struct Change {
        enum class Kind : std::uint8_t {
            put,
            deletion,
            lost,  // changes are missing, or the token is gone: read again. No more follow
        };
        Kind kind = Kind::lost;
        std::string key = {};
        fsm::Value value = {};  // of a put
    };

    // `on_ready` must not use this object.
    explicit KeyChanges(std::function<void()> on_ready) : on_ready_(std::move(on_ready)) {}

    // Follows the changes after entry `after_index`. Without `needs_leader` it goes on while the
    // node is cut off. The service must outlive this object.
    Awaitable<std::optional<Problem>> follow(Call call, std::string name, bool is_prefix,
                                             fsm::Index after_index);
    // Returns nullopt if no change is queued; on_ready announces more.
    std::optional<Change> next();

 private:
    const std::function<void()> on_ready_;
    std::unique_ptr<Subscription> subscription_;
};

struct QueueReading {
    fsm::TxnReading found;       // each range is sorted and limited
    fsm::Index after_index = 0;  // for KeyChanges::follow()
};

// Reads the ranges in the `success` of a transaction without comparisons, linearizably.
Awaitable<Result<QueueReading>> read_queue(Call call, etcdserverpb::TxnRequest ranges);

std::shared_ptr<Stream> open_observe(const Call& call);

}  // namespace cairn::server::etcd
