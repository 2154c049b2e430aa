#include "server/observe/gateway_statistics.h"

#include <algorithm>
#include <array>

namespace cairn::server {

std::string_view method_name(std::string_view method) {
    constexpr auto names = std::to_array<std::string_view>(
        {"GET", "HEAD", "PUT", "DELETE", "POST", "OPTIONS", "PATCH"});
    const auto* const found = std::ranges::find(names, method);
    return found == names.end() ? other_method : *found;
}

void GatewayStatistics::count_request(std::string_view route, std::string_view method, int status,
                                      std::int64_t duration_ns) {
    RequestLabels labels{route, method, std::clamp(status / 100, 1, 5)};
    if (last_series_ == nullptr || last_series_->first != labels) {
        labels.method = method_name(method);
        const std::lock_guard lock(requests_mutex_);
        last_series_ = &*requests_.try_emplace(labels).first;
    }
    last_series_->second.observe(duration_ns);
}

void GatewayStatistics::add_requests_to(
    std::map<RequestLabels, raft::DurationFigures>& sums) const {
    const std::lock_guard lock(requests_mutex_);
    for (const auto& [labels, durations] : requests_) {
        sums[labels].add(durations.figures());
    }
}

}  // namespace cairn::server
