#include "server/client/backup/backup_store.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include <fcntl.h>
#include <sys/file.h>

#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

using server::BackupFile;

BackupStore::~BackupStore() {
    if (lock_.is_open()) {
        ::unlink(download_path().c_str());
    }
}

std::string BackupStore::open() {
    raft::FileSystem& files = raft::posix_file_system();
    const std::string& path = directory_.path();
    if (const raft::IoResult<void> created = files.create_directories(path); !created) {
        return path + ": " + created.error().message();
    }
    Descriptor lock(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!lock.is_open() || ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
        return errno == EWOULDBLOCK ? path + ": another cairn backup --follow uses this directory"
                                    : system_error(path);
    }
    lock_ = std::move(lock);
    const raft::IoResult<std::vector<std::string>> names = files.list(path);
    if (!names) {
        return path + ": " + names.error().message();
    }
    for (const std::string& name : *names) {
        if (name.ends_with(".tmp") && BackupFile::parse(name.substr(0, name.rfind('.')))) {
            ::unlinkat(lock_.get(), name.c_str(), 0);  // readers ignore one that stays
        }
    }
    if (std::string error = directory_.list(); !error.empty()) {
        return error;
    }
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

std::optional<server::BackupRange> BackupStore::newest_range() const {
    const std::vector<server::BackupRange> ranges = directory_.ranges();
    return ranges.empty() ? std::nullopt : std::optional(ranges.back());
}

bool BackupStore::is_base_due() const {
    constexpr std::int64_t day_ns = 86'400 * server::ns_per_s;
    constexpr std::uint64_t changes_bytes_min = std::uint64_t{64} << 20U;
    const std::optional<server::BackupRange> range = newest_range();
    if (!range) {
        return true;
    }
    const BackupFile& base = directory_.bases().back();
    std::uint64_t changes_bytes = 0;
    for (const BackupFile& file : directory_.changes()) {
        changes_bytes += file.after >= base.last ? bytes_of(file) : 0;
    }
    return range->end > base.last && (age_ns(base) > std::min(keep_ns_.value_or(day_ns), day_ns) ||
                                      changes_bytes > std::max(bytes_of(base), changes_bytes_min));
}

std::string BackupStore::add_base(const BackupFile& base) {
    const std::string path = directory_.path_of(base);
    if (::rename(download_path().c_str(), path.c_str()) != 0) {
        return system_error(path);
    }
    const raft::IoResult<void> synced = raft::posix_file_system().sync_directory(directory_.path());
    directory_.accept(base);
    return synced ? directory_.list() : path + ": " + synced.error().message();
}

std::string BackupStore::add_changes(const server::v1::HistoryPart& part) {
    directory_.add_clock_steps(part);
    // Deleting comes first, because the disk may be full.
    std::string error = prune();
    error = error.empty() ? write(part) : error;
    error = error.empty() ? merge() : error;
    warn_of_damage();
    return error;
}

std::string BackupStore::write(const server::v1::HistoryPart& part) {
    const BackupFile file = BackupFile::of(part);
    if (std::ranges::binary_search(directory_.changes(), file)) {
        return {};
    }
    const raft::IoResult<void> written = raft::write_file_atomically(
        raft::posix_file_system(), directory_.path(), file.name(), server::encode_changes(part));
    if (!written) {
        ::unlink((directory_.path_of(file) + ".tmp").c_str());  // it would keep the disk full
        return directory_.path_of(file) + ": " + written.error().message();
    }
    directory_.accept(file);
    return directory_.list();
}

std::string BackupStore::remove(const std::vector<BackupFile>& files) {
    for (const BackupFile& file : files) {
        const std::string path = directory_.path_of(file);
        if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
            return system_error(path);
        }
    }
    return directory_.list();
}

// A file takes part only if the newer ones together are as large, so a record is rewritten about
// once for each doubling of its file. No merged file spans a base, so that prune() can delete it.
std::vector<BackupFile> BackupStore::files_to_merge() const {
    constexpr std::size_t files_min = 16;
    constexpr std::uint64_t small_bytes = std::uint64_t{16} << 10U;
    constexpr std::uint64_t merged_bytes_max = std::uint64_t{32} << 20U;
    const std::vector<BackupFile>& changes = directory_.changes();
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
    return run.size() < files_min ? std::vector<BackupFile>() : run;
}

std::string BackupStore::merge() {
    std::vector<BackupFile> files = files_to_merge();
    if (files.empty()) {
        return {};
    }
    server::v1::HistoryPart merged;
    for (const BackupFile& file : files) {
        const std::optional<server::v1::HistoryPart> part = directory_.read_changes(file);
        if (!part) {
            return {};  // the newest range now ends before it, so its records are fetched again
        }
        if (!merged.has_after()) {
            merged = *part;
        } else {
            merged.mutable_records()->append(part->records());
            *merged.mutable_last() = part->last();
        }
    }
    // If only time has passed, one of them is the merged file already.
    std::erase(files, BackupFile::of(merged));
    const std::string error = write(merged);
    return error.empty() ? remove(files) : error;
}

// Counts only the time that the backup covers. So nothing expires because a clock jumps, or while
// the cluster or the backup is down.
std::int64_t BackupStore::age_ns(const BackupFile& base) const {
    std::int64_t sum_ns = 0;
    for (const server::BackupRange& range : directory_.ranges()) {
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

std::string BackupStore::prune() {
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
    std::vector<BackupFile> expired;
    for (const std::vector<BackupFile>* files : {&directory_.bases(), &directory_.changes()}) {
        for (const BackupFile& file : *files) {
            if (file.last < needed.last) {
                expired.push_back(file);
            }
        }
    }
    // The older files are the only substitute for a base that has been damaged since.
    return expired.empty() || !directory_.read_base(needed) ? "" : remove(expired);
}

// 0 for a file that is gone. The next listing notices that.
std::uint64_t BackupStore::bytes_of(const BackupFile& file) const {
    std::error_code error;
    const std::uint64_t bytes = std::filesystem::file_size(directory_.path_of(file), error);
    return error ? 0 : bytes;
}

void BackupStore::warn_of_damage() {
    for (const auto& [file, what] : directory_.damage()) {
        if (reported_.insert(file).second) {
            complain(server::printable("warning: " + directory_.path_of(file) + ": " + what +
                                       "; the backup continues without this file"));
        }
    }
}

}  // namespace cairn::client
