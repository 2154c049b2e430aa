#include "server/client/import/preview.h"

#include <algorithm>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/write_engine.h"
#include "server/base/json_text.h"
#include "server/base/printable.h"
#include "server/client/import/formats.h"
#include "server/client/import/report.h"
#include "server/client/import/spool.h"
#include "server/client/import/writer.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client::importing {
namespace {

class Preview {
 public:
    Preview(const Plan& plan, const ImportOptions& options, Target& target, Tally& tally)
        : plan_(plan), options_(options), target_(target), tally_(tally) {}

    std::optional<Excess> run(const std::vector<Quota>& quotas);

 private:
    struct Forecast {
        Quota quota;
        std::uint64_t used_bytes = 0;   // after the transactions so far
        std::int64_t growth_bytes = 0;  // by `batch_`
        std::uint64_t peak_bytes = 0;
    };
    void flush();
    // Counts it. Returns what would be done; null if it would be left out.
    const char* decide(const Entry& entry);
    // Whether the lease would have a lease itself. None: it wouldn't exist.
    std::optional<bool> is_lease_tied(const std::string& name) const;
    // Whether the value is no lease itself, and its lease has room for it.
    bool can_tie(const Entry& entry);
    // How many values would have this lease by now.
    std::int64_t tied_count(const std::string& lease);
    void count_tie(const std::string& lease, std::int64_t change);

    struct Ties {
        std::optional<std::uint64_t> stored;  // none: the cluster wasn't asked yet
        std::int64_t change = 0;
    };
    // Bounds the memory. For further leases, only the values in the cluster count.
    static constexpr std::size_t leases_max = 100'000;

    const Plan& plan_;
    const ImportOptions& options_;
    Target& target_;
    Tally& tally_;
    std::vector<Entry> batch_;
    std::map<std::string, ExistingValue> stored_;  // of the names and leases in `batch_`
    std::map<std::string, Ties> ties_;             // by lease
    std::vector<Forecast> forecasts_;
};

std::optional<Excess> Preview::run(const std::vector<Quota>& quotas) {
    for (const Quota& quota : quotas) {
        forecasts_.push_back({.quota = quota, .used_bytes = quota.used_bytes});
    }
    Progress progress("compared", plan_.totals().count);
    Batching batching;
    plan_.visit([&](Entry& entry, bool is_overruled) {
        progress.advance(1, entry.value.size());
        if (target_.is_expired(entry)) {
            ++tally_.expired;
        } else if (is_overruled) {
            tally_.count_overruled();
        } else if (entry.lease == entry.name) {  // through the prefix
            tally_.leave_out(entry, true, plan_);
        } else {
            if (batching.starts_next(entry)) {
                flush();
            }
            batch_.push_back(std::move(entry));
        }
        return true;
    });
    flush();
    for (const Forecast& forecast : forecasts_) {
        if (forecast.peak_bytes > forecast.quota.max_bytes) {
            return Excess{forecast.quota, forecast.peak_bytes};
        }
    }
    return std::nullopt;
}

void Preview::flush() {
    std::vector<Entry> leases;
    for (const Entry& entry : batch_) {
        if (!entry.lease.empty()) {
            leases.push_back({.name = entry.lease});
        }
    }
    target_.look_up(leases, stored_);
    target_.look_up(batch_, stored_);
    std::string lines;
    for (const Entry& entry : batch_) {
        const char* const action = decide(entry);
        if (action == nullptr || !options_.dry_run) {
            continue;
        }
        if (options_.json) {
            Json line = with_bytes("name", entry.name);
            line["action"] = action;
            lines += json_line(line.dump());
        } else {
            lines += fmt::format("{:7} {}\n", action, server::printable(entry.name));
        }
    }
    for (Forecast& forecast : forecasts_) {
        const std::int64_t growth_bytes = std::exchange(forecast.growth_bytes, 0);
        forecast.used_bytes = static_cast<std::uint64_t>(std::max<std::int64_t>(
            static_cast<std::int64_t>(forecast.used_bytes) + growth_bytes, 0));
        if (growth_bytes > 0) {  // other transactions pass even beyond the limit
            forecast.peak_bytes = std::max(forecast.peak_bytes, forecast.used_bytes);
        }
    }
    if (!print(lines)) {
        throw Failure("the dry run is incomplete");
    }
    batch_.clear();
    stored_.clear();
}

std::optional<bool> Preview::is_lease_tied(const std::string& name) const {
    const auto stored = stored_.find(name);
    const std::optional<Entry> planned = plan_.find(name);
    if (planned && !target_.is_expired(*planned) && (options_.replace || stored == stored_.end())) {
        return !planned->lease.empty();
    }
    return stored != stored_.end() ? std::optional(!stored->second.lease.empty()) : std::nullopt;
}

bool Preview::can_tie(const Entry& entry) {
    const auto stored = stored_.find(entry.name);
    if (stored != stored_.end() && stored->second.lease == entry.lease) {
        return true;
    }
    const bool may_be_lease = stored != stored_.end() && stored->second.lease.empty();
    return !(may_be_lease && tied_count(entry.name) > 0) &&
           std::cmp_less(tied_count(entry.lease), fsm::tied_values_max_of(entry.lease));
}

std::int64_t Preview::tied_count(const std::string& lease) {
    Ties unkept;
    Ties& ties = ties_.size() < leases_max || ties_.contains(lease) ? ties_[lease] : unkept;
    if (!ties.stored) {
        ties.stored =
            stored_.contains(lease) ? target_.count_tied(lease, plan_.totals().common_prefix) : 0;
    }
    return static_cast<std::int64_t>(*ties.stored) + ties.change;
}

void Preview::count_tie(const std::string& lease, std::int64_t change) {
    if (!lease.empty() && (ties_.size() < leases_max || ties_.contains(lease))) {
        ties_[lease].change += change;
    }
}

const char* Preview::decide(const Entry& entry) {
    const auto stored = stored_.find(entry.name);
    const bool exists = stored != stored_.end();
    if (exists && (!options_.replace || stored->second.is_equal)) {
        ++tally_.kept;
        return "keep";
    }
    if (!entry.lease.empty()) {
        if (const std::optional<bool> is_tied = is_lease_tied(entry.lease);
            is_tied != false || !can_tie(entry)) {
            tally_.leave_out(entry, is_tied.has_value(), plan_);
            return nullptr;
        }
    }
    count_tie(entry.lease, 1);
    if (exists) {
        count_tie(stored->second.lease, -1);
    }
    ++tally_.imported;
    ++(exists ? tally_.replaced : tally_.created);
    for (Forecast& forecast : forecasts_) {
        if (!forecast.quota.prefix || entry.name.starts_with(*forecast.quota.prefix)) {
            forecast.growth_bytes +=
                static_cast<std::int64_t>(stored_bytes(entry.name, entry.value, entry.lease)) -
                static_cast<std::int64_t>(exists ? stored->second.size_bytes : 0);
        }
    }
    return exists ? "replace" : "create";
}

}  // namespace

std::optional<Excess> preview(const Plan& plan, const ImportOptions& options,
                              const std::vector<Quota>& quotas, Target& target, Tally& tally) {
    return Preview(plan, options, target, tally).run(quotas);
}

}  // namespace cairn::client::importing
