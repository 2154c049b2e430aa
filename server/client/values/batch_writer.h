// Writes any number of values, one transaction after the other: for import and
// delete --batches. For the main thread; blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "fsm/transaction.h"
#include "server/client/api/endpoints.h"
#include "server/client/api/value_requests.h"
#include "server/client/values/write_limits.h"

namespace cairn::client {

// A node accepts a body of this size, plus six times its --max-value-bytes.
constexpr std::size_t base_body_bytes = std::size_t{64} << 10U;

// Appends "value" or "value_base64", whichever is shorter.
void append_compact_value(std::string_view bytes, std::string& json);

struct BatchOperation {
    std::string name;
    std::optional<std::string_view> value = {};  // none: the name is deleted
    // The index that the name must have. 0: it must not exist. None: there is no condition.
    std::optional<std::uint64_t> index = {};
    std::string ttl = {};  // as the API takes it; empty: none
    std::string_view lease = {};
    bool is_lock = false;
    fsm::ValueType type = fsm::ValueType::unknown;
};

// Operations by their position, so that they don't have to be in memory. No name occurs twice. The
// views of an operation are valid until the next call of `at`.
struct BatchSource {
    std::size_t count = 0;
    std::function<BatchOperation(std::size_t)> at;
};

class BatchWriter {
 public:
    struct Outcome {
        enum class End : std::uint8_t { complete, interrupted, failed };
        End end = End::complete;
        std::size_t applied_count = 0;  // operations
        std::size_t failed_count = 0;   // operations of the transaction that has failed
        Asked asked = {};               // its response
    };
    // Receives each applied transaction. Returns false if the response is malformed.
    using CommitSink = std::function<bool(std::size_t count, const CommitResult&)>;

    // Every transaction gets the comment. Until fit_to(limits), they have few operations.
    explicit BatchWriter(Endpoints& endpoints, std::string comment = {})
        : endpoints_(endpoints), comment_(std::move(comment)) {}

    std::size_t operations_max() const { return cluster_operations_max_; }
    std::size_t bytes_max() const { return bytes_max_; }

    // Keeps transactions within what a node with this --max-value-bytes accepts.
    void fit_to(std::size_t max_value_bytes);
    // Makes transactions as large as the cluster says that they can be.
    void fit_to(const WriteLimits& limits);

    // Writes until a transaction fails or a deferred stop signal arrives. A retried transaction is
    // applied only once. If a transaction is too large for the node, smaller ones follow.
    Outcome write(const BatchSource& source, const CommitSink& sink);

 private:
    struct Batch {
        std::size_t count = 0;
        std::string operations;  // JSON objects, separated by commas
        bool deletes = false;
    };

    Batch batch_at(const BatchSource& source, std::size_t first) const;

    Endpoints& endpoints_;
    std::string comment_;
    std::size_t cluster_operations_max_ = fsm::small_transaction_operations_max;
    std::size_t operations_max_ = cluster_operations_max_;  // less after a refusal
    // What nodes accept, unless a small --max-value-bytes or a proxy makes them respond with 413.
    std::size_t bytes_max_ = std::size_t{6} << 20U;
};

}  // namespace cairn::client
