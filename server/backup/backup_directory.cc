#include "server/backup/backup_directory.h"

#include <algorithm>
#include <charconv>
#include <ranges>
#include <tuple>

#include <spdlog/fmt/fmt.h>

#include "fsm/serialize.h"
#include "raft/base/crc32c.h"
#include "raft/core/little_endian.h"
#include "raft/disk/snapshot_reader.h"
#include "server/backup/remote_files.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/history/record.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {
namespace {

constexpr const char* misnamed_backup_file = "the content does not match the file name";

// Takes the text up to the next '-' off `name`.
std::string_view take_name_field(std::string_view& name) {
    const std::string_view field = name.substr(0, name.find('-'));
    name.remove_prefix(std::min(field.size() + 1, name.size()));
    return field;
}

}  // namespace

raft::IoResult<void> read_whole_file(raft::FileSystem& files, const std::string& path,
                                     std::string& bytes) {
    const auto file = files.open(path, raft::FileSystem::OpenMode::read);
    RAFT_RETURN_IF_FAILED(file);
    const raft::IoResult<std::uint64_t> size = (*file)->size();
    RAFT_RETURN_IF_FAILED(size);
    if (*size > whole_file_bytes_max) {
        return make_error_code(boost::system::errc::file_too_large);
    }
    return (*file)->read_at(0, *size, bytes);
}

BackupOrigin BackupOrigin::of(const LoadedSnapshot& backup) {
    if (!backup.state.tokens()->is_of_store()) {
        return {backup.meta.cluster_id, std::string(fsm::default_store_name)};
    }
    const std::string& name = backup.state.store_name();
    return {backup.meta.cluster_id, name.empty() ? legacy_store_name(backup.meta) : name};
}

std::string BackupOrigin::text() const {
    return fmt::format("{} of cluster {:016x}",
                       store.empty() ? "an unnamed store" : "the store " + store, cluster_id);
}

BackupFile BackupFile::of(const LoadedSnapshot& base) {
    const fsm::Cursor place{base.meta.last_included_index};
    return {true, base.meta.configuration.founding_id, place, place, base.state.utc_ns()};
}

BackupFile BackupFile::of(const v1::HistoryPart& changes) {
    return {false, changes.founding_id(), history::decode_place(changes.after()).place,
            history::decode_place(changes.last()).place, changes.last().time_ns()};
}

std::optional<BackupFile> BackupFile::parse(const std::string& name) {
    BackupFile file{.is_base = name.ends_with(".backup")};
    std::string_view rest = name;
    const std::string_view cluster = take_name_field(rest);
    const std::optional<fsm::Cursor> after = fsm::Cursor::parse(take_name_field(rest));
    const std::optional<fsm::Cursor> last =
        file.is_base ? after : fsm::Cursor::parse(take_name_field(rest));
    if (!after || !last || *last < *after) {
        return std::nullopt;
    }
    file.after = *after;
    file.last = *last;
    // If a number can't be parsed, the comparison of the names below fails.
    std::from_chars(cluster.data(), cluster.data() + cluster.size(), file.founding_id, 16);
    std::from_chars(rest.data(), rest.data() + rest.size(), file.time_ns);
    return file.name() == name && file.time_ns >= 0 ? std::optional(file) : std::nullopt;
}

std::string BackupFile::name() const {
    return is_base ? fmt::format("{:016x}-{}-{}.backup", founding_id, last.index, time_ns)
                   : fmt::format("{:016x}-{}-{}-{}.changes", founding_id, after.format(),
                                 last.format(), time_ns);
}

bool supersedes(const BackupFile& file, const BackupFile& other) {
    return file.after <= other.after &&
           std::tie(file.last, file.time_ns) >= std::tie(other.last, other.time_ns);
}

std::vector<BackupFile> outermost_files(const std::vector<BackupFile>& files) {
    std::vector<BackupFile> outer;
    for (const BackupFile& file : files) {
        if (!outer.empty() && supersedes(file, outer.back())) {
            outer.back() = file;
        } else if (outer.empty() || !supersedes(outer.back(), file)) {
            outer.push_back(file);
        }
    }
    return outer;
}

bool is_valid_part(const v1::HistoryPart& part) {
    const BackupFile file = BackupFile::of(part);
    fsm::Cursor place = file.after;
    for (std::string_view rest = part.records(); !rest.empty();) {
        const std::optional<history::Record> record = history::take_record(rest);
        if (!record || record->end <= place) {
            return false;
        }
        place = record->end;
    }
    return part.has_after() && place <= file.last && file.time_ns >= 0;
}

std::string encode_changes(const v1::HistoryPart& part) {
    std::string bytes(sizeof(std::uint32_t), '\0');
    fsm::append_serialized(part, bytes);
    raft::put_little_endian(bytes.data(),
                            raft::crc32c(std::string_view(bytes).substr(sizeof(std::uint32_t))));
    return bytes;
}

Expected<> BackupDirectory::list() {
    bases_.clear();
    changes_.clear();
    founding_id_ = 0;
    newest_ = {};
    const raft::IoResult<std::vector<std::string>> names = files_->list(path_);
    if (!names) {
        return Error::at(in_quotes(path_, 1000), names.error());
    }
    std::map<BackupFile, std::string> remaining_damage;
    for (const std::string& name : *names) {
        const std::optional<BackupFile> file = BackupFile::parse(name);
        if (!file) {
            continue;
        }
        if (founding_id_ != 0 && file->founding_id != founding_id_) {
            bases_.clear();
            changes_.clear();
            return Error::refused(fmt::format(
                "{}: has backups of two clusters; move the files {:016x}-* or {:016x}-* to another "
                "directory",
                in_quotes(path_, 1000), founding_id_, file->founding_id));
        }
        founding_id_ = file->founding_id;
        newest_ = std::max(newest_, file->last);
        if (const auto known = damage_.find(*file); known != damage_.end()) {
            remaining_damage.insert(*known);
        } else {
            (file->is_base ? bases_ : changes_).push_back(*file);
        }
    }
    damage_ = std::move(remaining_damage);
    std::ranges::sort(bases_);
    std::ranges::sort(changes_);
    return {};
}

void BackupDirectory::accept(const BackupFile& file) {
    damage_.erase(file);
    founding_id_ = file.founding_id;
    newest_ = std::max(newest_, file.last);
    std::vector<BackupFile>& files = file.is_base ? bases_ : changes_;
    if (!std::ranges::binary_search(files, file)) {
        files.insert(std::ranges::lower_bound(files, file), file);
    }
}

std::vector<BackupFile> BackupDirectory::all_files() const {
    std::vector<BackupFile> files = bases_;
    files.insert(files.end(), changes_.begin(), changes_.end());
    return files;
}

std::vector<BackupRange> BackupDirectory::ranges() const {
    std::vector<BackupRange> found;
    auto next = changes_.begin();
    for (const BackupFile& base : bases_) {
        if (found.empty() || base.last > found.back().end) {
            found.push_back({base.last.index, base.time_ns, base.last, base.time_ns});
        }
        BackupRange& range = found.back();
        if (base.last == range.end) {
            range.last_ns = std::max(range.last_ns, base.time_ns);
        }
        for (; next != changes_.end() && next->after <= range.end; ++next) {
            if (next->last >= range.end) {
                // The time of an incomplete entry can't be restored.
                const bool is_whole = next->last.position == fsm::Cursor::whole_entry;
                const std::int64_t time_ns = next->time_ns - (is_whole ? 0 : ns_per_ms);
                // A later entry has an earlier time if the clock was set back.
                range.last_ns = next->last > range.end ? time_ns : std::max(range.last_ns, time_ns);
                range.end = next->last;
            }
        }
        if (const auto idle = idle_until_ns_.find(range.end); idle != idle_until_ns_.end()) {
            range.last_ns = std::max(range.last_ns, idle->second);
        }
    }
    return found;
}

bool BackupDirectory::has_index(fsm::Index index) const {
    return std::ranges::any_of(ranges(), [index](const BackupRange& range) {
        return range.first_index <= index && index <= range.last_index();
    });
}

void BackupDirectory::extend(const fsm::TimedCursor& idle) {
    std::int64_t& until_ns = idle_until_ns_[idle.place];
    until_ns = std::max(until_ns, idle.time_ns);
}

std::uint64_t BackupDirectory::read_cluster_id() const {
    for (const BackupFile& base : bases_ | std::views::reverse) {
        raft::SnapshotFailure failure;
        if (const auto reader = raft::SnapshotReader::open(*files_, path_of(base), failure)) {
            return reader->meta().cluster_id;
        }
    }
    return 0;
}

std::optional<BackupFile> BackupDirectory::changes_after(const fsm::Cursor& place) const {
    std::optional<BackupFile> best;
    for (const BackupFile& file : changes_) {
        if (file.after <= place && file.last > (best ? best->last : place)) {
            best = file;
        }
    }
    return best;
}

std::optional<BackupFile> BackupDirectory::last_changes_at(const fsm::Cursor& place) const {
    std::optional<BackupFile> last;
    for (const BackupFile& file : changes_) {
        if (file.last == place && (!last || file.time_ns > last->time_ns)) {
            last = file;
        }
    }
    return last;
}

fsm::Index BackupDirectory::forgotten_index(const BackupRange& range,
                                            const BackupRange& next) const {
    for (const v1::BackupInterruption& each : interruptions_ | std::views::values) {
        if (history::decode_place(each.at()).place == range.end &&
            each.resumed_index() == next.first_index) {
            return each.forgotten_index();
        }
    }
    return 0;
}

std::int64_t BackupDirectory::failed_stop_ns(const BackupRange& range) const {
    for (const v1::BackupInterruption& each : interruptions_ | std::views::values) {
        const fsm::TimedCursor at = history::decode_place(each.at());
        if (each.stopped_ns() != 0 && at.place == range.end && at.time_ns >= range.last_ns) {
            return each.stopped_ns();
        }
    }
    return 0;
}

std::optional<LoadedSnapshot> BackupDirectory::read_base(BackupFile file) {
    const std::string path = path_of(file);
    Expected<LoadedSnapshot> base = read_backup(*files_, path);
    if (base && BackupFile::of(*base) == file) {
        origin_ = BackupOrigin::of(*base);
        store_id_ = base->meta.group;
        return *std::move(base);
    }
    const std::string what = base ? misnamed_backup_file : base.error().text;
    reject(file, what.substr(what.starts_with(path + ": ") ? path.size() + 2 : 0));
    return std::nullopt;
}

std::optional<v1::HistoryPart> BackupDirectory::read_changes(BackupFile file) {
    std::string bytes;
    if (const raft::IoResult<void> read = read_whole_file(*files_, path_of(file), bytes); !read) {
        reject(file, "can't be read: " + read.error().message());
        return std::nullopt;
    }
    raft::ByteReader reader(bytes);
    const auto crc = reader.number<std::uint32_t>();
    const std::string_view message = reader.rest();
    v1::HistoryPart part;
    if (!reader.is_complete() || crc != raft::crc32c(message)) {
        reject(file, "corrupt: the checksum doesn't match");
    } else if (!part.ParseFromArray(message.data(), static_cast<int>(message.size())) ||
               !is_valid_part(part)) {
        reject(file, "corrupt: it has invalid records");
    } else if (BackupFile::of(part) != file) {
        reject(file, misnamed_backup_file);
    } else {
        learn_from(part);
        return part;
    }
    return std::nullopt;
}

bool BackupDirectory::inspect(BackupFile file) {
    if (!inspected_.insert(file).second) {
        return true;
    }
    if (!file.is_base) {
        return read_changes(file).has_value();
    }
    raft::SnapshotFailure failure;
    const auto reader = raft::SnapshotReader::open(*files_, path_of(file), failure);
    if (!reader || reader->meta().configuration.founding_id != file.founding_id) {
        return read_base(file).has_value();  // it finds out what is wrong
    }
    origin_.cluster_id = reader->meta().cluster_id;
    store_id_ = reader->meta().group;
    return true;
}

bool BackupDirectory::is_unavailable(const BackupFile& file) const {
    return is_failed_download(*files_, path_of(file));
}

void BackupDirectory::learn_from(const v1::HistoryPart& part) {
    if (part.has_interruption()) {
        interruptions_[BackupFile::of(part)] = part.interruption();
    }
    std::string_view rest = part.records();
    while (const std::optional<history::Record> record = history::take_record(rest)) {
        if (record->end > last_record_.place) {
            last_record_ = {record->end, record->time_ns};
        }
        if (const std::optional<v1::ClockStep> step = history::clock_step_of(*record)) {
            timeline_.add(*step);
            has_clock_jump_ = has_clock_jump_ || step->before_ns() != 0;
        }
    }
}

void BackupDirectory::reject(BackupFile file, std::string what) {
    damage_[file] = std::move(what);
    if (const Expected<> listed = list(); !listed) {
        damage_[file] += "; " + listed.error().text;
    }
}

bool is_backup_directory(raft::FileSystem& files, const std::string& path) {
    const raft::IoResult<std::vector<std::string>> names = files.list(path);
    return names && std::ranges::any_of(*names, [](const std::string& name) {
               return BackupFile::parse(name).has_value();
           });
}

}  // namespace cairn::server
