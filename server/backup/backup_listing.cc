#include "server/backup/backup_listing.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/backup/checked_folders.h"
#include "server/base/moment.h"
#include "server/base/printable.h"

namespace cairn::server {

std::string cut_renewal_warning(const BackupDirectory& generation) {
    const auto& [file, what] = *generation.damage().begin();
    return fmt::format("{}: {}; an earlier file has the same data", generation.path_of(file), what);
}

Expected<> BackupListing::open(const std::string& path, std::set<std::string> skipped) {
    constexpr std::ptrdiff_t checkpoints_max = 10'000;
    static_assert(checkpoints_max > copy_time_max_ns / ns_per_s);  // a backup writes one a second
    path_ = path;
    skipped_ = std::move(skipped);
    if (const auto names = files_->list(path); !names) {
        return Error::at(in_quotes(path, 1000), names.error());
    }
    CheckedFolders folders(*files_);
    // The checkpoints are listed first, because a running backup writes them last.
    std::vector<std::uint64_t> checkpoints = list_checkpoints(folders, path);
    checkpoints.erase(checkpoints.begin(),
                      checkpoints.end() - std::min(std::ssize(checkpoints), checkpoints_max));
    unread_checkpoints_ = checkpoints;
    has_all_stores_ = is_cluster_backup(folders, path);
    std::vector<std::pair<std::string, std::uint64_t>> generations;
    const auto path_of = [&](const std::string& name) {
        return has_all_stores_ ? store_backup_path(path, name) : path;
    };
    for (const std::string& name :
         has_all_stores_ ? list_saved_stores(folders, path) : std::vector<std::string>(1)) {
        for (const std::uint64_t number : list_generations(folders, path_of(name))) {
            generations.emplace_back(name, number);
        }
    }
    RAFT_RETURN_IF_FAILED(note_unlistable(folders.failures()));
    for (const auto& [name, number] : generations) {
        if (!unlistable_.contains(name)) {
            BackupDirectory directory(*files_, generation_path(path_of(name), number));
            RAFT_RETURN_IF_FAILED(directory.list());
            stores_[name].emplace(number, std::move(directory));
        }
    }
    if (stores_.empty() && !has_all_stores_) {
        return Error::invalid(in_quotes(path, 1000) +
                              ": the directory has no files of cairn backup --follow");
    }
    leave_out_forks();
    choose_checkpoint(checkpoints);
    if (checkpoint_.size() > 1 &&
        checkpoint_.begin()->second.completeness == Completeness::unrecorded) {
        compare_with_previous_checkpoint(checkpoints);
    }
    find_end();
    return {};
}

// Fails for a folder that all stores depend on.
Expected<> BackupListing::note_unlistable(const std::map<std::string, Error>& folders) {
    const std::string stores = store_backup_path(path_, "");
    for (const auto& [folder, error] : folders) {
        const std::string rest = folder.starts_with(stores) ? folder.substr(stores.size()) : "";
        const std::string name = rest.substr(0, rest.find('/'));
        if (!has_all_stores_ || name.empty() || name == saved_default_store) {
            return error;
        }
        unlistable_.emplace(name, Error::damaged(error.text));
    }
    return {};
}

Expected<> BackupListing::inspect(const std::vector<StoreFile>& files) {
    if (remote_ != nullptr) {
        std::vector<std::string> paths;
        paths.reserve(files.size());
        for (const StoreFile& each : files) {
            paths.push_back(stores_.at(each.store).at(each.generation).path_of(each.file));
        }
        remote_->fetch(paths);
        RAFT_RETURN_IF_FAILED(remote_->status());
    }
    // The newest come first, because a running backup soon merges them.
    for (const StoreFile& each : files | std::views::reverse) {
        stores_.at(each.store).at(each.generation).inspect(each.file);
    }
    return {};
}

const BackupDirectory* BackupListing::find(const std::string& store,
                                           std::uint64_t generation) const {
    const auto found = stores_.find(store);
    return found != stores_.end() && found->second.contains(generation)
               ? &found->second.at(generation)
               : nullptr;
}

bool BackupListing::reaches(const std::string& store, const StoreMark& mark) const {
    const BackupDirectory* const generation = find(store, mark.generation);
    return generation != nullptr && generation->has_index(mark.index);
}

bool BackupListing::is_unconfirmed_renewal(const std::string& store,
                                           std::uint64_t generation) const {
    const Generations& generations = stores_.at(store);
    const auto renewal = generations.find(generation);
    const auto mark = newest_checkpoint_.find(store);
    if (renewal == generations.begin() ||
        (mark != newest_checkpoint_.end() && mark->second.generation >= generation)) {
        return false;
    }
    std::vector<BackupFile> files = renewal->second.all_files();
    for (const BackupFile& file : renewal->second.damage() | std::views::keys) {
        files.push_back(file);
    }
    const BackupDirectory& before = std::prev(renewal)->second;
    return files.size() == 1 && files.front().last == before.newest() &&
           std::ranges::binary_search(before.bases(), files.front());
}

// Reads the newest `count` of those that are unread. Every checkpoint counts, so that a later one
// whose files are missing takes no moment away.
void BackupListing::read_checkpoints(std::size_t count) {
    std::vector<std::uint64_t> numbers;
    std::vector<std::string> paths;
    for (; numbers.size() < count && has_unread_checkpoints(); unread_checkpoints_.pop_back()) {
        numbers.push_back(unread_checkpoints_.back());
        paths.push_back(checkpoint_path(path_, numbers.back()));
    }
    if (remote_ != nullptr) {
        remote_->fetch(paths);
    }
    for (const std::uint64_t number : numbers) {
        const std::string path = checkpoint_path(path_, number);
        const std::optional<Checkpoint> read = read_checkpoint(*files_, path);
        if (!read && files_->exists(path) == raft::IoResult<bool>(true)) {
            unreadable_checkpoints_.insert(number);
        }
        for (const auto& [name, mark] : read.value_or(Checkpoint())) {
            if (find(name, mark.generation) == nullptr) {
                continue;
            }
            BackupDirectory& generation = stores_.at(name).at(mark.generation);
            generation.extend({{mark.index}, mark.time_ns});
            if (name == saved_default_store) {
                // The number is the time on the backup's machine, so one wrong clock does no harm.
                const auto written_ms = static_cast<std::int64_t>(
                    std::min<std::uint64_t>(number, INT64_MAX / ns_per_ms));
                SavedCluster& cluster = clusters_[generation.founding_id()];
                cluster.last_seen_ns =
                    std::max(cluster.last_seen_ns, std::min(mark.time_ns, written_ms * ns_per_ms));
                cluster.last_checkpoint = std::max(cluster.last_checkpoint, number);
            }
        }
    }
}

void BackupListing::leave_out_forks() {
    if (!stores_.contains(saved_default_store)) {
        return;
    }
    Generations& defaults = stores_.at(saved_default_store);
    for (const auto& [number, generation] : defaults) {
        SavedCluster& cluster = clusters_[generation.founding_id()];
        const bool is_another =
            current_cluster_ != 0 && current_cluster_ != generation.founding_id();
        if (is_another) {
            read_older_checkpoints();
        }
        cluster.is_fork =
            is_another &&
            std::cmp_greater(clusters_.at(current_cluster_).last_seen_ns / ns_per_ms, number);
        if (!cluster.is_fork) {
            current_cluster_ = generation.founding_id();
            current_generation_ = number;
            continue;
        }
        cluster.cluster_id = generation.read_cluster_id();
        fork_generations_.insert(number);
        warnings_.push_back(fmt::format(
            "cluster {:016x} is ignored, because its backup began while the original "
            "cluster was still running; to restore it, copy the backup, and remove the "
            "default store's generations before {} and the checkpoints after {}",
            cluster.cluster_id, generation.path(), std::max(cluster.last_checkpoint, number)));
    }
    std::erase_if(defaults,
                  [this](const auto& each) { return fork_generations_.contains(each.first); });
}

bool BackupListing::is_ignored(const std::string& store, std::uint64_t generation,
                               std::vector<StoreFile>& unread) const {
    const auto request_header = [&](const std::string& name, std::uint64_t number) {
        const BackupDirectory& directory = stores_.at(name).at(number);
        if (!directory.bases().empty() && !directory.is_inspected(directory.bases().back())) {
            unread.push_back({name, number, directory.bases().back()});
        }
    };
    if (current_cluster_ == 0 || store == saved_default_store ||
        (!has_forks() && generation <= current_generation_)) {
        return false;
    }
    const std::uint64_t id = stores_.at(store).at(generation).origin().cluster_id;
    if (id == 0) {
        request_header(store, generation);
        return false;
    }
    std::vector<std::uint64_t> unknown;
    for (const auto& [number, kept] : stores_.at(saved_default_store)) {
        if (kept.origin().cluster_id == id) {
            return false;
        }
        if (kept.origin().cluster_id == 0) {
            unknown.push_back(number);
        }
    }
    for (const std::uint64_t number : unknown) {
        request_header(saved_default_store, number);
    }
    const auto is_its_fork = [id](const auto& each) {
        return each.second.is_fork && each.second.cluster_id == id;
    };
    // The default store of an earlier generation may have expired.
    return std::ranges::any_of(clusters_, is_its_fork) ||
           (unknown.empty() && generation > current_generation_);
}

void BackupListing::read_clusters() {
    read_older_checkpoints();
    for (auto& [name, generations] : stores_) {
        for (auto& [number, generation] : generations) {
            while (!generation.bases().empty() && !generation.inspect(generation.bases().back())) {
            }
            if (name == saved_default_store) {
                clusters_[generation.founding_id()].cluster_id = generation.origin().cluster_id;
            }
        }
    }
    std::vector<StoreFile> none;
    for (auto& [name, generations] : stores_) {
        std::erase_if(generations, [&, &store = name](const auto& each) {
            return is_ignored(store, each.first, none);
        });
    }
    std::erase_if(stores_, [](const auto& each) { return each.second.empty(); });
}

// A copy can have checkpoints that were written after it had passed the directory of some store.
void BackupListing::choose_checkpoint(const std::vector<std::uint64_t>& numbers) {
    const auto lacks_files = [this](const auto& each) {
        return each.second.generation != 0 && !skipped_.contains(each.first) &&
               !unlistable_.contains(each.first) && !reaches(each.first, each.second);
    };
    std::string lacking;
    for (const std::uint64_t number : numbers | std::views::reverse) {
        if (has_unread_checkpoints() && unread_checkpoints_.back() == number) {
            read_checkpoints(1 + 8 * (numbers.size() - unread_checkpoints_.size()));
        }
        const std::string path = checkpoint_path(path_, number);
        std::optional<CheckpointFile> read = read_checkpoint_file(*files_, path);
        if (!read) {
            damaged_checkpoints_.push_back(path);
            warnings_.push_back(path +
                                ": can't be read, so each store's own files show where it ends");
            continue;
        }
        if (fork_generations_.contains(read->marks.at(saved_default_store).generation)) {
            continue;
        }
        if (newest_checkpoint_.empty()) {
            checkpoint_ = newest_checkpoint_ = read->marks;
            transitions_ = std::move(read->transitions);
            was_running_ = read->is_running;
        }
        const auto missing = std::ranges::find_if(read->marks, lacks_files);
        if (missing == read->marks.end()) {
            checkpoint_ = read->marks;
            complete_checkpoint_ = number;
            break;
        }
        // An unfinished copy lacks only the newest files. A hole or an old file means that files
        // were lost, and then the user has to choose what to restore.
        lacking = missing->first;
        const BackupDirectory* const generation = find(lacking, missing->second.generation);
        if ((generation != nullptr && generation->newest() >= fsm::Cursor{missing->second.index}) ||
            std::cmp_greater(numbers.back() - number, copy_time_max_ns / ns_per_ms)) {
            break;
        }
    }
    if (complete_checkpoint_ != 0 && !lacking.empty() && damaged_checkpoints_.empty()) {
        warnings_.push_back(fmt::format(
            "the backup is complete only up to {}, not {}, because later files of the store {} are "
            "missing; that is normal if it was being copied then",
            local_time_text(checkpoint_.at(saved_default_store).time_ns),
            local_time_text(newest_checkpoint_.at(saved_default_store).time_ns), lacking));
    }
}

// Each round of a backup moves the time of every store that it saves.
void BackupListing::compare_with_previous_checkpoint(const std::vector<std::uint64_t>& numbers) {
    const auto chosen = std::ranges::find(numbers, complete_checkpoint_);
    Checkpoint previous;
    if (chosen != numbers.begin() && chosen != numbers.end()) {
        const std::uint64_t number = *std::prev(chosen);
        read_checkpoints(has_unread_checkpoints() && unread_checkpoints_.back() == number ? 1 : 0);
        previous = read_checkpoint(*files_, checkpoint_path(path_, number)).value_or(Checkpoint());
    }
    BackupPeriod saved{INT64_MAX, 0};
    for (const auto& [name, mark] : checkpoint_) {
        if (mark.time_ns != 0) {
            saved = {std::min(saved.first_ns, mark.time_ns), std::max(saved.last_ns, mark.time_ns)};
        }
    }
    for (const auto& [name, mark] : checkpoint_) {
        const auto before = previous.find(name);
        if (before != previous.end() && before->second.time_ns == mark.time_ns &&
            mark.time_ns < saved.last_ns) {
            unvisited_.insert(name);
        }
    }
    warnings_.push_back(fmt::format(
        "an earlier release wrote this backup, and didn't record whether every store has its last "
        "changes; it last saved them between {} and {}",
        local_time_text(std::min(saved.first_ns, saved.last_ns)), local_time_text(saved.last_ns)));
}

// A generation that the checkpoint doesn't name can be a fork's.
void BackupListing::find_end() {
    for (const auto& [name, generations] : stores_) {
        const BackupDirectory* const generation =
            checkpoint_.empty()          ? &generations.rbegin()->second
            : checkpoint_.contains(name) ? find(name, checkpoint_.at(name).generation)
                                         : nullptr;
        if (generation != nullptr && !generation->bases().empty()) {
            end_ns_ = std::max(end_ns_, generation->ranges().back().last_ns);
        }
    }
}

std::vector<std::string> BackupListing::warnings() const {
    std::vector<std::string> warnings = warnings_;
    if (const auto newer = unreadable_checkpoints_.lower_bound(complete_checkpoint_);
        newer != unreadable_checkpoints_.begin()) {
        warnings.push_back("older checkpoints such as " +
                           checkpoint_path(path_, *std::prev(newer)) +
                           " can't be read; the newest moment doesn't need them");
    }
    return warnings;
}

std::optional<std::string> BackupListing::missing_stop_text() const {
    if (!was_running_ || is_running_) {
        return std::nullopt;
    }
    return fmt::format(
        "the backup ends at {} without a stop, and lacks any later changes; its service is still "
        "running, was killed, or couldn't save or copy the rest",
        local_time_text(end_ns_));
}

}  // namespace cairn::server
