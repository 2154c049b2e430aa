#include "server/backup/backup_store.h"

#include <algorithm>
#include <tuple>

#include <spdlog/fmt/fmt.h>

#include "raft/core/invariant.h"
#include "server/base/duration.h"
#include "server/base/printable.h"

namespace cairn::server {

Expected<> BackupStore::open() {
    raft::FileSystem& files = disk_.files();
    const std::string& path = directory_.path();
    const raft::IoResult<std::vector<std::string>> names = files.list(path);
    if (!names) {
        return Error::at(path, names.error());
    }
    for (const std::string& name : *names) {
        if (name.ends_with(".tmp") && BackupFile::parse(name.substr(0, name.rfind('.')))) {
            // If this fails, readers ignore the file.
            (void)disk_.remove(fmt::format("{}/{}", path, name));
        }
    }
    RAFT_RETURN_IF_FAILED(directory_.list());
    while (!directory_.bases().empty() && !directory_.read_base(directory_.bases().back())) {
    }
    for (const BackupFile& file : std::vector(directory_.changes())) {
        if (keep_ns_ ||
            (!directory_.bases().empty() && file.last >= directory_.bases().back().last)) {
            directory_.read_changes(file);
        }
    }
    warn_of_damage();
    return {};
}

std::optional<BackupRange> BackupStore::newest_range() const {
    const std::vector<BackupRange> ranges = directory_.ranges();
    return ranges.empty() ? std::nullopt : std::optional(ranges.back());
}

bool BackupStore::is_base_due() const {
    constexpr std::int64_t day_ns = 86'400 * ns_per_s;
    constexpr std::uint64_t changes_bytes_min = std::uint64_t{64} << 20U;
    const std::optional<BackupRange> range = newest_range();
    if (!range) {
        return true;
    }
    const BackupFile& base = directory_.bases().back();
    std::uint64_t changes_bytes = 0;
    for (const BackupFile& file : outermost_files(directory_.changes())) {
        changes_bytes += file.after >= base.last ? bytes_of(file) : 0;
    }
    return range->end > base.last && (age_ns(base) > std::min(keep_ns_.value_or(day_ns), day_ns) ||
                                      changes_bytes > std::max(bytes_of(base), changes_bytes_min));
}

Expected<> BackupStore::add_base(const BackupFile& base, const std::string& download_path) {
    RAFT_RETURN_IF_FAILED(disk_.create_folder(directory_.path()));
    const std::string path = directory_.path_of(base);
    RAFT_RETURN_IF_FAILED(with_path(path, disk_.files().rename(download_path, path)));
    directory_.accept(base);
    RAFT_RETURN_IF_FAILED(with_path(path, disk_.files().sync_directory(directory_.path())));
    return directory_.list();
}

Expected<> BackupStore::add_changes(const v1::HistoryPart& part) {
    const BackupFile file = BackupFile::of(part);
    if (std::ranges::binary_search(directory_.changes(), file)) {
        return {};
    }
    RAFT_RETURN_IF_FAILED(disk_.publish(directory_.path_of(file), encode_changes(part)));
    directory_.learn_from(part);
    directory_.accept(file);
    return {};
}

Expected<> BackupStore::tidy() {
    RAFT_RETURN_IF_FAILED(directory_.list());
    // Deleting comes first, because the disk may be full.
    RAFT_RETURN_IF_FAILED(prune());
    RAFT_RETURN_IF_FAILED(remove_merged(copy_time_max_ns));
    RAFT_RETURN_IF_FAILED(merge(16));
    warn_of_damage();
    return {};
}

Expected<> BackupStore::free_space() {
    RAFT_RETURN_IF_FAILED(prune());
    return remove_merged(std::min(keep_ns_.value_or(copy_time_max_ns), copy_time_max_ns));
}

Expected<> BackupStore::remove_merged(std::int64_t age_ns_min) {
    std::vector<BackupFile> old = directory_.changes();
    std::erase_if(old, [&](const BackupFile& file) {
        return disk_.status(directory_.path_of(file)).value_or(BackupDisk::Status()).age_ns <=
               age_ns_min;
    });
    for (const BackupFile& outer : outermost_files(old)) {
        std::vector<BackupFile> superseded;
        for (auto file = std::ranges::lower_bound(old, outer.after, {}, &BackupFile::after);
             file != old.end() && file->after <= outer.last; ++file) {
            if (*file != outer && supersedes(outer, *file)) {
                superseded.push_back(*file);
            }
        }
        for (const auto& [file, what] : directory_.damage()) {
            if (!file.is_base && supersedes(outer, file)) {
                superseded.push_back(file);
            }
        }
        if (!superseded.empty() && directory_.read_changes(outer)) {
            RAFT_RETURN_IF_FAILED(remove(superseded, directory_.path_of(outer)));
        }
    }
    return {};
}

Expected<> BackupStore::remove(const std::vector<BackupFile>& files,
                               const std::string& replacement) {
    for (const BackupFile& file : files) {
        RAFT_ASSERT(directory_.path_of(file) != replacement);
        RAFT_RETURN_IF_FAILED(remover_.remove(directory_.path_of(file), replacement));
    }
    return directory_.list();
}

// A file takes part only if the newer ones together are as large, so a record is rewritten about
// once for each doubling of its file. No merged file spans a base, so that prune() can delete it.
std::vector<BackupFile> BackupStore::files_to_merge() const {
    constexpr std::uint64_t small_bytes = std::uint64_t{16} << 10U;
    constexpr std::uint64_t merged_bytes_max = std::uint64_t{32} << 20U;
    static_assert(small_bytes < merged_bytes_max && merged_bytes_max <= whole_file_bytes_max);
    const std::vector<BackupFile> changes = outermost_files(directory_.changes());
    std::vector<BackupFile> run;
    std::uint64_t total_bytes = 0;
    for (auto file = changes.rbegin(); file != changes.rend(); ++file) {
        const std::uint64_t bytes = bytes_of(*file);
        const bool fits = run.empty() || (file->last == run.back().after &&
                                          bytes <= std::max(total_bytes, small_bytes));
        if (!fits || total_bytes + bytes > merged_bytes_max || directory_.bases().empty() ||
            file->after < directory_.bases().back().last) {
            break;
        }
        run.push_back(*file);
        total_bytes += bytes;
    }
    std::ranges::reverse(run);
    return run;
}

Expected<> BackupStore::merge(std::size_t files_min) {
    const std::vector<BackupFile> files = files_to_merge();
    if (files.size() < files_min) {
        return {};
    }
    v1::HistoryPart merged;
    for (const BackupFile& file : files) {
        const std::optional<v1::HistoryPart> part = directory_.read_changes(file);
        if (!part) {
            return {};  // the newest range now ends before it, so its records are fetched again
        }
        if (!merged.has_after()) {
            merged = *part;
        } else {
            // A gap would go unnoticed, because the merged file's name claims the whole range.
            RAFT_ASSERT(BackupFile::of(merged).last == file.after);
            merged.mutable_records()->append(part->records());
            *merged.mutable_last() = part->last();
            if (part->has_interruption()) {
                *merged.mutable_interruption() = part->interruption();
            }
        }
    }
    return add_changes(merged);
}

// Counts only the time that the backup covers. So nothing expires because a clock jumps, or while
// the cluster or the backup is down.
std::int64_t BackupStore::age_ns(const BackupFile& base) const {
    std::int64_t sum_ns = 0;
    for (const BackupRange& range : directory_.ranges()) {
        if (range.end >= base.last) {
            const fsm::TimedCursor from =
                range.first_index > base.last.index
                    ? fsm::TimedCursor{{range.first_index}, range.first_ns}
                    : fsm::TimedCursor{base.last, base.time_ns};
            sum_ns += std::clamp<std::int64_t>(
                directory_.timeline().elapsed_ns(from, {range.end, range.last_ns}), 0,
                INT64_MAX - sum_ns);
        }
    }
    return sum_ns;
}

std::int64_t BackupStore::covered_ns(std::int64_t since_ns) const {
    const BackupFile& oldest = directory_.bases().front();
    const std::optional<history::LocatedTime> located =
        directory_.timeline().find({.utc_ns = since_ns}, {oldest.last, oldest.time_ns});
    if (!located || since_ns <= oldest.time_ns) {
        return age_ns(oldest);
    }
    return age_ns({.last = {std::max(located->time.first, oldest.last.index)},
                   .time_ns = located->time.stamp_ns});
}

Expected<> BackupStore::remove_all_if(const std::function<bool(std::int64_t)>& has_expired) {
    RAFT_RETURN_IF_FAILED(directory_.list());
    std::vector<BackupFile> files = directory_.all_files();
    // The newest go first, so that a crash leaves no hole.
    std::ranges::sort(files, std::greater(),
                      [](const BackupFile& file) { return std::tie(file.last, file.time_ns); });
    if (!files.empty() && has_expired(files.front().time_ns)) {
        RAFT_RETURN_IF_FAILED(remover_.give_up_before(files.front().time_ns));
        RAFT_RETURN_IF_FAILED(remove(files, remover_.since_path()));
        disk_.remove_if_empty(directory_.path());  // the folder stays if it has other files
    }
    return {};
}

Expected<> BackupStore::prune() {
    if (!keep_ns_) {
        return {};
    }
    BackupFile needed;
    for (const BackupFile& base : directory_.bases()) {
        if (age_ns(base) < *keep_ns_) {
            break;
        }
        needed = base;
    }
    std::vector<BackupFile> expired = directory_.all_files();
    for (const auto& [file, what] : directory_.damage()) {
        expired.push_back(file);
    }
    std::erase_if(expired, [&needed](const BackupFile& file) { return file.last >= needed.last; });
    // The older files are the only substitute for a base that has been damaged since.
    if (expired.empty() || !directory_.read_base(needed)) {
        return {};
    }
    // The newest restore needs the last base, and the changes that reach it or follow it.
    const BackupFile newest = std::ranges::max(directory_.bases(), {}, &BackupFile::last);
    RAFT_ASSERT(std::ranges::max(expired, {}, &BackupFile::last).last < newest.last);
    RAFT_RETURN_IF_FAILED(remover_.give_up_before(needed.time_ns));
    return remove(expired, directory_.path_of(needed));
}

// Returns 0 for a missing file, which the next listing drops.
std::uint64_t BackupStore::bytes_of(const BackupFile& file) const {
    return disk_.status(directory_.path_of(file)).value_or(BackupDisk::Status()).bytes;
}

void BackupStore::warn_of_damage() {
    for (const auto& [file, what] : directory_.damage()) {
        if (reported_.insert(file).second) {
            log_.write(printable("warning: " + directory_.path_of(file) + ": " + what +
                                 "; the backup continues without this file"));
        }
    }
}

}  // namespace cairn::server
