// Backups that clients download. A backup is a snapshot file that is taken on request and sent
// in a format that the client can read. If the node can't write that file, the backup comes from
// its memory (memory_snapshot.h).
//
// Owned by the replica, on the Raft thread; the snapshot thread reads the file. The whole file is
// verified before the download starts. Then the client fetches one piece at a time, so only one
// piece per backup is in memory. Newer snapshots don't disturb a download. The file is closed when
// nobody holds the Download any more.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <string>

#include "server/store/backend.h"
#include "server/store/procedure.h"
#include "server/store/snapshot/backup_download.h"
#include "server/store/snapshot/snapshot_service.h"

namespace cairn::server {

class BackupService {
 public:
    BackupService(SnapshotService& snapshots, const SnapshotDependencies& dependencies,
                  std::uint64_t cluster_id, const NodePermits& permits = {});

    // Creates a backup that includes everything that is applied by now. The timeout of the request
    // limits how long there is no progress: a large state takes longer.
    void open(AskedPointer<CreateBackup> asked);
    void read(AskedPointer<ReadPiece> asked, std::int64_t now_ns);
    // Only the first step of a backup.
    void take_snapshot(const AskedPointer<TakeSnapshot>& asked);
    // Ends the requests that have timed out. Call it after the procedures have had their turn.
    void turn();
    std::int64_t next_turn_ns() const;

    std::size_t size() const { return backups_.size(); }

 private:
    // While a job is running, this belongs to it.
    struct File {
        void check(raft::SnapshotStore& store);

        std::unique_ptr<BackupDownload> reader;  // null before the first check, and after an error
        std::string piece;
        std::string error;
    };
    struct Backup {
        // The requests that wait for a response; null: none.
        AskedPointer<CreateBackup> creating;
        AskedPointer<ReadPiece> reading = {};
        std::int64_t deadline_ns = 0;
        std::uint64_t progress = 0;  // when the deadline was set
        std::uint64_t checked_pieces = 0;
        std::weak_ptr<const Download> download = {};
        std::shared_ptr<File> file = std::make_shared<File>();
        std::shared_ptr<MemorySnapshot> memory = {};  // null: it is read from a file
    };
    struct Taken {
        raft::Index index = 0;
        std::string error;
    };

    Procedure<> run(std::list<Backup>::iterator backup);
    Procedure<> run(AskedPointer<TakeSnapshot> asked);
    Procedure<std::optional<Taken>> next_snapshot(std::int64_t deadline_ns = INT64_MAX);
    Procedure<bool> check(Backup& backup);
    Procedure<> send_from_memory(Backup& backup);
    // Waits for a turn in which the snapshot in memory can be read.
    Procedure<> await_memory(const Backup& backup);
    Procedure<> send(Backup& backup);
    void hand_out(Backup& backup) const;
    void watch_deadline(Backup& backup);
    static void fail(Backup& backup, Failure failure, const std::string& error = {});

    SnapshotService& snapshots_;
    const SnapshotDependencies& context_;
    const std::uint64_t cluster_id_;
    Semaphore permits_;
    std::list<Backup> backups_;
};

}  // namespace cairn::server
