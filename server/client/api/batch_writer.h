// Writes any number of values, one transaction after the other: for import, sync, undo, revert and
// delete --batches. For the main thread; blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "server/client/api/endpoints.h"
#include "server/client/api/value_requests.h"

namespace cairn::client {

struct BatchOperation {
    std::string name;
    std::optional<std::string_view> value = {};  // none: the name is deleted
    // The index that the name must have. 0: it must not exist. None: there is no condition.
    std::optional<std::uint64_t> index = {};
    std::size_t replaced_bytes = 0;  // of the value with that index
    std::int64_t growth_bytes = 0;   // as quotas count them; only for forecasts
    bool keeps_expiry = false;
    std::string ttl = {};  // as the API takes it; empty: none
    std::string_view lease = {};
};

// Operations by their position, so that they don't have to be in memory. No name occurs twice. The
// views of an operation are valid until the next call of `at`.
struct BatchSource {
    std::size_t count = 0;
    std::function<BatchOperation(std::size_t)> at;
};

class BatchWriter {
 public:
    // A rehearsal changes nothing, because its first condition can't hold. A node checks rights and
    // sizes before conditions, so status 412 means that they pass. It sends no values.
    enum class Mode : std::uint8_t { write, rehearse };

    struct Sent {
        std::size_t count = 0;  // of the operations in the transaction; at least one
        Asked asked;
        CommitResult committed = {};  // if it has succeeded
    };

    explicit BatchWriter(Endpoints& endpoints);

    // How many operations from `first` on the next transaction would have.
    std::size_t fitting(const BatchSource& source, std::size_t first) const;

    // Sends one transaction that starts with the operation `first`. Retries apply it only once. If
    // it is too large for the node, a smaller one follows, unless `may_split` returns false.
    Sent send(const BatchSource& source, std::size_t first, Mode mode = Mode::write,
              const std::function<bool()>& may_split = {});

 private:
    struct Batch {
        std::size_t count = 0;
        std::string operations;  // JSON objects, separated by commas
        bool deletes = false;
    };

    Batch batch_at(const BatchSource& source, std::size_t first, Mode mode) const;

    Endpoints& endpoints_;
    std::size_t operations_max_;
    // What nodes accept, unless a small --max-value-bytes or a proxy makes them respond with 413.
    std::size_t bytes_max_ = std::size_t{6} << 20U;
};

}  // namespace cairn::client
