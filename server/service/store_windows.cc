#include "server/service/store_windows.h"

#include <algorithm>

#include "raft/core/invariant.h"

namespace cairn::server {

namespace {

// A short queue costs throughput, because it makes batches small. So a few requests a second get
// no protection, 10 wait at most 25 ms each, and 50 at most 1 ms.
double allowed_delay_ns(double neighbors_per_s) {
    return 2500.0 * ns_per_ms / std::max(neighbors_per_s * neighbors_per_s, 0.01);
}

}  // namespace

void StoreWindows::submit(AnyRequest request) {
    Request* const access = data_access_of(request);
    if (access == nullptr) {
        return start_(std::move(request));
    }
    access->is_write = std::holds_alternative<AskedPointer<Write>>(request);
    const std::int64_t now_ns = clock_.steady_ns();
    if (now_ns >= next_sweep_ns_) {  // stores get deleted
        next_sweep_ns_ = now_ns + probe_interval_ns;
        std::erase_if(windows_, [now_ns](const auto& each) {
            return each.second.used == 0 && now_ns - each.second.last_start_ns > probe_interval_ns;
        });
    }
    Window& window = windows_[{access->store, access->is_write}];
    if (window.used < window.slots) {  // then nothing waits
        return begin(window, std::move(request), now_ns);
    }
    window.waiting.push(access->user, {std::move(request), now_ns});
    ++waiting_count_;
}

void StoreWindows::begin(Window& window, AnyRequest request, std::int64_t now_ns) {
    data_access_of(request)->started_ns = window.last_start_ns = now_ns;
    window.used_max = std::max(window.used_max, ++window.used);
    start_(std::move(request));
}

void StoreWindows::finish(const Request& request) {
    const auto found = windows_.find({request.store, request.is_write});
    if (request.started_ns == 0 || found == windows_.end()) {
        return;
    }
    Window& window = found->second;
    window.used -= request.started_ns >= window.counts_since_ns && window.used > 0 ? 1 : 0;
    if (request.neighbors_per_s <= 0 && window.slots == SIZE_MAX) {
        return;
    }
    const std::int64_t now_ns = clock_.steady_ns();
    if (request.failure == Failure::none && request.started_ns >= window.shrunk_ns) {
        window.began_ns = window.sample_count++ == 0 ? now_ns : window.began_ns;
        window.latency_sum_ns += now_ns - request.started_ns;
        if (now_ns - window.began_ns >= interval_ns) {
            window.resize(request.neighbors_per_s, now_ns, clock_.utc_ns() / probe_interval_ns);
        }
    }
    fill(window, now_ns);
}

void StoreWindows::Window::resize(double neighbors_per_s, std::int64_t now_ns,
                                  std::int64_t probe_number) {
    const double latency_ns = 1 + static_cast<double>(std::exchange(latency_sum_ns, 0)) /
                                      static_cast<double>(std::exchange(sample_count, 0));
    const std::size_t in_flight = std::min(std::exchange(used_max, used), slots);
    const double allowed_ns = allowed_delay_ns(neighbors_per_s);
    base_ns = base_ns == 0 ? latency_ns : std::min(base_ns, latency_ns);
    // Without a short queue, the network and the disks would be idle now and then.
    const double target_ns = base_ns + std::max(allowed_ns, base_ns / 3);
    std::size_t next = std::max(slots_min, static_cast<std::size_t>(static_cast<double>(in_flight) *
                                                                    target_ns / latency_ns));
    if (latency_ns > allowed_ns && in_flight >= slots_min &&
        std::exchange(last_probe_number, probe_number) != probe_number) {
        next = slots_min;
        base_ns = 0;
    } else if ((latency_ns <= target_ns || in_flight < slots_min) && in_flight < slots &&
               waiting.empty()) {
        next = SIZE_MAX;
    }
    shrunk_ns = next < in_flight ? now_ns : shrunk_ns;
    slots = next;
}

// Requests that wait this long wait for a leader or for their user's turn, which delays no
// neighbor.
void StoreWindows::tick() {
    const std::int64_t now_ns = clock_.steady_ns();
    for (auto& [key, window] : windows_) {
        if (!window.waiting.empty() && now_ns - window.last_start_ns >= 5 * interval_ns) {
            window.slots *= 2;
            window.used = 0;
            window.counts_since_ns = now_ns;
            fill(window, now_ns);
        }
    }
}

void StoreWindows::fill(Window& window, std::int64_t now_ns) {
    window.waiting.serve([&](UserId /*user*/, QueuedRequest& next) {
        if (window.used >= window.slots) {
            return false;
        }
        Request& request = *data_access_of(next.request);
        const auto waited_ms = static_cast<int>((now_ns - next.since_ns) / ns_per_ms);
        request.timeout_ms = std::max(request.timeout_ms - waited_ms, 1);
        RAFT_ASSERT(waiting_count_ > 0);
        --waiting_count_;
        begin(window, std::move(next.request), now_ns);
        return true;
    });
}

}  // namespace cairn::server
