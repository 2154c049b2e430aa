// The snapshot files of one group: writes them, receives them from the leader and finds them.
//
// Used by one thread at a time: the one that opens the store, then the snapshot thread.
//
// A snapshot is written to a temporary file, synced and renamed, and the directory is synced. Only
// then does it exist. The store keeps the newest one and its predecessor. When the disk is full it
// deletes the predecessor too, to make room for the next one. No error is a reason to end the
// process: nothing relies on a snapshot before commit(), and what it left is deleted, at the latest
// by the next open().
//
// Error codes: bad_message, the bytes are damaged; file_exists, there is a newer snapshot;
// invalid_argument, no such snapshot, offset or piece can exist; operation_not_permitted, nothing
// is being written. All others come from the operating system.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "raft/core/types.h"
#include "raft/disk/file_system.h"
#include "raft/disk/snapshot_format.h"
#include "raft/disk/snapshot_reader.h"

namespace cairn::raft {

struct SnapshotOptions {
    std::uint64_t cluster_id = 0;  // a snapshot of another cluster or group is refused
    GroupId group = 0;
    std::uint64_t salt = 0;                  // a random number that clients can't guess
    std::uint32_t chunk_bytes = 256U << 10;  // at most snapshot_chunk_bytes_max
    // Sync after this many bytes, so that a large snapshot doesn't reach the disk in one burst and
    // delay the write-ahead log.
    std::uint64_t sync_interval_bytes = 512U << 10;
    bool sync = true;  // false: --unsafe-no-fsync
};

class SnapshotStore;

// Writes one snapshot at a time.
class SnapshotWriter {
 public:
    explicit SnapshotWriter(SnapshotStore& store) : store_(store) {}
    ~SnapshotWriter() { abandon(); }
    SnapshotWriter(const SnapshotWriter&) = delete;
    SnapshotWriter& operator=(const SnapshotWriter&) = delete;

    // Begins a snapshot and abandons an unfinished one. After an error of this or any function
    // below, nothing is being written and no file is left.
    IoResult<void> create(const SnapshotMeta& meta);
    IoResult<void> append(std::string_view bytes);
    // Makes it the group's newest snapshot, durably, and deletes those that are no longer needed.
    // `expected`: reads the file back first and verifies that it has this content.
    IoResult<void> commit(const std::optional<SnapshotContent>& expected = std::nullopt);
    void abandon();
    // Releases the descriptor. The next write opens the file again.
    void close() { file_.reset(); }

    bool is_writing() const { return !temporary_name_.empty(); }
    // What was appended.
    const SnapshotContent& content() const { return footer_.content; }

 private:
    IoResult<void> abandon_if_failed(IoResult<void> result);
    IoResult<void> begin(const SnapshotMeta& meta);
    IoResult<void> write_content(std::string_view bytes);
    IoResult<void> write_chunk(std::string_view bytes);
    IoResult<void> write(std::string_view first, std::string_view second);
    IoResult<void> finish(const std::optional<SnapshotContent>& expected);
    IoResult<void> read_back(const SnapshotContent& expected);

    SnapshotStore& store_;
    std::unique_ptr<File> file_;  // null while it is closed
    std::string temporary_name_;  // empty: nothing is being written
    SnapshotHeader header_;
    SnapshotFooter footer_;
    std::uint32_t seed_ = 0;
    std::uint64_t offset_ = 0;  // where the file ends
    std::uint64_t unsynced_bytes_ = 0;
    std::string buffer_;  // less than a chunk
};

// Takes a snapshot that arrives in pieces, in order. A restart forgets them. The sender may stop at
// any time, so the file isn't open between pieces.
class SnapshotReceiver {
 public:
    explicit SnapshotReceiver(SnapshotStore& store) : writer_(store) {}

    // Call before every piece. Continues if exactly this snapshot is being received, else starts
    // anew. Returns the next offset.
    IoResult<std::uint64_t> begin(const SnapshotMeta& meta, const SnapshotContent& content);
    // Takes the piece if it begins at the next offset, and ignores duplicates and gaps. Returns the
    // next offset. After an error nothing is being received.
    IoResult<std::uint64_t> accept(std::uint64_t offset, std::string_view bytes);
    // Verifies and commits it. Fails, without effect, if something is still missing. After any
    // other error nothing is being received.
    IoResult<void> finish();
    void abandon() { writer_.abandon(); }

    bool is_receiving() const { return writer_.is_writing(); }
    std::uint64_t received_bytes() const { return is_receiving() ? writer_.content().bytes : 0; }
    Index last_included_index() const { return meta_.last_included_index; }
    bool is_complete() const {
        return is_receiving() && writer_.content().bytes == announced_.bytes;
    }

 private:
    SnapshotWriter writer_;
    SnapshotMeta meta_;
    SnapshotContent announced_;
};

struct SnapshotFile {
    SnapshotMeta meta;
    SnapshotContent content;
};

struct DamagedSnapshot {
    SnapshotId id;
    std::string detail;  // one line: which file, what
};

class SnapshotStore {
 public:
    // Opens `directory`, which is created if missing, and deletes unfinished and old snapshots.
    // Checks header, footer and size of the others. On failure returns null and fills `failure`.
    static std::unique_ptr<SnapshotStore> open(FileSystem& files, const std::string& directory,
                                               const SnapshotOptions& options,
                                               SnapshotFailure& failure);
    SnapshotStore(const SnapshotStore&) = delete;
    SnapshotStore& operator=(const SnapshotStore&) = delete;

    // The newest valid one, or null. Valid until anything is written, committed or marked.
    const SnapshotFile* latest() const { return valid_.empty() ? nullptr : &valid_.back(); }
    // Any thread may call these two. They return the size of the content of latest(), and that of
    // its predecessor and the unfinished ones.
    std::uint64_t latest_bytes() const { return latest_bytes_; }
    std::uint64_t other_bytes() const { return other_bytes_; }
    // A reader of latest(). Null, and `failure` filled, when there is none or it can't be read.
    std::unique_ptr<SnapshotReader> open_latest(SnapshotFailure& failure) const;

    // Damaged ones, oldest first. They stay until a snapshot at least as new is committed.
    const std::vector<DamagedSnapshot>& damaged() const { return damaged_; }
    // Whether a newer snapshot than latest() is damaged; the log may then begin after latest().
    bool is_newest_damaged() const;
    // The content of this snapshot turned out to be damaged; latest() is then its predecessor.
    void mark_damaged(const SnapshotId& id, const std::string& detail);

    // Reads about `bytes_max` of latest() from the disk; the next call continues there. Returns one
    // line if the file is missing or corrupt, else an empty string. With 0 bytes it only looks
    // for the file.
    std::string check_latest(std::uint64_t bytes_max);
    // Deletes all snapshots but latest(), for example after it has replaced a damaged one.
    void delete_older() { keep_newest(1); }
    // The same durably, and also for a partly received snapshot that latest() has overtaken.
    // Returns whether it succeeded; otherwise the log says why.
    bool purge_older();
    // Deletes the damaged ones durably, also those that are newer than latest().
    IoResult<void> delete_damaged();

    // For this node's own snapshots, and for the leader's. Both can be in use at once; the newer
    // snapshot wins.
    SnapshotWriter& writer() { return writer_; }
    SnapshotReceiver& receiver() { return receiver_; }

 private:
    friend class SnapshotWriter;

    SnapshotStore(FileSystem& files, std::string path, const SnapshotOptions& options)
        : files_(files), path_(std::move(path)), options_(options) {}

    std::string path_of(const std::string& name) const { return path_ + "/" + name; }
    bool load(SnapshotFailure& failure);
    bool inspect(const SnapshotId& id, SnapshotFailure& failure);
    IoResult<void> check_committable(const SnapshotMeta& meta) const;
    IoResult<void> publish(std::string& temporary_name, SnapshotFile file);
    void keep_newest(std::size_t count);
    bool remove_or_warn(const SnapshotId& id);
    void note_sizes();

    FileSystem& files_;
    const std::string path_;
    const SnapshotOptions options_;
    std::uint64_t file_number_ = 0;         // counts the files made, for names and salts
    std::uint64_t checked_bytes_ = 0;       // of the content of latest()
    std::vector<SnapshotFile> valid_;       // oldest first
    std::vector<DamagedSnapshot> damaged_;  // oldest first
    std::vector<std::string> left_over_;    // temporary files that open() had no room to delete
    std::atomic<std::uint64_t> latest_bytes_{0};
    std::atomic<std::uint64_t> other_bytes_{0};
    SnapshotWriter writer_{*this};
    SnapshotReceiver receiver_{*this};
};

}  // namespace cairn::raft
