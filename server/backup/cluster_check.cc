#include "server/backup/cluster_check.h"

#include <algorithm>
#include <ranges>
#include <sstream>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/backup/descent.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/store/snapshot/new_cluster.h"

namespace cairn::server {

BackupAttempt ClusterCheck::admit(const ListedPosition& position) {
    if (position.founding_id == 0) {
        return {BackupAttempt::Kind::unavailable, "the store default has no leader"};
    }
    if (position.founding_id == admitted_) {
        return {};
    }
    BackupListing listing(state_.files());
    if (is_cluster_backup(state_.files(), options_.directory)) {
        if (const Expected<> opened = listing.open(options_.directory); !opened) {
            return {BackupAttempt::Kind::refused, opened.error().text};
        }
        listing.read_clusters();
    }
    const bool has_record = load_record();
    const std::size_t recorded = own_.size();
    if (position.founding_id == options_.accepted_cluster) {
        for (const std::uint64_t cluster : listing.clusters() | std::views::keys) {
            own_.insert(cluster);
        }
    } else if (BackupAttempt checked = check(position, listing);
               checked.kind != BackupAttempt::Kind::done) {
        return checked;
    }
    admitted_ = position.founding_id;
    own_.insert(admitted_);
    // Only a new generation shows that a fork has taken over.
    state_.may_resume_earlier = !listing.is_fork(admitted_);
    foreign_cluster_ids_.clear();
    for (const auto& [cluster, saved] : listing.clusters()) {
        if (!is_own(cluster)) {
            foreign_cluster_ids_.insert(saved.cluster_id);
        }
    }
    if (listing.clusters().contains(admitted_)) {
        foreign_cluster_ids_.erase(listing.clusters().at(admitted_).cluster_id);
    }
    is_record_due_ = !options_.copy_to.empty() && (own_.size() > recorded || !has_record);
    return {};
}

bool ClusterCheck::load_record() {
    std::string text;
    const bool has_record = read_whole_file(state_.files(), record_path(), text).has_value();
    std::istringstream record(text);
    for (std::uint64_t cluster = 0; record >> cluster;) {
        own_.insert(cluster);
    }
    return has_record;
}

void ClusterCheck::save_record() {
    if (std::exchange(is_record_due_, false)) {
        state_.record(
            state_.disk.publish(record_path(), fmt::format("{}\n", fmt::join(own_, "\n"))));
    }
}

bool ClusterCheck::has_followed(std::uint64_t cluster) {
    load_record();
    return is_own(cluster);
}

BackupAttempt ClusterCheck::check(const ListedPosition& position, const BackupListing& listing) {
    const std::string is_second =
        "has the backup of a cluster that was still running after this one had been restored";
    const std::uint64_t current = listing.current_cluster();
    if (current == 0 || current == position.founding_id) {
        return {};
    }
    if (listing.is_fork(position.founding_id)) {
        has_refused_fork_ = true;
        return refuse(position, is_second);
    }
    if (listing.clusters().contains(position.founding_id)) {
        // The original cluster's backup may resume if a restore drill used the remote while that
        // backup was paused.
        return is_own(current) ? refuse(position, "has gone on with a successor of this cluster")
                               : BackupAttempt();
    }
    if (BackupAttempt descent = check_descent(position, listing);
        descent.kind != BackupAttempt::Kind::done) {
        return descent;
    }
    if (is_own(current)) {
        return {};
    }
    const std::int64_t last_seen_ns = listing.clusters().at(current).last_seen_ns;
    if (last_seen_ns > latest_leap_ns(position.index)) {
        return refuse(position, is_second);
    }
    delay_first_upload(last_seen_ns);
    return {};
}

BackupAttempt ClusterCheck::check_descent(const ListedPosition& position,
                                          const BackupListing& listing) {
    using enum BackupAttempt::Kind;
    std::optional<fsm::Catalog> catalog;
    if (const BackupAttempt got = state_.source.read_catalog(catalog); got.kind != done) {
        return {unavailable, got.reason};
    }
    const auto is_ancestor = [&](std::uint64_t id) { return catalog && catalog->has_ancestor(id); };
    if (std::ranges::any_of(listing.clusters() | std::views::keys, is_ancestor)) {
        return {};
    }
    const std::string path = options_.directory + "/download.tmp";
    std::optional<LoadedSnapshot> candidate;
    const BackupAttempt got = state_.download(path, candidate);
    state_.record(state_.disk.remove(path));
    if (!candidate) {
        return {unavailable, got.reason};
    }
    std::vector<BackupDirectory> generations = default_generations();
    for (BackupDirectory& generation : generations | std::views::reverse) {
        if (descends_from(*candidate, generation)) {
            return {};
        }
    }
    return refuse(position,
                  "has the backup of another cluster, from which this one was neither restored nor "
                  "recovered");
}

// Leaves out the generations that can't be listed.
std::vector<BackupDirectory> ClusterCheck::default_generations() const {
    const std::string path = store_backup_path(options_.directory, saved_default_store);
    std::vector<BackupDirectory> generations;
    for (const std::uint64_t number : list_generations(state_.files(), path)) {
        BackupDirectory generation(state_.files(), generation_path(path, number));
        if (generation.list()) {
            generations.push_back(std::move(generation));
        }
    }
    return generations;
}

// Gives another backup time to upload again: between two uploads, it looks as if it had ended.
void ClusterCheck::delay_first_upload(std::int64_t last_seen_ns) {
    const std::int64_t pause_ns = std::min(options_.after_interval_ns, 120 * ns_per_s) / 2 * 3;
    const std::int64_t left_ns =
        std::min(pause_ns, last_seen_ns - state_.clock.utc_ns() + pause_ns);
    if (options_.follows && left_ns > 0) {
        state_.first_upload_at = state_.now() + std::chrono::nanoseconds(left_ns);
        state_.log.write(
            fmt::format("--copy-to: the first upload waits {}s, because another backup has just "
                        "used the remote",
                        left_ns / ns_per_s + 1));
    }
}

BackupAttempt ClusterCheck::refuse(const ListedPosition& position,
                                   const std::string& reason) const {
    return {
        BackupAttempt::Kind::refused,
        fmt::format("{} {}. If the nodes have lost their data, restore it. Otherwise use another "
                    "directory{}. With --accept-new-cluster {}, this cluster takes over the "
                    "backup, and the other one's data expires",
                    options_.directory, reason, options_.copy_to.empty() ? "" : " and remote",
                    hexadecimal(position.founding_id))};
}

bool ClusterCheck::may_expire(const std::string& generation_path) const {
    if (foreign_cluster_ids_.empty()) {
        return true;
    }
    BackupDirectory generation(state_.files(), generation_path);
    const std::uint64_t id = generation.list() ? generation.read_cluster_id() : 0;
    // If the id of a foreign cluster can't be read, every unknown id may be that one.
    const auto is_owner = [&](const BackupDirectory& each) {
        return is_own(each.founding_id()) && each.read_cluster_id() == id;
    };
    return id != 0 && !foreign_cluster_ids_.contains(id) &&
           (!foreign_cluster_ids_.contains(0) ||
            std::ranges::any_of(default_generations(), is_owner));
}

std::string ClusterCheck::record_path() const {
    const std::string folder = copy_state_path(options_.directory);
    // If the folder is missing, so is the record, and the inode in its name doesn't matter.
    return fmt::format("{}/followed-{}", folder,
                       state_.disk.status(folder).value_or(BackupDisk::Status()).inode);
}

}  // namespace cairn::server
