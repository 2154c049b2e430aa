#include "server/backup/offsite_copy.h"

#include <algorithm>
#include <ranges>
#include <sstream>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "raft/core/invariant.h"
#include "server/backup/expired_files.h"

namespace cairn::server {
namespace {

// Returns the founding ids of the clusters that the files are from.
std::set<std::uint64_t> clusters_among(const FileSizes& files) {
    std::set<std::uint64_t> ids;
    for (const std::string& name : files | std::views::keys) {
        if (const auto path = BackupPath::parse(name);
            path && path->store == fsm::default_store_name) {
            ids.insert(path->file.founding_id);
        }
    }
    return ids;
}

Error harmed_directory() {
    return Error::damaged("files are missing or damaged, or have expired during the upload");
}

}  // namespace

OffsiteCopy::OffsiteCopy(const FollowOptions& options, const BackupDependencies& dependencies)
    : options_(options),
      root_(options.directory.starts_with('/') ? options.directory : "./" + options.directory),
      work_directory_(copy_state_path(root_)),
      with_(dependencies) {
    std::string lines;
    std::istringstream file(
        read_whole_file(with_.files(), work_directory_ + "/retired", lines) ? lines : "");
    for (std::string name, replacement; file >> name >> replacement;) {
        retired_[name] = replacement;
    }
}

// A file that is forgotten here is fetched and retired again.
void OffsiteCopy::add_retired(RetiredFiles files) {
    constexpr std::size_t unlisted_max = 200'000;
    retire_expired(files);
    if (retired_.size() < remote_.size() + unlisted_max) {
        files.merge(retired_);
        retired_ = std::move(files);
    }
}

// Names alone are no reason to delete. The files that were left out of the fetch go only when this
// backup prunes a later base of the default store, and if none can be another backup's.
void OffsiteCopy::retire_expired(const RetiredFiles& files) {
    for (auto& [name, replacement] : expired_) {
        replacement = files.contains(replacement) ? files.at(replacement) : replacement;
    }
    const auto is_pruned_base = [this](const auto& each) {
        const std::optional<BackupPath> kept = BackupPath::parse(each.second);
        return kept && kept->store == fsm::default_store_name && kept->file.is_base &&
               kept->file.time_ns >= expiry_ns_;
    };
    const auto pruned = std::ranges::find_if(files, is_pruned_base);
    if (pruned == files.end()) {
        return;
    }
    const std::set<std::uint64_t> followed = clusters_among({{pruned->second, 0}});
    if (followed.contains(options_.accepted_cluster) || followed == clusters_among(remote_)) {
        retired_.merge(std::exchange(expired_, {}));
    }
}

Expected<> OffsiteCopy::list_remote() {
    const std::string used = work_directory_ + "/used";  // the remote had files at the last listing
    const bool was_used = with_.disk.status(used).has_value();
    Expected<FileSizes> listed = with_.remote.list();
    RAFT_RETURN_IF_FAILED(listed);
    remote_ = *std::move(listed);
    std::erase_if(remote_, [](const auto& each) { return !BackupPath::parse(each.first); });
    if (was_used && remote_.empty()) {  // an emptied bucket looks just like another one
        with_.log.write(
            "warning: --copy-to: the remote had this backup, but is empty now, and will be "
            "filled again; if you have changed its bucket, path or password, keep the new "
            "rclone configuration, because the old one can't restore later changes");
        return with_.disk.remove(used);
    }
    return was_used || remote_.empty() ? Expected<>() : with_.disk.publish(used, "");
}

Expected<> OffsiteCopy::list_both() {
    local_ = list_backup_files(with_.disk, root_);
    RAFT_RETURN_IF_FAILED(with_.disk.create_folder(work_directory_));
    RAFT_RETURN_IF_FAILED(list_remote());
    const std::set<std::uint64_t> own = clusters_among(local_);
    const std::set<std::uint64_t> theirs = clusters_among(remote_);
    if (!own.empty() && !theirs.empty() && std::ranges::find_first_of(own, theirs) == own.end()) {
        return Error::refused(
            "the remote has the backup of another cluster than the directory; choose another "
            "remote, or an empty directory");
    }
    return update_retired();
}

// Keeps the retired files that the remote still has, each with the replacement that exists now.
Expected<> OffsiteCopy::update_retired() {
    RetiredFiles remaining;
    std::string lines;
    for (const std::string& name : remote_ | std::views::keys) {
        std::string replacement = name;
        for (std::size_t steps = 0; steps <= retired_.size() && retired_.contains(replacement) &&
                                    !local_.contains(replacement);
             ++steps) {
            replacement = retired_.at(replacement);
        }
        if (replacement != name && !retired_.contains(replacement) &&
            (local_.contains(replacement) || remote_.contains(replacement))) {
            lines += fmt::format("{} {}\n", name, replacement);
            remaining[name] = std::move(replacement);
        }
    }
    return std::exchange(retired_, remaining).empty()
               ? Expected<>()
               : with_.disk.publish(work_directory_ + "/retired", lines);
}

CopyResult OffsiteCopy::fetch(std::stop_token stop) {
    with_.remote.set_stop_token(std::move(stop));
    RAFT_RETURN_IF_FAILED(list_both());
    damaged_local_.clear();
    damaged_remote_.clear();
    for (const std::string& name : local_ | std::views::keys) {
        if (!is_intact_backup_file(with_.disk, root_, name)) {
            damaged_local_.insert(name);
        }
    }
    RAFT_RETURN_IF_FAILED(fetch_unexpired());
    return Copied{};
}

// The first pass brings the checkpoints, which show the idle stores for the second.
Expected<> OffsiteCopy::fetch_unexpired() {
    const std::int64_t expiry_ns =
        expiry_ns_.value_or(expiry_time_ns(remote_, options_.keep_ns.value_or(INT64_MAX)));
    expiry_ns_ = expiry_ns;
    expired_ =
        find_expired_files(remote_, expiry_ns, [](const BackupPath& /*path*/) { return false; });
    const Expected<> fetched = fetch_missing();
    std::set<std::pair<std::string, std::uint64_t>> marked;
    for (const std::uint64_t number : list_checkpoints(with_.files(), root_)) {
        for (const auto& [store, mark] :
             read_checkpoint(with_.files(), checkpoint_path(root_, number))
                 .value_or(Checkpoint())) {
            marked.emplace(store, mark.generation);
        }
    }
    expired_ = find_expired_files(remote_, expiry_ns, [&](const BackupPath& path) {
        return !fetched || marked.empty() || marked.contains({path.store, path.number});
    });
    std::erase_if(expired_, [this](const auto& each) {
        return local_.contains(each.first) || retired_.contains(each.first);
    });
    return fetched ? fetch_missing() : fetched;
}

Expected<> OffsiteCopy::fetch_missing() {
    FileSizes wanted;
    for (const auto& [name, bytes] : remote_) {
        if (local_.contains(name) && !damaged_local_.contains(name) && bytes < local_.at(name)) {
            damaged_remote_.insert(name);  // some remotes keep what a broken upload has written
        } else if (!is_in_both(name) && !retired_.contains(name) && !expired_.contains(name) &&
                   !damaged_remote_.contains(name)) {
            wanted[name] = bytes;
        }
    }
    if (wanted.empty()) {
        return {};
    }
    with_.log.write(fmt::format("--copy-to: fetching {} missing or damaged file{}", wanted.size(),
                                wanted.size() == 1 ? "" : "s"));
    // A file counts as unreadable only if it fails twice, while the remote works before and after
    // the retry.
    for (int attempts = 0; attempts < 2; ++attempts) {
        Expected<> result = download(wanted);
        if (wanted.empty() || with_.remote.was_interrupted() || !can_download()) {
            return result;
        }
    }
    const std::uint64_t free_bytes = with_.files().free_bytes(root_).value_or(0);
    for (const auto& [name, bytes] : wanted) {
        if (free_bytes != 0 && free_bytes < bytes) {
            return Error::unavailable("the disk is too full for " + name);
        }
        RAFT_RETURN_IF_FAILED(give_up_on(name));
    }
    return {};
}

// Afterwards, `wanted` has only the files that the remote has failed to send.
Expected<> OffsiteCopy::download(FileSizes& wanted) {
    Expected<> result = with_.remote.download(wanted, downloads_path());
    const bool is_whole = result.has_value();
    for (const auto& [name, bytes] : std::exchange(wanted, {})) {
        if (!is_whole && !is_intact_backup_file(with_.disk, downloads_path(), name)) {
            wanted[name] = bytes;
        } else if (Expected<> taken = take_downloaded(name); !taken) {
            result = std::move(taken);
            if (!is_whole) {
                wanted.clear();
                break;
            }
        }
    }
    (void)with_.files().remove_tree(downloads_path());  // the next fetch removes any leftovers
    return result;
}

// Tries the newest checkpoint that is known to be intact, or else the smallest such file. If the
// directory has pruned the later checkpoints, that one may be archived. So it also tries the
// remote's newest checkpoint.
bool OffsiteCopy::can_download() {
    std::string control;
    std::string newest;
    for (const auto& [name, bytes] : remote_) {
        if (bytes > 0 && is_in_both(name) &&
            (control.empty() || name.ends_with(".checkpoint") ||
             (!control.ends_with(".checkpoint") && bytes < remote_.at(control)))) {
            control = name;
        }
        newest = name.ends_with(".checkpoint") ? name : newest;
    }
    const auto arrives = [this](const std::string& name) {
        const bool has_arrived =
            !name.empty() && with_.remote.download({{name, remote_.at(name)}}, downloads_path()) &&
            is_intact_backup_file(with_.disk, downloads_path(), name);
        (void)with_.files().remove_tree(downloads_path());  // as in download()
        return has_arrived;
    };
    return arrives(control) || (newest != control && arrives(newest));
}

// An empty file takes the place of a store's file. Its name still shows which cluster the backup
// belongs to, and lets it expire. The next fetch tries again.
Expected<> OffsiteCopy::give_up_on(const std::string& name) {
    with_.log.write(
        "warning: --copy-to: the remote's file " + name +
        " can't be read, so it may be archived or cut short; the backup continues without it");
    damaged_remote_.insert(name);
    if (local_.contains(name)) {
        return {};
    }
    if (name.ends_with(".checkpoint")) {  // BackupPruner would delete it, even if it is foreign
        return {};
    }
    damaged_local_.insert(name);
    local_[name] = 0;
    const std::string path = root_ + "/" + name;
    RAFT_RETURN_IF_FAILED(with_.disk.create_folder(folder_of_path(path)));
    return with_.disk.publish(path, "");
}

// A damaged download is kept only if the directory lacks the file, so that the file can expire.
Expected<> OffsiteCopy::take_downloaded(const std::string& name) {
    const std::string from = downloads_path() + "/" + name;
    const std::optional<BackupDisk::Status> file = with_.disk.status(from);
    if (!file) {
        return Error::unavailable("rclone didn't download " + name);
    }
    if (is_intact_backup_file(with_.disk, downloads_path(), name)) {
        damaged_local_.erase(name);
    } else {
        with_.log.write("warning: --copy-to: the remote's file " + name + " is damaged");
        damaged_remote_.insert(name);
        if (local_.contains(name)) {
            return {};
        }
        damaged_local_.insert(name);
    }
    local_[name] = file->bytes;
    const std::string to = root_ + "/" + name;
    RAFT_RETURN_IF_FAILED(with_.disk.create_folder(folder_of_path(to)));
    return with_.disk.adopt(from, to);
}

bool OffsiteCopy::is_in_both(const std::string& name) const {
    return local_.contains(name) && remote_.contains(name) && local_.at(name) == remote_.at(name) &&
           !damaged_local_.contains(name) && !damaged_remote_.contains(name);
}

CopyResult OffsiteCopy::upload(std::uint64_t checkpoint_number, std::stop_token stop) {
    with_.remote.set_stop_token(std::move(stop));
    const auto checkpoint =
        read_checkpoint(with_.files(), checkpoint_path(root_, checkpoint_number));
    RAFT_RETURN_IF_FAILED(list_both());
    std::erase_if(damaged_local_, [this](const auto& name) {
        return is_intact_backup_file(with_.disk, root_, name);
    });
    FileSizes usable = local_;
    std::erase_if(usable, [this](const auto& each) { return damaged_local_.contains(each.first); });
    FileSizes present;
    FileSizes repairs;
    bool lacks_files = false;
    for (const auto& [name, bytes] : remote_) {
        if (!local_.contains(name)) {
            lacks_files = lacks_files || !(retired_.contains(name) || expired_.contains(name) ||
                                           damaged_remote_.contains(name));
        } else if (is_in_both(name)) {
            present[name] = bytes;
        } else if (!damaged_remote_.contains(name)) {
            return harmed_directory();
        } else if (usable.contains(name)) {
            present[name] = repairs[name] = usable.at(name);
        }
    }
    // The plan has only listed files, and without its checkpoint an upload saves no idle store.
    auto steps = checkpoint && usable.contains(checkpoint_path("", checkpoint_number).substr(1))
                     ? plan_upload(with_.disk, usable, present, checkpoint_number, *checkpoint)
                     : std::nullopt;
    if (!steps) {
        return harmed_directory();
    }
    if (lacks_files && !std::ranges::includes(clusters_among(remote_), clusters_among(local_))) {
        return Error::damaged("another backup writes to the remote");
    }
    steps->insert(steps->begin(), std::move(repairs));
    for (const FileSizes& step : *steps) {
        RAFT_RETURN_IF_FAILED(upload_step(step));
    }
    RAFT_RETURN_IF_FAILED(list_remote());
    for (const std::string& name : *steps | std::views::join | std::views::keys) {
        if (!is_in_both(name)) {
            return Error::unavailable("the remote lacks " + name + " after its upload");
        }
    }
    delete_retired();
    return Copied{.needs_fetch = lacks_files};
}

// The files are either all new, or all damaged in the remote.
Expected<> OffsiteCopy::upload_step(const FileSizes& files) {
    const auto are_intact = [&] {
        return std::ranges::all_of(files, [this](const auto& each) {
            return is_intact_backup_file(with_.disk, root_, each.first);
        });
    };
    if (!are_intact()) {
        return harmed_directory();
    }
    const bool replaces = !files.empty() && damaged_remote_.contains(files.begin()->first);
    RAFT_RETURN_IF_FAILED(with_.remote.upload(files, root_, replaces));
    std::erase_if(damaged_remote_, [&files](const auto& name) { return files.contains(name); });
    return are_intact() ? Expected<>() : harmed_directory();
}

// A failed deletion doesn't harm the backup. The remote's credentials may forbid deletions on
// purpose, so retries back off.
void OffsiteCopy::delete_retired() {
    constexpr std::size_t files_max = 5'000;
    FileSizes files;
    bool has_base = false;
    for (const auto& [name, replacement] : retired_) {
        RAFT_ASSERT(!local_.contains(name));  // the remote keeps all that the directory has
        // The remote gets only some of the checkpoints, and has just got a later one.
        const bool is_replaced = is_in_both(replacement) || name.ends_with(".checkpoint");
        if (is_replaced && files.size() < files_max) {
            files[name] = 0;
            has_base = has_base || name.ends_with(".backup");
        }
    }
    const auto now = with_.now();
    if (files.empty() || now < next_deletion_at_) {
        return;
    }
    Expected<> removed = with_.remote.remove(files);
    if (removed && (has_base || failed_deletions_ > 0)) {
        removed = with_.remote.remove_empty_folders("stores");
    }
    if (!removed && failed_deletions_ == 0) {
        with_.log.write("warning: --copy-to: old files stay in the remote, because " +
                        removed.error().text);
    }
    failed_deletions_ = removed ? 0 : std::min(failed_deletions_ + 1, 16);
    next_deletion_at_ = now + std::chrono::seconds((1 << failed_deletions_) - 1);
}

}  // namespace cairn::server
