#include "server/client/import/preview.h"

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/write_engine.h"
#include "server/base/printable.h"
#include "server/client/import/formats.h"
#include "server/client/import/writer.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/write_limits.h"

namespace cairn::client::importing {
namespace {

class Preview {
 public:
    Preview(const Plan& plan, const ImportOptions& options, QuotaForecast& forecast, Target& target,
            Tally& tally)
        : plan_(plan), options_(options), forecast_(forecast), target_(target), tally_(tally) {}

    // Counts and prints the entries of one transaction.
    void add(const std::vector<Entry>& batch);

 private:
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
    QuotaForecast& forecast_;
    Target& target_;
    Tally& tally_;
    // The current values of the batch's names and leases.
    std::map<std::string, ExistingValue> stored_;
    std::map<std::string, Ties> ties_;  // by lease
};

void Preview::add(const std::vector<Entry>& batch) {
    std::vector<Entry> leases;
    std::set<std::string_view> lease_names;
    for (const Entry& entry : batch) {
        if (!entry.lease.empty() && lease_names.insert(entry.lease).second) {
            leases.push_back({.name = entry.lease});
        }
    }
    target_.look_up(leases, stored_);
    target_.look_up(batch, stored_);
    std::string lines;
    for (const Entry& entry : batch) {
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
    forecast_.end_transaction();
    if (!print(lines)) {
        throw Failure("the dry run is incomplete");
    }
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
    const std::size_t new_bytes =
        stored_bytes(entry.name, entry.value, entry.lease) + options_.comment.size();
    forecast_.add(entry.name,
                  static_cast<std::int64_t>(new_bytes) -
                      static_cast<std::int64_t>(exists ? stored->second.size_bytes : 0));
    return exists ? "replace" : "create";
}

}  // namespace

void preview(const Plan& plan, const ImportOptions& options, QuotaForecast& forecast,
             Target& target, Tally& tally) {
    Preview comparison(plan, options, forecast, target, tally);
    for_each_batch(plan, "compared", target, tally,
                   [&](const std::vector<Entry>& batch) { comparison.add(batch); });
}

}  // namespace cairn::client::importing
