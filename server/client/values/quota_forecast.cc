#include "server/client/values/quota_forecast.h"

#include <algorithm>
#include <utility>

namespace cairn::client {

QuotaForecast::QuotaForecast(WriteLimits& limits) : limits_(&limits) {
    for (const Quota& quota : limits.quotas()) {
        courses_.push_back({quota, static_cast<std::int64_t>(quota.used_bytes)});
    }
}

bool QuotaForecast::has_free(std::uint64_t bytes) const {
    return std::ranges::all_of(
        courses_, [&](const Course& each) { return bytes <= each.quota.free_bytes(); });
}

void QuotaForecast::add(std::string_view name, std::int64_t growth_bytes) {
    growth_bytes -= static_cast<std::int64_t>(limits_->comment_bytes(name));
    for (Course& course : courses_) {
        course.growth_bytes += name.starts_with(course.quota.prefix) ? growth_bytes : 0;
    }
}

void QuotaForecast::end_transaction() {
    for (auto& [quota, used_bytes, growth_bytes, peak_bytes] : courses_) {
        used_bytes = std::max<std::int64_t>(used_bytes + growth_bytes, 0);
        if (std::exchange(growth_bytes, 0) > 0) {  // other transactions pass even beyond the limit
            peak_bytes = std::max(peak_bytes, static_cast<std::uint64_t>(used_bytes));
        }
    }
}

bool QuotaForecast::fits() const {
    return std::ranges::all_of(
        courses_, [](const Course& each) { return each.peak_bytes <= each.quota.max_bytes; });
}

std::optional<Excess> QuotaForecast::excess() const {
    for (const auto& [quota, used_bytes, growth_bytes, peak_bytes] : courses_) {
        if (peak_bytes <= quota.max_bytes) {
            continue;
        }
        // Values may have ended since the first reading, or the node was behind then.
        for (const Quota& now : limits_->quotas()) {
            if (now.owner == quota.owner && now.prefix == quota.prefix &&
                peak_bytes + now.used_bytes > now.max_bytes + quota.used_bytes) {
                return Excess{quota, peak_bytes};
            }
        }
    }
    return std::nullopt;
}

}  // namespace cairn::client
