#include "server/backup/cluster_periods.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace cairn::server {
namespace {

using BackupPeriods = std::vector<BackupPeriod>;

BackupPeriods united_periods(BackupPeriods periods) {
    std::ranges::sort(periods, {}, &BackupPeriod::first_ns);
    BackupPeriods united;
    for (const BackupPeriod& period : periods) {
        if (!united.empty() && period.first_ns - 1 <= united.back().last_ns) {
            united.back().last_ns = std::max(united.back().last_ns, period.last_ns);
        } else if (period.first_ns <= period.last_ns) {  // unless a clock was set back
            united.push_back(period);
        }
    }
    return united;
}

BackupPeriods saved_periods(const BackupListing& listing, const std::string& store) {
    BackupPeriods periods;
    if (const auto found = listing.stores().find(store); found != listing.stores().end()) {
        for (const auto& [number, generation] : found->second) {
            for (const BackupRange& range : generation.ranges()) {
                periods.push_back({range.first_ns, range.last_ns});
            }
        }
    }
    return united_periods(std::move(periods));
}

// Each cluster has existed from its first to its last saved moment.
BackupPeriods cluster_lifetimes(const BackupListing::Generations& generations) {
    BackupPeriods lifetimes;
    std::uint64_t cluster = 0;
    for (const auto& [number, generation] : generations) {
        for (const BackupRange& range : generation.ranges()) {
            if (std::exchange(cluster, generation.founding_id()) != generation.founding_id() ||
                lifetimes.empty()) {
                lifetimes.push_back({range.first_ns, range.last_ns});
            }
            lifetimes.back().last_ns = range.last_ns;
        }
    }
    return lifetimes;
}

BackupPeriods erased_periods(const BackupListing& listing, const std::string& store) {
    BackupPeriods periods;
    if (const auto found = listing.stores().find(store); found != listing.stores().end()) {
        for (const auto& [number, generation] : found->second) {
            const std::vector<BackupRange> ranges = generation.ranges();
            for (std::size_t next = 1; next < ranges.size(); ++next) {
                if (generation.forgotten_index(ranges[next - 1], ranges[next]) != 0) {
                    periods.push_back({ranges[next - 1].last_ns, ranges[next].first_ns});
                }
            }
        }
    }
    return periods;
}

// Whether the gap is a transition, or `cairn forget` has caused it.
bool is_unavoidable(const BackupListing& listing, const std::string& store,
                    const BackupPeriod& gap) {
    const BackupPeriods unerased = periods_without({gap}, erased_periods(listing, store));
    return std::ranges::all_of(
        periods_without(unerased, listing.transitions()), [](const BackupPeriod& rest) {
            return rest.last_ns - rest.first_ns <= unrecorded_transition_ns_max;
        });
}

// The gap precedes all files of the store. Either its first generation began before most of the
// gap, or a whole generation has expired. That takes --keep, which also renews the default's base.
bool may_have_pruned(const BackupListing& listing, const std::string& store,
                     const BackupPeriod& gap) {
    const std::int64_t middle_ms = std::midpoint(gap.first_ns, gap.last_ns) / ns_per_ms;
    const auto has_later_base = [&gap](const auto& each) {
        const std::vector<BackupFile>& bases = each.second.bases();
        return !bases.empty() &&
               bases.back().time_ns > gap.last_ns - unrecorded_transition_ns_max &&
               std::cmp_less(each.first, bases.back().time_ns / ns_per_ms);
    };
    return (listing.stores().contains(store) &&
            std::cmp_less(listing.stores().at(store).begin()->first, middle_ms)) ||
           std::ranges::any_of(listing.stores().at(saved_default_store), has_later_base);
}

}  // namespace

BackupPeriods periods_without(const BackupPeriods& periods, const BackupPeriods& removed) {
    const BackupPeriods cuts = united_periods(removed);
    BackupPeriods rest;
    for (BackupPeriod period : united_periods(periods)) {
        for (const BackupPeriod& cut : cuts) {
            if (cut.first_ns <= period.last_ns && cut.last_ns >= period.first_ns) {
                rest.push_back({period.first_ns, cut.first_ns - 1});
                period.first_ns = std::min(cut.last_ns, INT64_MAX - 1) + 1;
            }
        }
        rest.push_back(period);
    }
    return united_periods(std::move(rest));
}

ClusterPeriods find_cluster_periods(const BackupListing& listing, const StoreLifetimes& lifetimes) {
    if (!listing.stores().contains(saved_default_store)) {
        return {};
    }
    const BackupPeriods clusters = cluster_lifetimes(listing.stores().at(saved_default_store));
    StoreLifetimes all = lifetimes;
    all[saved_default_store] = clusters;
    ClusterPeriods found;
    BackupPeriods gaps;
    for (const auto& [store, lives] : all) {
        const BackupPeriods saved = saved_periods(listing, store);
        for (const BackupPeriod& gap : periods_without(lives, saved)) {
            const bool is_saved_next = std::ranges::any_of(saved, [&gap](const BackupPeriod& each) {
                return each.first_ns - 1 == gap.last_ns;
            });
            const bool is_ragged_end = std::ranges::any_of(clusters, [&](const BackupPeriod& each) {
                return gap.first_ns == each.first_ns ? is_saved_next : gap.last_ns == each.last_ns;
            });
            gaps.push_back(gap);
            if (!is_ragged_end && !is_unavoidable(listing, store, gap)) {
                found.missing.push_back({store, gap,
                                         (saved.empty() || saved.front().first_ns > gap.last_ns) &&
                                             may_have_pruned(listing, store, gap)});
            }
        }
    }
    found.restorable = periods_without(clusters, gaps);
    return found;
}

}  // namespace cairn::server
