#include "server/observe/store_totals.h"

#include <algorithm>
#include <bit>

namespace cairn::server {
namespace {

StoreCounts counts_of_store(const Replica& replica) {
    const auto& writes = replica.writes().statistics();
    const auto& snapshots = replica.snapshots().statistics();
    return {.rejected_messages = replica.core().statistics().rejected_messages,
            .truncations = replica.core().statistics().truncations,
            .applied_entries = replica.statistics().applied_entries,
            .apply = replica.statistics().apply.figures(),
            .commit = writes.commit.figures(),
            .write = writes.served.figures(),
            .writes = writes.finished,
            .forwarded_writes = writes.for_peers,
            .reads = replica.reads().statistics(),
            .snapshots_taken = snapshots.taken,
            .snapshots_failed = snapshots.failed,
            .snapshots_sent = snapshots.sent,
            .snapshots_installed = snapshots.installed};
}

// A counter starts again at 0 if its store gets a new replica.
std::uint64_t take_increase(std::uint64_t& seen, std::uint64_t current) {
    const std::uint64_t before = std::exchange(seen, current);
    return current < before ? current : current - before;
}

}  // namespace

StoreCounts StoreTotals::update(const StoreSet& stores, TimePoint now) {
    std::map<fsm::StoreId, Seen> earlier = std::exchange(seen_, {});
    stores.for_each([&](const Replica& replica) {
        const bool is_known = seen_.insert(earlier.extract(replica.id())).inserted;
        Seen& seen = seen_[replica.id()];
        const auto counters = std::bit_cast<Counters>(counts_of_store(replica));
        for (std::size_t i = 0; i < counters.size(); ++i) {
            sums_[i] += take_increase(seen.counters[i], counters[i]);
        }
        const std::uint64_t changes =
            take_increase(seen.leader_changes, replica.leadership().changes());
        if (is_known && changes > 0) {  // those before the first update can be of any age
            seen.recent_changes.emplace_back(now, changes);
        }
        constexpr std::chrono::minutes window{15};
        std::erase_if(seen.recent_changes,
                      [oldest = now - window](const auto& each) { return each.first < oldest; });
    });
    return std::bit_cast<StoreCounts>(sums_);
}

std::uint64_t StoreTotals::recent_leader_changes() const {
    std::uint64_t most = 0;
    for (const auto& [id, seen] : seen_) {
        std::uint64_t sum = 0;
        for (const auto& [time, changes] : seen.recent_changes) {
            sum += changes;
        }
        most = std::max(most, sum);
    }
    return most;
}

}  // namespace cairn::server
