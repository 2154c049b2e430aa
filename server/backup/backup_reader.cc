#include "server/backup/backup_reader.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/state_editor.h"
#include "raft/base/crc32c.h"
#include "server/backup/stores.h"
#include "server/base/duration.h"
#include "server/base/printable.h"

namespace cairn::server {
namespace {

constexpr std::size_t read_checkpoints_max = 10'000;  // more than are written in an hour

// The history has no record of an expiry, and the state's time is that of its last change.
void drop_expired_tokens(LoadedSnapshot& backup, std::int64_t utc_ns) {
    fsm::TokenTable tokens = *backup.state.tokens();
    tokens.expire(fsm::utc_of(utc_ns, -backup.state.utc_offset_ns()));
    if (tokens.size() != backup.state.tokens()->size()) {
        // Nodes that have kept different tokens must get different cluster ids.
        backup.content.crc = raft::crc32c(tokens.encode(), backup.content.crc);
        fsm::StateEditor(backup.state).set_tokens(std::move(tokens));
    }
}

}  // namespace

std::string BackupReader::open(const std::string& path) {
    path_ = path;
    if (const auto names = files_->list(path); !names) {
        return in_quotes(path, 1000) + ": " + names.error().message();
    }
    // The checkpoints are listed first, because a running backup writes them last.
    const std::vector<std::uint64_t> checkpoints = list_checkpoints(*files_, path);
    has_all_stores_ = is_cluster_backup(*files_, path);
    for (const std::string& name :
         has_all_stores_ ? list_saved_stores(*files_, path) : std::vector<std::string>(1)) {
        const std::string store_path = has_all_stores_ ? store_backup_path(path, name) : path;
        for (const std::uint64_t number : list_generations(*files_, store_path)) {
            BackupDirectory directory(*files_, generation_path(store_path, number));
            if (std::string error = directory.list(); !error.empty()) {
                return error;
            }
            stores_[name].emplace(number, std::move(directory));
        }
    }
    unread_checkpoints_.assign(
        checkpoints.end() - std::min<std::ptrdiff_t>(std::ssize(checkpoints), read_checkpoints_max),
        checkpoints.end());
    read_idle_times(remote_ != nullptr && is_newest_checkpoint_enough() ? 1 : read_checkpoints_max);
    leave_out_forks();
    choose_checkpoint(checkpoints);
    if (const auto newer = unreadable_checkpoints_.lower_bound(complete_checkpoint_);
        newer != unreadable_checkpoints_.begin()) {
        warnings_.push_back("older checkpoints such as " +
                            checkpoint_path(path_, *std::prev(newer)) +
                            " can't be read; the newest moment doesn't need them");
    }
    for (const auto& [name, generations] : stores_) {
        const std::vector<BackupRange> ranges = generations.rbegin()->second.ranges();
        end_ns_ = std::max(end_ns_, ranges.empty() ? 0 : ranges.back().last_ns);
    }
    return stores_.empty() && !has_all_stores_
               ? in_quotes(path, 1000) + ": the directory has no files of cairn backup --follow"
               : "";
}

bool BackupReader::reaches(const std::string& store, const StoreMark& mark) const {
    const auto found = stores_.find(store);
    return found != stores_.end() && found->second.contains(mark.generation) &&
           found->second.at(mark.generation).has_index(mark.index);
}

// The older checkpoints are needed if the newest is incomplete, or to find out which of several
// clusters is a fork.
bool BackupReader::is_newest_checkpoint_enough() {
    const auto defaults = stores_.find(std::string(fsm::default_store_name));
    if (unread_checkpoints_.empty() || defaults == stores_.end()) {
        return false;
    }
    for (const auto& [number, generation] : defaults->second) {
        if (generation.founding_id() != defaults->second.begin()->second.founding_id()) {
            return false;
        }
    }
    const auto newest =
        read_checkpoint(*files_, checkpoint_path(path_, unread_checkpoints_.back()));
    return newest && std::ranges::all_of(*newest, [this](const auto& each) {
               return each.second.generation == 0 || reaches(each.first, each.second);
           });
}

// Every checkpoint counts, so that a later one whose files are missing takes no moment away.
void BackupReader::read_idle_times(std::size_t count) {
    std::vector<std::uint64_t> numbers;
    std::vector<std::string> paths;
    for (; numbers.size() < count && !unread_checkpoints_.empty(); unread_checkpoints_.pop_back()) {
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
            if (!stores_.contains(name) || !stores_.at(name).contains(mark.generation)) {
                continue;
            }
            BackupDirectory& generation = stores_.at(name).at(mark.generation);
            generation.extend({{mark.index}, mark.time_ns});
            if (name == fsm::default_store_name) {
                // The number is the time on the backup's machine, so one wrong clock does no harm.
                const auto written_ms = static_cast<std::int64_t>(
                    std::min<std::uint64_t>(number, INT64_MAX / ns_per_ms));
                std::int64_t& seen_ns = clusters_[generation.founding_id()].last_seen_ns;
                seen_ns = std::max(seen_ns, std::min(mark.time_ns, written_ms * ns_per_ms));
            }
        }
    }
}

void BackupReader::leave_out_forks() {
    const auto defaults = stores_.find(std::string(fsm::default_store_name));
    if (defaults == stores_.end()) {
        return;
    }
    for (const auto& [number, generation] : defaults->second) {
        SavedCluster& cluster = clusters_[generation.founding_id()];
        cluster.is_fork =
            current_cluster_ != 0 && current_cluster_ != generation.founding_id() &&
            std::cmp_greater(clusters_.at(current_cluster_).last_seen_ns / ns_per_ms, number);
        if (remote_ == nullptr || cluster.is_fork) {
            cluster.cluster_id = generation.read_cluster_id();
            is_cluster_kept_[cluster.cluster_id] |= !cluster.is_fork;
        }
        if (!cluster.is_fork) {
            current_cluster_ = generation.founding_id();
            current_generation_ = number;
            continue;
        }
        fork_generations_.insert(number);
        warnings_.push_back(
            fmt::format("cluster {:016x} is ignored, because its backup began while the original "
                        "cluster was still running; to restore it, copy the backup, and remove the "
                        "default store's generations before {}",
                        cluster.cluster_id, generation.path()));
    }
    std::erase_if(defaults->second,
                  [this](const auto& each) { return fork_generations_.contains(each.first); });
    if (remote_ != nullptr) {
        return;  // read_store() checks the generations that it has downloaded
    }
    for (auto& [name, generations] : stores_) {
        std::erase_if(generations, [this](const auto& each) {
            return is_of_ignored_cluster(each.first, each.second);
        });
    }
    std::erase_if(stores_, [](const auto& each) { return each.second.empty(); });
}

bool BackupReader::is_of_ignored_cluster(std::uint64_t number, const BackupDirectory& generation) {
    if (current_cluster_ == 0 || (fork_generations_.empty() && number <= current_generation_)) {
        return false;
    }
    const std::uint64_t id = generation.read_cluster_id();
    if (remote_ != nullptr) {
        for (const auto& [kept_number, kept] :
             stores_.at(std::string(fsm::default_store_name)) | std::views::reverse) {
            const std::uint64_t kept_id = kept.read_cluster_id();
            if (kept_id == id) {
                return false;
            }
            is_cluster_kept_[kept_id] = true;
        }
    }
    // An unknown cluster is one whose default store hasn't arrived, or has expired.
    return id != 0 && (is_cluster_kept_.contains(id)
                           ? !is_cluster_kept_.at(id)
                           : !is_cluster_kept_.contains(0) && number > current_generation_);
}

bool BackupReader::has_hole_before(const std::string& store, const StoreMark& mark) const {
    const auto found = stores_.find(store);
    return found != stores_.end() && found->second.contains(mark.generation) &&
           found->second.at(mark.generation).newest() >= fsm::Cursor{mark.index};
}

// A copy can have checkpoints that were written after it had passed the directory of some store.
void BackupReader::choose_checkpoint(const std::vector<std::uint64_t>& numbers) {
    std::string lacking;
    for (const std::uint64_t number :
         numbers | std::views::reverse | std::views::take(read_checkpoints_max)) {
        const std::optional<Checkpoint> read =
            read_checkpoint(*files_, checkpoint_path(path_, number));
        if (!read) {
            damaged_checkpoints_.push_back(checkpoint_path(path_, number));
            warnings_.push_back(
                damaged_checkpoints_.back() +
                (remote_ != nullptr
                     ? ": can't be read, so each store's own files show where it ends"
                     : ": can't be read, so an older one is used"));
            continue;
        }
        if (fork_generations_.contains(read->at(std::string(fsm::default_store_name)).generation)) {
            continue;
        }
        const auto missing = std::ranges::find_if(*read, [this](const auto& each) {
            return each.second.generation != 0 && !reaches(each.first, each.second);
        });
        if (missing != read->end()) {
            checkpoint_ = checkpoint_.empty() ? *read : checkpoint_;
            lacking = missing->first;
            // An unfinished copy lacks only the newest files. A hole means that files were lost,
            // and then the user has to choose the time.
            if (has_hole_before(missing->first, missing->second)) {
                return;
            }
            continue;
        }
        const auto time_of = [](const Checkpoint& each) {
            return local_time_text(each.at(std::string(fsm::default_store_name)).time_ns);
        };
        if (!lacking.empty()) {
            warnings_.push_back(
                fmt::format("the backup is complete only up to {}, not {}, because later files of "
                            "the store {} are missing; that is normal if it was being copied then",
                            time_of(*read), time_of(checkpoint_), lacking));
        }
        checkpoint_ = *read;
        complete_checkpoint_ = number;
        return;
    }
}

ReadBackup BackupReader::read_generation(BackupDirectory& directory,
                                         const std::optional<Moment>& to) {
    ReadBackup read = read_moment(directory, to, remote_);
    if (read.backup) {
        drop_expired_tokens(*read.backup, end_ns_);
        for (const auto& [file, what] : directory.damage()) {
            warnings_.push_back(directory.path_of(file) + ": " + what +
                                "; this moment doesn't need the file");
        }
    }
    return read;
}

ReadBackup BackupReader::read_store(const std::string& store, const std::optional<Moment>& to,
                                    std::optional<fsm::StoreId> id) {
    const auto found = stores_.find(has_all_stores_ ? store : "");
    if (found == stores_.end()) {
        return {.error = fmt::format(
                    "{}: the backup has no store {}; cairn verify lists the stores for --from",
                    path_, store),
                .is_damaged = id.has_value()};
    }
    const StoreMark mark = checkpoint_.contains(store) ? checkpoint_.at(store) : StoreMark();
    if (!to && mark.generation != 0 && !reaches(store, mark)) {
        warnings_.push_back(
            fmt::format("the store {} had reached index {}, but the backup lacks files for it",
                        store, mark.index));
    }
    ReadBackup failed;
    for (auto& [number, directory] : found->second | std::views::reverse) {
        ReadBackup read = read_generation(directory, to);
        if (remote_ != nullptr && number != mark.generation && (read.backup || !to) &&
            is_of_ignored_cluster(number, directory)) {
            continue;
        }
        // A fork's files never expire, so the bucket may have archived them. Their headers, which
        // identify the cluster, are then unreadable.
        if (!to && !fork_generations_.empty() && mark.generation != 0 && mark.generation < number &&
            number < complete_checkpoint_ && directory.read_cluster_id() == 0) {
            warnings_.push_back(directory.path() +
                                ": can't be read, but a later checkpoint doesn't use it");
            continue;
        }
        if (read.backup && id && read.backup->meta.group != *id) {
            read = {.error =
                        directory.path() + ": has another store of that name; choose another time"};
        }
        // Several generations can have the same index, so a damaged one has no substitute.
        if (read.backup || !to || (read.is_damaged && !to->utc_ns)) {
            return read;
        }
        failed.error += (failed.error.empty() ? "" : ". ") + read.error;
        failed.is_damaged = failed.is_damaged || read.is_damaged;
    }
    if (failed.error.empty()) {
        failed.error = fmt::format("{}: only an ignored cluster has the store {}", path_, store);
    } else if (to && to->utc_ns && !unread_checkpoints_.empty()) {
        read_idle_times(read_checkpoints_max);  // the store may have been idle at that time
        return read_store(store, to, id);
    }
    return failed;
}

// An upload sends its checkpoint last, so the files that it refers to are there.
bool BackupReader::reads_past_checkpoint() const {
    return remote_ != nullptr && !damaged_checkpoints_.empty() && complete_checkpoint_ != 0;
}

void BackupReader::fetch_stores(const fsm::Catalog& catalog, const std::optional<Moment>& to) {
    std::vector<std::pair<BackupDirectory*, std::optional<Moment>>> moments;
    for (const std::string& name : store_names(catalog)) {
        if (!stores_.contains(name)) {
            continue;
        }
        Generations& generations = stores_.at(name);
        if (to) {
            for (auto& [number, generation] : generations | std::views::reverse) {
                moments.emplace_back(&generation, to);
                if (has_moment(generation, *to)) {
                    break;
                }
            }
        } else if (reads_past_checkpoint()) {
            moments.emplace_back(&generations.rbegin()->second, std::nullopt);
        } else if (checkpoint_.contains(name) && reaches(name, checkpoint_.at(name))) {
            const StoreMark& mark = checkpoint_.at(name);
            moments.emplace_back(&generations.at(mark.generation), Moment{mark.index});
        }
    }
    fetch_moments(*remote_, moments);
}

ReadBackup BackupReader::read_marked(const std::string& store) {
    if (reads_past_checkpoint()) {
        return read_store(store, std::nullopt);
    }
    const auto mark = checkpoint_.find(store);
    if (mark == checkpoint_.end() || !reaches(store, mark->second)) {
        return {.error = fmt::format(
                    "{}: the backup lacks {}; see cairn verify, and choose a time with --to", path_,
                    checkpoint_.empty() ? "an intact checkpoint" : "files of the store " + store),
                .is_damaged = true};
    }
    return read_generation(stores_.at(store).at(mark->second.generation),
                           Moment{mark->second.index});
}

RestoredCluster BackupReader::read_cluster(const std::optional<Moment>& to) {
    if (to && !to->utc_ns) {
        return {
            {.error = "--to: an index belongs to one store, so restoring all stores needs a time"},
            {}};
    }
    const auto read = [&](const std::string& name, fsm::StoreId id) {
        return to ? read_store(name, to, id) : read_marked(name);
    };
    RestoredCluster cluster{read(std::string(fsm::default_store_name), fsm::default_store_id), {}};
    if (!cluster.backup) {
        return cluster;
    }
    const fsm::SharedCatalog catalog = cluster.backup->state.catalog();
    if (remote_ != nullptr) {
        fetch_stores(*catalog, to);
    }
    for (const auto& [id, entry] : catalog->stores()) {
        if (!entry.is_published()) {
            continue;
        }
        if (!to && !(reads_past_checkpoint() && stores_.contains(entry.name)) &&
            (!checkpoint_.contains(entry.name) || checkpoint_.at(entry.name).generation == 0)) {
            warnings_.push_back("the store " + entry.name +
                                " is left out, because it had no backup yet");
            continue;
        }
        const auto progress =
            show_progress("reading store", cluster.stores.size() + 1, catalog->stores().size());
        ReadBackup store = read(entry.name, id);
        if (!store.backup) {
            return {std::move(store), {}};
        }
        if (store.backup->meta.group != id) {
            warnings_.push_back("the store " + entry.name +
                                " was being replaced when the backup ended; check its values");
        }
        cluster.stores.emplace(id, *std::move(store.backup));
    }
    return cluster;
}

}  // namespace cairn::server
