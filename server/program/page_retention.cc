#include "server/program/page_retention.h"

#include <algorithm>
#include <array>
#include <condition_variable>
#include <cstdlib>
#include <mutex>
#include <utility>

#include <fcntl.h>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include "server/program/allocator.h"

namespace cairn::server {

PageRetention::PageRetention(const MemoryPlan& plan)
    : plan_(plan),
      counts_address_space_(is_address_space_scarce()),
      statm_(::open("/proc/self/statm", O_RDONLY | O_CLOEXEC)) {
    if (!has_jemalloc()) {
        return;
    }
    check();
    if (plan_.ample_bytes > 0) {
        thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
    }
}

void PageRetention::run(const std::stop_token& stop) {
    pthread_setname_np(pthread_self(), "cairn-pages");
    share_main_arena();  // an arena of its own would only cost memory
    std::mutex mutex;
    std::condition_variable_any stopped;
    std::unique_lock lock(mutex);
    while (!stop.stop_requested()) {
        stopped.wait_for(lock, stop, check(), [] { return false; });
    }
}

std::chrono::milliseconds PageRetention::check() {
    constexpr std::chrono::milliseconds interval_max{1000};
    // Several threads together fill new pages at about this rate.
    constexpr std::uint64_t growth_bytes_per_ms_max = std::uint64_t{4} << 20U;
    const std::uint64_t used = used_bytes().value_or(plan_.memory_bytes);
    // What the compaction frees must not end the shortage, or the two would alternate.
    const std::uint64_t ample_bytes = keeps_pages_ ? plan_.ample_bytes : plan_.ample_bytes / 6 * 5;
    const bool is_ample = used < ample_bytes && !awaits_compaction_;
    const bool was_ample = std::exchange(keeps_pages_, is_ample);
    // A shortage repeats the setting, for an arena that began or was being purged during the last.
    if (!(is_ample && was_ample) && !keep_freed_pages(is_ample) &&
        !std::exchange(has_warned_, true)) {
        spdlog::warn("can't set dirty_decay_ms of jemalloc; this node may need more memory");
    }
    if (was_ample && !is_ample) {
        awaits_compaction_ = true;
    }
    if (!is_ample) {
        return interval_max;
    }
    // The next check comes before the process can have used half of the reserve.
    const std::uint64_t free_bytes = (plan_.ample_bytes + plan_.memory_bytes) / 2 - used;
    return std::min(std::chrono::milliseconds(free_bytes / growth_bytes_per_ms_max), interval_max);
}

std::optional<std::uint64_t> PageRetention::used_bytes() const {
    std::array<char, 128> text{};
    if (::pread(statm_.get(), text.data(), text.size() - 1, 0) <= 0) {
        return std::nullopt;
    }
    char* rest = nullptr;
    const std::uint64_t mapped_pages = std::strtoull(text.data(), &rest, 10);
    const std::uint64_t resident_pages = std::strtoull(rest, nullptr, 10);
    return (counts_address_space_ ? mapped_pages : resident_pages) *
           static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
}

}  // namespace cairn::server
