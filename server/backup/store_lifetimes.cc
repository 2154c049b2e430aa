#include "server/backup/store_lifetimes.h"

#include <algorithm>
#include <ranges>
#include <utility>
#include <vector>

#include "server/backup/cluster_periods.h"
#include "server/base/duration.h"

namespace cairn::server {
namespace {

// Whether the same stores exist during the whole period.
bool is_uneventful(const StoreLifetimes& lifetimes, const BackupPeriod& period) {
    return std::ranges::all_of(
        lifetimes | std::views::values | std::views::join, [&](const BackupPeriod& life) {
            return life.last_ns < period.first_ns || life.first_ns > period.last_ns ||
                   (life.first_ns <= period.first_ns && life.last_ns >= period.last_ns);
        });
}

// Returns whether the base is intact.
Expected<bool> replay_catalog(BackupListing& listing, std::uint64_t generation,
                              const BackupFile& base, StoreLifetimes& lifetimes) {
    BackupDirectory& directory = listing.stores().at(saved_default_store).at(generation);
    std::vector<StoreFile> files{{saved_default_store, generation, base}};
    for (const BackupFile& file : span_of_base(directory, base).changes) {
        files.push_back({saved_default_store, generation, file});
    }
    RAFT_RETURN_IF_FAILED(listing.inspect(files));
    verify_from_base(directory, base, lifetimes);
    return std::ranges::binary_search(directory.bases(), base);
}

}  // namespace

StoreLifetimes guess_lifetimes(const BackupListing& listing) {
    // During a transition, some store existed that has no files for that time.
    StoreLifetimes lifetimes{{"", listing.transitions()}};
    for (const auto& [name, generations] : listing.stores()) {
        std::vector<BackupPeriod>& lives = lifetimes[name];
        std::uint64_t founding_id = 0;
        for (const auto& [number, generation] : generations) {
            const std::vector<BackupRange> ranges = generation.ranges();
            if (ranges.empty()) {
                continue;
            }
            // The number is the time at which the generation began; its first files may be gone.
            const auto number_ms =
                static_cast<std::int64_t>(std::min<std::uint64_t>(number, INT64_MAX / ns_per_ms));
            if (std::exchange(founding_id, generation.founding_id()) != generation.founding_id() ||
                lives.empty()) {
                lives.push_back({std::min(ranges.front().first_ns, number_ms * ns_per_ms), 0});
            }
            lives.back().last_ns = std::max(lives.back().last_ns, ranges.back().last_ns);
        }
        if (listing.checkpoint().contains(name) && !lives.empty()) {
            lives.back().last_ns = std::max(lives.back().last_ns, listing.end_ns());
        }
    }
    lifetimes.erase(saved_default_store);
    return lifetimes;
}

Expected<StoreLifetimes> read_lifetimes(BackupListing& listing) {
    StoreLifetimes guessed = guess_lifetimes(listing);
    if (!listing.stores().contains(saved_default_store)) {
        return guessed;
    }
    const std::vector<std::uint64_t> times = list_since_times(listing.files(), listing.path());
    const auto since_ns = static_cast<std::int64_t>(times.empty() ? 0 : times.back());
    StoreLifetimes found;
    std::vector<BackupPeriod> replayed;
    for (const auto& [number, generation] :
         listing.stores().at(saved_default_store) | std::views::reverse) {
        // An older base has to reach further if a newer one is damaged.
        const std::vector<BackupFile> bases = generation.bases();
        for (const BackupFile& base : bases | std::views::reverse) {
            const BackupPeriod period = span_of_base(generation, base).period;
            // A store that has ended before `since_ns` may have no files left.
            const bool is_known = period.last_ns < since_ns ||
                                  (period.first_ns >= since_ns && is_uneventful(guessed, period));
            if (is_known && !replayed.empty()) {
                continue;
            }
            const Expected<bool> is_intact = replay_catalog(listing, number, base, found);
            RAFT_RETURN_IF_FAILED(is_intact);
            if (*is_intact) {
                replayed.push_back(period);
            }
        }
    }
    for (const auto& [name, lives] : guessed) {
        for (const BackupPeriod& life : periods_without(lives, replayed)) {
            found[name].push_back(life);
        }
    }
    return found;
}

}  // namespace cairn::server
