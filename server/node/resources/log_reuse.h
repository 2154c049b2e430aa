// How many bytes of released segments the log should keep for reuse.
//
// A snapshot releases about as much of the log as there is data. A busy log needs that space again
// soon, and would have to fill new segments with zeros first. A quiet one gives it back, because
// the history and restores count only on free space.
//
// Plain values, for any thread.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/base/duration.h"

namespace cairn::server {

class LogReuse {
 public:
    // `changed_bytes` is all that the stores have written so far, and `now_ns` is steady.
    std::uint64_t update(std::uint64_t data_bytes, std::uint64_t changed_bytes,
                         std::int64_t now_ns) {
        if (now_ns >= period_end_ns_) {
            earlier_bytes_ = later_bytes_;
            later_bytes_ = changed_bytes;
            period_end_ns_ = now_ns + period_ns;
        }
        const std::uint64_t recent_bytes = changed_bytes - std::min(changed_bytes, earlier_bytes_);
        return std::min({data_bytes, recent_bytes, bytes_max});
    }

 private:
    static constexpr std::int64_t period_ns = 60 * ns_per_s;
    // The log checks each of these files every second, and a start deletes most of them.
    static constexpr std::uint64_t bytes_max = std::uint64_t{512} << 20;

    // The changed bytes at the beginning of the last period and of this one.
    std::uint64_t earlier_bytes_ = 0;
    std::uint64_t later_bytes_ = 0;
    std::int64_t period_end_ns_ = INT64_MIN;
};

}  // namespace cairn::server
