// Finds out whether transactions would exceed a quota. Nodes can't be asked that, because they
// check quotas only for writes that they then apply.
//
// For the main thread; blocks. Its memory doesn't grow with the transactions.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "server/client/values/write_limits.h"

namespace cairn::client {

struct Excess {
    Quota quota;
    // Peak usage after any transaction, including the existing data.
    std::uint64_t needed_bytes = 0;
};

class QuotaForecast {
 public:
    explicit QuotaForecast(WriteLimits& limits);

    // Whether every quota has at least `bytes` free.
    bool has_free(std::uint64_t bytes) const;

    // Adds the write or deletion of a name. It subtracts WriteLimits::comment_bytes() itself.
    void add(std::string_view name, std::int64_t growth_bytes);
    void end_transaction();

    // Whether the transactions fit beside the data that is there now.
    bool fits() const;
    // Returns a quota that they exceed, also after reading its usage again.
    std::optional<Excess> excess() const;

 private:
    struct Course {
        Quota quota;
        std::int64_t used_bytes = 0;    // after the transactions so far
        std::int64_t growth_bytes = 0;  // by the current transaction
        std::uint64_t peak_bytes = 0;
    };

    WriteLimits* limits_;
    std::vector<Course> courses_;
};

}  // namespace cairn::client
