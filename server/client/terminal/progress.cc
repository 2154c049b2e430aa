#include "server/client/terminal/progress.h"

#include <spdlog/fmt/fmt.h>

#include "server/client/terminal/output.h"

namespace cairn::client {

void Progress::advance(std::uint64_t count, std::uint64_t size_bytes) {
    constexpr std::uint64_t little_count = 1000;
    constexpr std::uint64_t little_bytes = std::uint64_t{8} << 20U;
    done_ += count;
    done_bytes_ += size_bytes;
    if (done_ < little_count && done_bytes_ < little_bytes) {
        return;
    }
    if (const auto now = std::chrono::steady_clock::now(); now >= next_at_) {
        next_at_ = now + interval;
        complain(fmt::format("{} {}{} {}", verb_, done_,
                             total_ != 0 ? fmt::format(" of {}", total_) : "", unit_));
    }
}

}  // namespace cairn::client
