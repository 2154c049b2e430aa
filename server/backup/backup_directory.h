// One generation of a continuous backup (backup_layout.h). Its files never change, and their names
// say what they have:
//
//   CLUSTER-INDEX-TIME.backup          a base: an ordinary backup
//   CLUSTER-AFTER-LAST-TIME.changes    a CRC32C, and a HistoryPart with the records in between.
//                                      Without records, it only shows that time has passed,
//                                      or why the next changes are missing (BackupInterruption)
//
// CLUSTER is the founding id, and TIME is in nanoseconds of UTC. Files may overlap. For one thread;
// blocks. `cairn backup --follow` may add and delete files meanwhile.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cairn/server/v1/history.pb.h"
#include "fsm/history/history.h"
#include "server/backup/full_backup.h"
#include "server/history/timeline.h"

namespace cairn::server {

struct BackupOrigin {
    std::uint64_t cluster_id = 0;
    std::string store;  // empty for a non-default store before cluster version 18

    static BackupOrigin of(const LoadedSnapshot& backup);
    // "the store red of cluster 00c0ffee00c0ffee"
    std::string text() const;
};

struct BackupFile {
    bool is_base = false;
    std::uint64_t founding_id = 0;
    fsm::Cursor after;  // equals `last` in a base
    fsm::Cursor last;
    std::int64_t time_ns = 0;  // at `last`

    static BackupFile of(const LoadedSnapshot& base);
    static BackupFile of(const v1::HistoryPart& changes);
    // Returns nullopt unless name() could have produced the name.
    static std::optional<BackupFile> parse(const std::string& name);
    std::string name() const;

    friend auto operator<=>(const BackupFile&, const BackupFile&) = default;
};

// Whether the changes of `file` include those of `other`.
bool supersedes(const BackupFile& file, const BackupFile& other);
// Returns the files that no other supersedes. Both lists are sorted.
std::vector<BackupFile> outermost_files(const std::vector<BackupFile>& files);

// Moments that can all be restored.
struct BackupRange {
    fsm::Index first_index = 0;
    std::int64_t first_ns = 0;
    fsm::Cursor end;  // can be inside an entry
    std::int64_t last_ns = 0;

    fsm::Index last_index() const {
        return end.position == fsm::Cursor::whole_entry ? end.index : end.index - 1;
    }
};

// Whether all records of the part are intact, in order and between its two cursors.
bool is_valid_part(const v1::HistoryPart& part);
// Returns the content of the part's .changes file.
std::string encode_changes(const v1::HistoryPart& part);

class BackupDirectory {
 public:
    // It is empty until list().
    BackupDirectory(raft::FileSystem& files, std::string path)
        : files_(&files), path_(std::move(path)) {}

    // Reads the names again. Fails also if the files are of several clusters.
    Expected<> list();

    const std::string& path() const { return path_; }
    std::string path_of(const BackupFile& file) const { return path_ + "/" + file.name(); }
    // 0: there are no files.
    std::uint64_t founding_id() const { return founding_id_; }
    // The latest cursor in any file name, including those of damaged files.
    const fsm::Cursor& newest() const { return newest_; }

    // These are sorted, oldest first, and leave out the files that are known to be damaged.
    const std::vector<BackupFile>& bases() const { return bases_; }
    const std::vector<BackupFile>& changes() const { return changes_; }
    // Returns bases() followed by changes().
    std::vector<BackupFile> all_files() const;

    std::vector<BackupRange> ranges() const;
    bool has_index(fsm::Index index) const;
    // Among the files that have the record after `place`, returns the one that ends last.
    std::optional<BackupFile> changes_after(const fsm::Cursor& place) const;

    // Among the files that end at `place`, returns the one with the latest time.
    std::optional<BackupFile> last_changes_at(const fsm::Cursor& place) const;

    // The next two functions use only files that were read or added, so read last_changes_at()
    // first. If the backup has skipped from `range` to `next` because of `cairn forget`, it returns
    // the last entry that was erased. Otherwise it returns 0.
    fsm::Index forgotten_index(const BackupRange& range, const BackupRange& next) const;
    // If the range ends with a stop that has failed, it returns the stop's time (UTC), else 0.
    std::int64_t failed_stop_ns(const BackupRange& range) const;

    // These check the whole file. If they return none, they have called reject().
    std::optional<LoadedSnapshot> read_base(BackupFile file);
    std::optional<v1::HistoryPart> read_changes(BackupFile file);
    // Reads only the header of a base. Returns 0 if there is no such header.
    std::uint64_t read_cluster_id() const;
    // Reads the header of a base, or the clock steps of changes, unless it has done so before.
    // If it returns false, it has called reject().
    bool inspect(BackupFile file);
    bool is_inspected(const BackupFile& file) const { return inspected_.contains(file); }
    // Whether the file is in a remote that has failed to send it, so its content may be intact.
    bool is_unavailable(const BackupFile& file) const;

    // Has the clock steps of the changes that were read or added.
    const history::Timeline& timeline() const { return timeline_; }
    // Whether any of those steps has changed a clock that was already set.
    bool has_clock_jump() const { return has_clock_jump_; }
    // Takes the clock steps, the last record and the interruption of a part.
    void learn_from(const v1::HistoryPart& part);
    // The newest record of those changes.
    const fsm::TimedCursor& last_record() const { return last_record_; }
    // These are from the last base that was read or inspected. The store's name needs read_base().
    const BackupOrigin& origin() const { return origin_; }
    fsm::StoreId store_id() const { return store_id_; }

    // Lists the directory again, and counts the file as damaged if it is still there.
    void reject(BackupFile file, std::string what);
    // Adds a file that was just written, without a new listing. It may replace a damaged one.
    void accept(const BackupFile& file);
    // Extends the range that ends at the cursor of `idle`: the store was unchanged until its time.
    void extend(const fsm::TimedCursor& idle);
    void forget_extensions() { idle_until_ns_.clear(); }
    // The damaged files, each with a text that says what is wrong with it.
    const std::map<BackupFile, std::string>& damage() const { return damage_; }

 private:
    raft::FileSystem* files_;
    std::string path_;
    std::uint64_t founding_id_ = 0;
    fsm::Cursor newest_;
    std::vector<BackupFile> bases_;
    std::vector<BackupFile> changes_;
    std::map<BackupFile, std::string> damage_;
    history::Timeline timeline_;
    bool has_clock_jump_ = false;
    fsm::TimedCursor last_record_;
    std::map<fsm::Cursor, std::int64_t> idle_until_ns_;
    BackupOrigin origin_;
    fsm::StoreId store_id_ = 0;
    std::set<BackupFile> inspected_;
    std::map<BackupFile, v1::BackupInterruption> interruptions_;
};

inline constexpr std::uint64_t whole_file_bytes_max = INT32_MAX;  // the limit of protobuf

// Fails for a file above that limit.
raft::IoResult<void> read_whole_file(raft::FileSystem& files, const std::string& path,
                                     std::string& bytes);

// Whether `path` is a directory with .backup or .changes files.
bool is_backup_directory(raft::FileSystem& files, const std::string& path);

}  // namespace cairn::server
