#include "server/client/values/quota_forecast.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/import/target.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

struct Transactions {
    const BatchSource& source;
    std::span<const std::size_t> ends;
};

// The most by which the data under `prefix` has grown after a transaction that grows it. None: no
// transaction does, so they pass even beyond the limit.
std::optional<std::int64_t> peak_growth_bytes(Transactions transactions, std::string_view prefix) {
    std::optional<std::int64_t> peak;
    std::int64_t total = 0;
    std::size_t position = 0;
    for (const std::size_t end : transactions.ends) {
        const std::int64_t before = total;
        for (; position < end; ++position) {
            const BatchOperation operation = transactions.source.at(position);
            total += operation.name.starts_with(prefix) ? operation.growth_bytes : 0;
        }
        if (total > before) {
            peak = std::max(peak.value_or(total), total);
        }
    }
    return peak;
}

// False, after complain(), if the quota would be exceeded.
bool fits_quota(Transactions transactions, const importing::Quota& quota) {
    const std::optional<std::int64_t> growth_bytes =
        peak_growth_bytes(transactions, quota.prefix.value_or(""));
    const std::uint64_t needed_bytes =
        quota.used_bytes + static_cast<std::uint64_t>(growth_bytes.value_or(0));
    if (!growth_bytes || needed_bytes <= quota.max_bytes) {
        return true;
    }
    complain(fmt::format(
        "the changes would exceed the quota of {}: {} of {}; delete values first",
        quota.prefix ? "the token under " + server::in_quotes(*quota.prefix) : "the store",
        server::byte_size_text(needed_bytes), server::byte_size_text(quota.max_bytes)));
    return false;
}

}  // namespace

int forecast_quotas(Session& session, const BatchSource& source,
                    std::span<const std::size_t> ends) {
    bool has_growth = false;
    for (std::size_t i = 0; i < source.count && !has_growth; ++i) {
        has_growth = source.at(i).growth_bytes > 0;
    }
    if (!has_growth) {
        return exit_done;
    }
    try {
        importing::Target target(session.endpoints);
        std::vector<importing::Quota> quotas = target.token_quotas();
        if (const std::optional<importing::Quota>& store = target.store_quota()) {
            quotas.push_back(*store);
        }
        const auto fits = [&](const auto& quota) { return fits_quota({source, ends}, quota); };
        return std::ranges::all_of(quotas, fits) ? exit_done : exit_refused;
    } catch (const importing::RequestFailure& failure) {
        return fail(session, failure.asked);
    }
}

}  // namespace cairn::client
