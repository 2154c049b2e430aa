#include "server/observe/metrics_history.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <tuple>
#include <utility>

#include "server/observe/metrics_builder.h"

namespace cairn::server {
namespace {

constexpr std::size_t history_samples_max = MetricsHistory::kept_ns / MetricsHistory::interval_ns;
constexpr std::int64_t merged_period_ns_max = MetricsHistory::kept_ns / 3;

// Returns the quantile of the durations that `after` has more than `before`. It interpolates within
// a bucket, as Prometheus and the dashboard do.
float quantile_s(const raft::DurationFigures& before, const raft::DurationFigures& after,
                 double quantile) {
    if (after.count() <= before.count()) {
        return std::numeric_limits<float>::quiet_NaN();
    }
    double rank = quantile * static_cast<double>(after.count() - before.count());
    double lower_s = 0;
    for (std::size_t i = 0; i < raft::duration_bounds_ns.size(); ++i) {
        const auto inside = static_cast<double>(after.counts[i] - before.counts[i]);
        const double upper_s = seconds(raft::duration_bounds_ns[i]);
        if (inside >= rank) {
            return static_cast<float>(lower_s + ((upper_s - lower_s) * rank / inside));
        }
        rank -= inside;
        lower_s = upper_s;
    }
    return static_cast<float>(lower_s);
}

// Merges two sorted lists. `combine` gets the items with one key, of which one may be null.
template <class Item, class Key, class Combine>
std::vector<Item> merge_by_key(std::span<const Item> first, std::span<const Item> second, Key key,
                               Combine combine) {
    std::vector<Item> all;
    while (!first.empty() || !second.empty()) {
        const bool in_first = !first.empty() && (second.empty() || key(first[0]) <= key(second[0]));
        const bool in_second = !second.empty() && (!in_first || key(first[0]) == key(second[0]));
        all.push_back(
            combine(in_first ? first.data() : nullptr, in_second ? second.data() : nullptr));
        first = first.subspan(in_first ? 1 : 0);
        second = second.subspan(in_second ? 1 : 0);
    }
    all.shrink_to_fit();
    return all;
}

// jemalloc rounds a size up by at most a quarter.
template <class Item>
std::size_t allocated_bytes(const std::vector<Item>& items) {
    return items.capacity() * sizeof(Item) * 5 / 4;
}

}  // namespace

MetricsHistory::MetricsHistory() {
    samples_.reserve(history_samples_max + 1);
    periods_.reserve(history_samples_max + 1);
}

void MetricsHistory::add(const Reading& reading) {
    const std::int64_t begin_ns = last_ns_.value_or(reading.steady_ns);
    NodeSample sample{.begin_ns = begin_ns,
                      .end_ns = reading.steady_ns,
                      .memory_bytes = reading.memory_bytes,
                      .streams = static_cast<std::uint32_t>(reading.streams)};
    Period period{.begin_ns = begin_ns, .end_ns = reading.steady_ns, .lags = reading.lags};
    // The sum of the histograms loses a store's whole past together with its replica.
    if (!count_requests(reading, sample, period)) {
        last_commit_ = reading.commit;
        last_write_ = reading.write;
    }
    sample.write_p50_s = quantile_s(last_write_, reading.write, 0.5);
    sample.write_p99_s = quantile_s(last_write_, reading.write, 0.99);
    sample.commit_p50_s = quantile_s(last_commit_, reading.commit, 0.5);
    sample.commit_p99_s = quantile_s(last_commit_, reading.commit, 0.99);
    sample.disk_p99_s = quantile_s(last_disk_, reading.disk, 0.99);
    last_commit_ = reading.commit;
    last_write_ = reading.write;
    last_disk_ = reading.disk;
    if (!std::exchange(last_ns_, reading.steady_ns)) {
        return;
    }
    const auto is_too_old = [&](const auto& each) {
        return each.end_ns <= reading.steady_ns - kept_ns;
    };
    std::erase_if(samples_, is_too_old);
    std::erase_if(periods_, is_too_old);
    samples_.push_back(sample);
    periods_.push_back(std::move(period));
    shrink_periods();
}

// Returns whether every replica of the last reading is still there.
bool MetricsHistory::count_requests(const Reading& reading, NodeSample& sample, Period& period) {
    std::vector<KnownStore> known;
    known.reserve(reading.stores.size());
    std::size_t continued = 0;
    for (const StoreReading& store : reading.stores) {
        const auto found = std::ranges::lower_bound(known_, store.id, {}, &KnownStore::id);
        const bool is_known = found != known_.end() && found->id == store.id;
        const StoreCounters& now = store.counters;
        StoreCounters before;
        if (is_known && found->counters.writes <= now.writes &&
            found->counters.failed_writes <= now.failed_writes &&
            found->counters.reads <= now.reads &&
            found->counters.failed_reads <= now.failed_reads) {
            before = found->counters;
            ++continued;
        }
        const std::uint32_t writes = now.writes - before.writes;
        const std::uint32_t failed_writes = now.failed_writes - before.failed_writes;
        const std::uint32_t reads = now.reads - before.reads;
        sample.writes += writes;
        sample.reads += reads;
        sample.failures += failed_writes + (now.failed_reads - before.failed_reads);
        if (!store.is_quiescent || writes > 0 || failed_writes > 0 || reads > 0) {
            period.stores.push_back({.id = store.id,
                                     .is_leader = store.is_leader && !store.is_quiescent,
                                     .is_quiescent = store.is_quiescent,
                                     .writes = writes + failed_writes,
                                     .reads = reads});
        }
        known.push_back({store.id, is_known ? found->since_ns : period.begin_ns, now});
    }
    period.stores.shrink_to_fit();
    return continued == std::exchange(known_, std::move(known)).size();
}

// Merges the shortest neighbors first, and of those the oldest, so that detail is lost evenly.
void MetricsHistory::shrink_periods() {
    while (!periods_.empty() && bytes() > bytes_max) {
        auto shortest = periods_.end();
        std::int64_t shortest_ns = merged_period_ns_max + 1;
        for (auto period = periods_.begin(); period + 1 != periods_.end(); ++period) {
            const std::int64_t both_ns = (period + 1)->end_ns - period->begin_ns;
            if (both_ns < shortest_ns) {
                shortest = period;
                shortest_ns = both_ns;
            }
        }
        if (shortest == periods_.end()) {
            periods_.erase(periods_.begin());
        } else {
            *shortest = merged(*shortest, *(shortest + 1));
            periods_.erase(shortest + 1);
        }
    }
}

MetricsHistory::Period MetricsHistory::merged(const Period& earlier, const Period& later) {
    const auto add_activities = [](const StoreActivity* first, const StoreActivity* second) {
        StoreActivity sum = first != nullptr ? *first : *second;
        if (first != nullptr && second != nullptr) {
            sum.is_leader = sum.is_leader || second->is_leader;
            sum.is_quiescent = sum.is_quiescent && second->is_quiescent;
            sum.writes += second->writes;
            sum.reads += second->reads;
        }
        return sum;
    };
    const auto larger_lag = [](const MemberLag* first, const MemberLag* second) {
        return first == nullptr || (second != nullptr && second->entries > first->entries) ? *second
                                                                                           : *first;
    };
    return {
        .begin_ns = earlier.begin_ns,
        .end_ns = later.end_ns,
        .stores = merge_by_key<StoreActivity>(
            earlier.stores, later.stores,
            [](const StoreActivity& store) -> fsm::StoreId { return store.id; }, add_activities),
        .lags = merge_by_key<MemberLag>(
            earlier.lags, later.lags,
            [](const MemberLag& lag) { return std::tuple(lag.store, lag.member); }, larger_lag)};
}

MetricsHistory::StoreSample MetricsHistory::sample_of(const Period& period, fsm::StoreId store) {
    const auto found =
        std::ranges::lower_bound(period.stores, store, {},
                                 [](const StoreActivity& each) -> fsm::StoreId { return each.id; });
    if (found == period.stores.end() || found->id != store) {
        return {};
    }
    const double duration_s = seconds(period.end_ns - period.begin_ns);
    const auto lags = std::ranges::equal_range(period.lags, store, {}, &MemberLag::store);
    return {.writes_per_s = found->writes / duration_s,
            .reads_per_s = found->reads / duration_s,
            .is_quiescent = found->is_quiescent,
            .is_leader = found->is_leader,
            .lags = {lags.begin(), lags.end()}};
}

std::vector<MetricsHistory::Sample> MetricsHistory::samples(fsm::StoreId store) const {
    const auto known = std::ranges::find(known_, store, &KnownStore::id);
    std::vector<Sample> all;
    all.reserve(samples_.size());
    for (const NodeSample& node : samples_) {
        Sample& sample = all.emplace_back(Sample{.node = node});
        const auto period = std::ranges::lower_bound(periods_, node.end_ns, {}, &Period::end_ns);
        if (known != known_.end() && known->since_ns <= node.begin_ns && period != periods_.end() &&
            period->begin_ns <= node.begin_ns) {
            sample.store = sample_of(*period, known->id);
        }
    }
    return all;
}

std::size_t MetricsHistory::bytes() const {
    std::size_t sum = sizeof(*this) + allocated_bytes(known_) + allocated_bytes(samples_) +
                      allocated_bytes(periods_);
    for (const Period& period : periods_) {
        sum += allocated_bytes(period.stores) + allocated_bytes(period.lags);
    }
    return sum;
}

}  // namespace cairn::server
