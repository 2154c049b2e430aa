// Everything that a continuous backup uses outside of its own memory. server/client/backup has the
// real implementations, and tests/sim/backup the simulated ones.
//
// Calls block. The disk, the clock and BackupLog::write() are also used by the job of the
// CopyRunner.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>

#include "server/backup/backup_layout.h"
#include "server/backup/remote.h"
#include "server/base/clock.h"

namespace cairn::server {

// Shows "`action` 3 of 20" for as long as its result exists.
using ShowProgress = std::shared_ptr<void> (*)(const char* action, std::size_t number,
                                               std::size_t count);

struct FollowOptions {
    std::string directory;
    std::optional<std::int64_t> keep_ns;  // none: nothing is deleted
    bool follows = false;                 // otherwise it ends once the directory is up to date
    bool all_stores = false;
    // A founding id that may take over the backup of other clusters; 0: none.
    std::uint64_t accepted_cluster = 0;
    std::string copy_to;  // a path of rclone; empty: none
    std::string after;    // a shell command that copies the directory; empty: none
    std::int64_t after_interval_ns = 60'000'000'000;  // applies to `copy_to` and `after`
    std::string stamp_file;                           // see BackupLog::stamp(); empty: none
};

// Maps a store's founding id to the steady time before which all its writes are in the backup.
using SavedTimes = std::map<std::uint64_t, std::int64_t>;

// The result of a request to one node, or to all of them.
struct BackupAttempt {
    enum class Kind : std::uint8_t {
        done,
        unavailable,  // it may work later
        gone,         // the history no longer has the cursor
        diverged,     // the store has another history than the backup
        refused,      // an operator has to remove the cause
    };
    Kind kind = Kind::done;
    std::string reason;
};

// A store's entry in the list of stores.
struct ListedPosition {
    std::string text;  // empty: there is no list
    std::int64_t utc_ns = 0;
    std::int64_t steady_ns = 0;  // before the list was requested
    // These two are parsed from `text`; 0: unknown.
    std::uint64_t founding_id = 0;
    fsm::Index index = 0;
};

using ListedPositions = std::map<std::string, ListedPosition>;

struct Copied {
    bool needs_fetch = false;  // the copy has files that the directory lacks
};
// With Error::Kind::damaged, the directory needs a fetch. With `refused`, the backup ends.
using CopyResult = Expected<Copied>;

// Adds what a backup needs to a file system, so that other programs can copy it meanwhile.
class BackupDisk {
 public:
    struct Status {
        std::uint64_t bytes = 0;
        std::int64_t age_ns = 0;  // time since the last modification
        std::uint64_t inode = 0;
    };

    virtual ~BackupDisk() = default;
    virtual raft::FileSystem& files() = 0;
    // Returns nullopt if the file or folder is missing or out of reach.
    virtual std::optional<Status> status(const std::string& path) = 0;
    // Writes the file atomically and durably.
    virtual Expected<> publish(const std::string& path, std::string_view bytes) = 0;
    // Moves a file that another program has written, and makes it private.
    virtual Expected<> adopt(const std::string& from, const std::string& to) = 0;
    // The file may be missing.
    virtual Expected<> remove(const std::string& path) = 0;
    virtual void remove_if_empty(const std::string& folder) = 0;

    Expected<> create_folder(const std::string& path) {
        return with_path(path, files().create_directories(path));
    }
    // Whether the file has been there for over an hour. Every copy that is still running has then
    // seen it, so the files that it supersedes can go.
    bool is_seen_by_all_copies(const std::string& path) {
        return status(path).value_or(Status()).age_ns > copy_time_max_ns;
    }
};

// The cluster. Requests go to its current node, unless they say otherwise.
class BackupSource {
 public:
    struct Changes {
        BackupAttempt attempt;
        std::string part = {};  // a serialized HistoryPart, not yet checked
        bool is_history_off = false;
        // The cluster has several stores, and the user has chosen none.
        bool has_other_stores = false;
    };

    virtual ~BackupSource() = default;
    virtual std::size_t node_count() const = 0;
    virtual std::string node_name() const = 0;
    virtual void next_node() = 0;
    // An empty name is the default store.
    virtual void choose_store(const std::string& name) = 0;
    // How long to wait for a node that is down.
    virtual std::chrono::milliseconds timeout() const = 0;

    // Tries all nodes. After a success, the names are valid, and include the default store.
    virtual BackupAttempt list_stores(ListedPositions& positions) = 0;
    virtual Changes read_changes(const fsm::Cursor& after) = 0;
    // Replaces the file with a full backup, and syncs it. An error is the disk's.
    virtual Expected<BackupAttempt> download(const std::string& path) = 0;
    // Leaves `catalog` empty if this release can't decode it.
    virtual BackupAttempt read_catalog(std::optional<fsm::Catalog>& catalog) = 0;
    // Reports what is saved. It tries all nodes, and returns a warning if that fails.
    virtual std::optional<std::string> confirm(const SavedTimes& saved) = 0;

    // The operator's request to stop, which also ends requests and pauses.
    virtual std::stop_token stop() const = 0;
    virtual void pause(std::chrono::nanoseconds time) = 0;
    // Withdraws the request to stop, and shortens the timeout. After `time_max`, it requests a stop
    // itself, because a download can outlast any timeout.
    virtual void allow_last_requests(std::chrono::milliseconds timeout,
                                     std::optional<std::chrono::nanoseconds> time_max) = 0;
};

// Runs one job at a time, concurrently with the backup.
class CopyRunner {
 public:
    using Job = std::function<CopyResult(const std::stop_token&)>;

    virtual ~CopyRunner() = default;
    virtual void start(Job job) = 0;
    // Returns the result of the started job once it has ended. It doesn't wait.
    virtual std::optional<CopyResult> poll() = 0;
    // Waits until the job has ended. It aborts the job after `time`, or on a stop request.
    virtual void finish(std::chrono::nanoseconds time, const std::stop_token& stop) = 0;
};

class BackupLog {
 public:
    virtual ~BackupLog() = default;
    virtual void write(const std::string& line) = 0;
    virtual void report_base(const std::string& path, fsm::Index index) = 0;
    // Records for health checks that all stores are saved. Returns a warning if that fails.
    virtual std::optional<std::string> stamp(const SavedTimes& saved) = 0;
};

using BackupTime = std::chrono::steady_clock::time_point;

struct BackupDependencies {
    raft::FileSystem& files() const { return disk.files(); }
    BackupTime now() const { return BackupTime(std::chrono::nanoseconds(clock.steady_ns())); }

    BackupDisk& disk;
    Clock& clock;
    BackupSource& source;
    CopyRunner& runner;
    BackupLog& log;
    Remote& remote;                 // used only with --copy-to
    CopyRunner::Job after_command;  // used only with --after
    ShowProgress show_progress;
    // Tells readers that a checkpoint will follow for the files that have none yet.
    std::function<void()> announce_round = [] {};
};

}  // namespace cairn::server
