// Backups that clients download. A backup is a snapshot file that is taken on request and sent
// unchanged.
//
// Owned by the replica, on the Raft thread; the snapshot thread reads the file. The whole file is
// verified before the download starts. Then the client fetches one piece at a time, so only one
// piece per backup is in memory. Newer snapshots don't disturb a download. The file is closed when
// nobody holds the Download any more.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/store/backend.h"
#include "server/store/snapshot/snapshot_service.h"

namespace cairn::server {

struct BackupLimits {
    std::size_t backups_max = 2;
    std::size_t pieces_per_check = 16;  // verified by one job
    std::int64_t piece_ns = 60'000'000'000;
};

class BackupService {
 public:
    BackupService(SnapshotService& snapshots, SnapshotRunner& runner, const BackupLimits& limits,
                  std::uint64_t cluster_id, std::function<void()> request_turn);

    // Creates a backup that includes everything up to `needed_index`, which must be applied. The
    // timeout of the request limits how long there is no progress: a large state takes longer.
    void open(AskedPointer<CreateBackup> asked, raft::Index needed_index);
    void read(AskedPointer<ReadPiece> asked, std::int64_t now_ns);
    void turn(std::int64_t now_ns);
    // Answers everything that waits.
    void stop();
    // A backup is complete up to now. The last such time is steady.
    void note_backed_up() { backed_up_ns_ = now_ns_; }
    std::optional<std::int64_t> age_ns() const {
        return backed_up_ns_ ? std::optional(now_ns_ - *backed_up_ns_) : std::nullopt;
    }

    std::size_t size() const { return backups_.size(); }

 private:
    enum class Stage : std::uint8_t {
        snapshot,  // being taken
        checking,
        ready,  // pieces can be read
        over,   // to be closed and removed
    };
    struct Backup {
        Stage stage = Stage::snapshot;
        raft::Index needed_index = 0;
        std::uint64_t checked_pieces = 0;
        std::weak_ptr<const Download> download;

        // Waiting for an answer; null: none.
        AskedPointer<CreateBackup> creating;  // until the stage is `ready`
        AskedPointer<ReadPiece> reading;      // from then on
        std::int64_t deadline_ns = 0;
        std::uint64_t progress = 0;  // when the deadline was set

        bool has_restarted = false;  // after a damaged snapshot

        // While a job is running, the rest belongs to it.
        bool busy = false;
        std::unique_ptr<raft::SnapshotReader> reader;
        std::uint32_t crc = 0;
        std::string piece;
        std::string error;
    };
    using Shared = std::shared_ptr<Backup>;

    // Begins the next step unless one is running. Every turn tries again.
    void advance(const Shared& backup);
    void take_snapshot(const Shared& backup);
    void check_pieces(const Shared& backup);
    void read_piece(const Shared& backup);
    void hand_out(Backup& backup);
    // `work` returns an error, or an empty string and `done` follows.
    void run(const Shared& backup, std::function<std::string(raft::SnapshotStore&)> work,
             std::function<void()> done);
    void on_unreadable(Backup& backup);
    void fail(Backup& backup, Failure failure, const std::string& error = {});
    void watch_deadline(Backup& backup);
    bool close(const Shared& backup);

    SnapshotService& snapshots_;
    SnapshotRunner& runner_;
    const BackupLimits limits_;
    const std::uint64_t cluster_id_;
    std::function<void()> request_turn_;
    std::optional<std::int64_t> backed_up_ns_;
    std::int64_t now_ns_ = 0;
    std::vector<Shared> backups_;
};

}  // namespace cairn::server
