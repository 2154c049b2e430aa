// How far a size is below its peak, until it hasn't shrunk for a minute. It is told the time.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn::server {

class RecentPeak {
 public:
    std::uint64_t freed(std::uint64_t bytes, std::int64_t now_ns) {
        constexpr std::int64_t memory_ns = 60'000'000'000;
        shrunk_ns_ = bytes < last_bytes_ ? now_ns : shrunk_ns_;
        peak_bytes_ = now_ns - shrunk_ns_ > memory_ns ? bytes : std::max(peak_bytes_, bytes);
        last_bytes_ = bytes;
        return peak_bytes_ - bytes;
    }

 private:
    std::uint64_t peak_bytes_ = 0;
    std::uint64_t last_bytes_ = 0;
    std::int64_t shrunk_ns_ = 0;
};

}  // namespace cairn::server
