#include "server/backup/expired_files.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <utility>

#include "server/base/duration.h"

namespace cairn::server {
namespace {

struct SortedListing {
    explicit SortedListing(const FileSizes& files) {
        for (const std::string& name : files | std::views::keys) {
            const std::optional<BackupPath> path = BackupPath::parse(name);
            if (path && path->kind == BackupPath::Kind::store_file) {
                generations[{path->store, path->number}][path->file] = name;
            } else if (path) {
                (path->kind == BackupPath::Kind::since ? since : checkpoints)[path->number] = name;
            }
        }
    }

    std::map<std::uint64_t, std::string> since;
    std::map<std::uint64_t, std::string> checkpoints;
    std::map<std::pair<std::string, std::uint64_t>, std::map<BackupFile, std::string>> generations;
};

void add_files_before_base(const std::map<BackupFile, std::string>& generation,
                           std::int64_t expiry_ns, RetiredFiles& expired) {
    BackupFile needed;
    for (const BackupFile& file : generation | std::views::keys) {
        if (file.is_base && file.time_ns > expiry_ns) {
            break;
        }
        needed = file.is_base ? file : needed;
    }
    for (const auto& [file, name] : generation) {
        if (file.last < needed.last) {
            expired[name] = generation.at(needed);
        }
    }
}

// The last checkpoints before a new cluster show how long the one before it ran.
void spare_checkpoints_before(std::uint64_t number, const SortedListing& listing,
                              RetiredFiles& expired) {
    constexpr int spared_max = 3;  // in case the last is damaged
    auto next = listing.checkpoints.lower_bound(number);
    for (int count = 0; count < spared_max && next != listing.checkpoints.begin(); ++count) {
        expired.erase((--next)->second);
    }
}

}  // namespace

std::int64_t expiry_time_ns(const FileSizes& remote, std::int64_t keep_ns) {
    const SortedListing listing(remote);
    if (listing.since.empty() || listing.checkpoints.empty()) {
        return 0;
    }
    const auto end_ms = static_cast<std::int64_t>(
        std::min<std::uint64_t>(listing.checkpoints.rbegin()->first, INT64_MAX / ns_per_ms));
    const auto since_ns = static_cast<std::int64_t>(
        std::min<std::uint64_t>(listing.since.rbegin()->first, INT64_MAX));
    return std::clamp<std::int64_t>(end_ms * ns_per_ms - keep_ns, 0, since_ns);
}

RetiredFiles find_expired_files(const FileSizes& remote, std::int64_t expiry_ns,
                                const std::function<bool(const BackupPath&)>& is_marked) {
    const SortedListing listing(remote);
    RetiredFiles expired;
    if (listing.since.empty() || std::cmp_less(listing.since.rbegin()->first, expiry_ns)) {
        return expired;
    }
    const std::string& since = listing.since.rbegin()->second;
    for (const auto& [utc_ns, name] : listing.since) {
        if (std::cmp_less(utc_ns, expiry_ns)) {
            expired[name] = since;
        }
    }
    for (const auto& [utc_ms, name] : listing.checkpoints) {
        if (std::cmp_less(utc_ms, expiry_ns / ns_per_ms)) {
            expired[name] = since;
        }
    }
    spare_checkpoints_before(UINT64_MAX, listing, expired);
    const auto is_old = [expiry_ns](const auto& each) { return each.first.time_ns <= expiry_ns; };
    for (const auto& [key, files] : listing.generations) {
        const auto& [store, number] = key;
        add_files_before_base(files, expiry_ns, expired);
        if (store == fsm::default_store_name) {
            spare_checkpoints_before(number, listing, expired);
        } else if (std::cmp_less(number, expiry_ns / ns_per_ms) &&
                   std::ranges::all_of(files, is_old) &&
                   !is_marked({.number = number, .store = store})) {
            for (const std::string& name : files | std::views::values) {
                expired[name] = since;
            }
        }
    }
    return expired;
}

}  // namespace cairn::server
