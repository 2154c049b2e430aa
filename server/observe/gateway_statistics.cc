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
    const std::lock_guard lock(requests_mutex_);
    requests_[{route, method_name(method), std::clamp(status / 100, 1, 5)}].observe(duration_ns);
}

void GatewayStatistics::add_requests_to(
    std::map<RequestLabels, raft::DurationFigures>& sums) const {
    const std::lock_guard lock(requests_mutex_);
    for (const auto& [labels, durations] : requests_) {
        sums[labels].add(durations.figures());
    }
}

}  // namespace cairn::server
