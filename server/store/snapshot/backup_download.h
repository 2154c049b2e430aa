// The file that a client downloads as a backup: a snapshot file as it is, or in the format of an
// earlier cluster version (fsm/snapshot/snapshot_downgrade.h). A downgraded file is computed piece
// by piece, so it needs no disk space.
//
// With a file, it is for the snapshot thread, and blocks. With a MemorySnapshot, it is for the Raft
// thread, and the pieces should be read in order. An error says why the snapshot can't be read.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "fsm/snapshot/snapshot_downgrade.h"
#include "raft/disk/snapshot_reader.h"
#include "server/base/expected.h"
#include "server/store/queries.h"
#include "server/store/snapshot/memory_snapshot.h"

namespace cairn::server {

class BackupDownload {
 public:
    // The query's `version_max` is at least fsm::stores_version.
    BackupDownload(std::unique_ptr<raft::SnapshotReader> reader, const CreateBackup& query)
        : reader_(std::move(reader)), query_(query) {}
    BackupDownload(std::shared_ptr<MemorySnapshot> memory, const CreateBackup& query)
        : memory_(std::move(memory)), query_(query) {}

    // Takes one step through the snapshot, of about a megabyte at most. Repeat it until
    // is_prepared(), when all bytes have been verified, or until it fails.
    Expected<> prepare();
    bool is_prepared() const { return phase_ == Phase::prepared; }

    // The functions below require is_prepared().
    raft::Index index() const { return header_.meta.last_included_index; }
    std::uint64_t bytes() const { return bytes_; }
    std::uint32_t crc() const { return crc_; }
    std::uint64_t piece_count() const;
    Expected<> read_piece(std::uint64_t number, std::string& out);

 private:
    enum class Phase : std::uint8_t { choosing_format, downgrading, measuring, checking, prepared };

    // Whether the pieces are computed, and not those of the file.
    bool is_computed() const { return downgrade_ || memory_; }
    Expected<> read_content(std::uint64_t offset, std::size_t bytes, std::string& out);
    Expected<> choose_format();
    Expected<> measure();
    void begin_checking();
    Expected<> downgrade();
    Expected<> check_next_piece();
    Expected<> read_body(std::uint64_t offset, std::uint64_t bytes, std::string& out);
    Expected<> read_computed_chunk(std::uint64_t number, std::string& out);

    const std::unique_ptr<raft::SnapshotReader> reader_;  // one of these two is null
    const std::shared_ptr<MemorySnapshot> memory_;
    const CreateBackup query_;
    Phase phase_ = Phase::choosing_format;
    std::uint64_t checked_pieces_ = 0;
    std::uint64_t bytes_ = 0;  // bytes_ and crc_ cover the pieces checked so far
    std::uint32_t crc_ = 0;
    std::unique_ptr<fsm::SnapshotDowngrade> downgrade_;  // null: the format stays as it is
    fsm::SnapshotDowngrade::Result parts_;               // the content of a computed file
    raft::SnapshotHeader header_;
    raft::SnapshotFooter footer_;
};

}  // namespace cairn::server
