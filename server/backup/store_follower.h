// Keeps the backup of one store up to date, in steps. It begins a new generation
// (server/backup/backup_layout.h) when the store no longer continues the saved history.
//
// For one thread; blocks. The source must have chosen the store.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "server/backup/backup_layout.h"
#include "server/backup/backup_store.h"
#include "server/backup/dependencies.h"
#include "server/base/duration.h"

namespace cairn::server {

// What the followers of all stores in one directory share.
struct FollowerState : BackupDependencies {
    // Returns a number for a generation or checkpoint. It follows the clock, so that a new
    // directory doesn't reuse the names in an old copy.
    std::uint64_t next_number(std::uint64_t last) const {
        const std::int64_t now_ms = std::max<std::int64_t>(clock.utc_ns() / ns_per_ms, 0);
        return std::max(last + 1, static_cast<std::uint64_t>(now_ms));
    }
    // Keeps the first error.
    void record(const Expected<>& outcome) { result = result ? outcome : result; }
    // Downloads a full backup to that path, and reads it. It records an error of the disk.
    BackupAttempt download(const std::string& path, std::optional<LoadedSnapshot>& backup);

    FileRemover remover;
    Expected<> result = {};               // an error ends the backup
    std::uint64_t checkpoint_number = 0;  // the highest so far
    bool needs_fetch = false;             // --copy-to may have files that the directory lacks
    bool may_resume_earlier = true;       // a store may continue another generation than its mark's
    // Until then, another backup can show that it still uses the remote (cluster_check.h).
    BackupTime first_upload_at = {};
    std::uint64_t written_files = 0;
    bool may_delete = true;
    bool may_renew_base = true;  // cleared by a store that renews, so that others wait for only one
    std::optional<bool> has_stores = {};  // see BackupSource::Changes; none: no response yet
};

class StoreFollower {
 public:
    // `name` is empty in the backup of one store. `mark` is from the last checkpoint.
    StoreFollower(const FollowOptions& options, FollowerState& state, const std::string& name,
                  const StoreMark& mark = {});
    ~StoreFollower();
    StoreFollower(const StoreFollower&) = delete;
    StoreFollower& operator=(const StoreFollower&) = delete;

    // Continues the newest generation of the listed store, if there is one. step() does that too.
    void choose_generation(const ListedPosition& position);
    // The backup has once reached this mark, although its files may be missing now.
    void remember_saved(const StoreMark& mark);
    // See BackupStore::free_space().
    void free_space();
    // Saves a full backup if that is needed, and the next changes.
    BackupAttempt step(const ListedPosition& position);
    // Writes a file that shows how long the store has been idle.
    void flush();
    // Only the backup of one store calls this. That of all stores records it in a checkpoint.
    void record_failed_stop(std::int64_t utc_ns);
    // Merges the newest files, because each one is a step of the next upload.
    void prepare_upload();
    // Prints one line when an outage begins, and one when it ends.
    void report(const BackupAttempt& attempt);

    // Sets the position with which completeness() compares the files.
    void set_listed(const ListedPosition& position) { listed_ = position; }
    const ListedPosition& listed() const { return listed_; }
    Completeness completeness() const;
    // Whether there are files of the listed store. Otherwise its step begins with a full backup.
    bool has_files_of(const ListedPosition& position) const;
    bool is_behind() const { return is_behind_; }
    std::uint64_t generation() const { return generation_; }
    std::string generation_folder() const { return generation_path(path_, generation_); }
    // The founding id of the current generation; 0: there is none.
    std::uint64_t saved_founding_id() const {
        return store_ ? store_->directory().founding_id() : 0;
    }
    StoreMark mark() const;
    // The first time of the current generation; 0: it has none.
    std::int64_t oldest_ns() const {
        return saved_ ? store_->directory().bases().front().time_ns : 0;
    }
    void add_saved_time(SavedTimes& times) const;
    // How much time the current generation covers after this time of day.
    std::int64_t covered_ns(std::int64_t since_ns) const;

 private:
    using Kind = BackupAttempt::Kind;

    template <class Ask>
    BackupAttempt ask_each_node(const Ask& ask);
    BackupAttempt advance();
    BackupAttempt fetch_changes();
    bool continues_backup(const v1::HistoryPart& part) const;
    void take_changes(v1::HistoryPart part);
    BackupAttempt fetch_base();
    BackupAttempt check_cluster(std::uint64_t founding_id) const;
    BackupAttempt start_range(bool has_diverged);
    void begin_generation();
    bool is_base_stale() const;
    void renew_base();
    void save_base();
    void save_changes(v1::HistoryPart part);
    void save_interruption(v1::BackupInterruption interruption);
    void open_generation(std::uint64_t number);
    bool has_current_store() const;
    void resume_at_files();
    void set_idle_until(std::int64_t utc_ns);
    void tidy();
    void follow_files();
    bool has_lost_files() const;
    std::string download_path() const { return path_ + "/download.tmp"; }

    const FollowOptions& options_;
    BackupSource& source_;
    FollowerState& state_;
    const std::string path_;
    const std::string subject_;  // for messages
    std::uint64_t generation_ = 0;
    std::uint64_t founding_id_ = 0;          // from the last ListedPosition
    std::unique_ptr<BackupStore> store_;     // null until there is a generation
    std::optional<fsm::TimedCursor> saved_;  // where the files end; none: a base is needed
    fsm::TimedCursor seen_;                  // there is no record between `saved_` and this
    std::string position_;                   // the last ListedPosition::text that is fully saved
    std::optional<std::int64_t> saved_steady_ns_;  // for SavedTimes
    ListedPosition listed_;
    bool is_behind_ = false;   // the last part wasn't the newest
    bool is_failing_ = false;  // an outage has been reported
    std::optional<BackupTime> gone_since_;
    BackupTime next_base_at_;
    BackupTime next_tidy_at_;
    std::optional<BackupFile> unsaved_base_;  // its file is at download_path()
    fsm::Index forgotten_index_ = 0;          // of the last base that was downloaded
    StoreMark furthest_;                      // see remember_saved()
};

}  // namespace cairn::server
