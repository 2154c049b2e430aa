#include "server/service/store_windows.h"

#include <algorithm>

#include "server/base/duration.h"

namespace cairn::server {

void StoreWindows::submit(AnyRequest request, bool is_contended) {
    const Request* const access = is_contended || has_waiting() ? data_access_of(request) : nullptr;
    if (access == nullptr) {
        return start_(std::move(request));
    }
    Window& window = windows_[access->store];
    if (window.slots.size() < slots_max) {  // then nothing waits
        window.slots.push_back({access, clock_.steady_ns()});
        return start_(std::move(request));
    }
    window.waiting.push(access->user, {std::move(request), clock_.steady_ns()});
    ++waiting_count_;
}

void StoreWindows::finish(const Request& request) {
    const auto found = windows_.find(request.store);
    if (found == windows_.end()) {
        return;
    }
    Window& window = found->second;
    std::erase_if(window.slots, [&](const Slot& slot) { return slot.request == &request; });
    fill(window);
    if (window.slots.empty()) {
        windows_.erase(found);
    }
}

void StoreWindows::tick(bool is_contended) {
    const std::int64_t expired_ns = is_contended ? clock_.steady_ns() - slot_ns_max : INT64_MAX;
    for (auto& [store, window] : windows_) {
        do {
            std::erase_if(window.slots, [&](Slot slot) { return slot.since_ns <= expired_ns; });
            fill(window);
        } while (!is_contended && !window.waiting.empty());
    }
}

void StoreWindows::fill(Window& window) {
    window.waiting.serve([&](User /*user*/, Waiting& next) {
        if (window.slots.size() == slots_max) {
            return false;
        }
        Request& request = *data_access_of(next.request);
        const std::int64_t now_ns = clock_.steady_ns();
        const auto waited_ms = static_cast<int>((now_ns - next.since_ns) / ns_per_ms);
        request.timeout_ms = std::max(request.timeout_ms - waited_ms, 1);
        window.slots.push_back({&request, now_ns});
        --waiting_count_;
        start_(std::move(next.request));
        return true;
    });
}

}  // namespace cairn::server
