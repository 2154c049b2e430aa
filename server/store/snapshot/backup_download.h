// The file that a client downloads as a backup: a snapshot without its recent events. A restore
// discards those, and they can have many overwritten values. The file is computed piece by piece,
// from a snapshot file or from a MemorySnapshot, and so needs no disk space.
//
// With a file, it is for the snapshot thread, and blocks. With a MemorySnapshot, it is for the Raft
// thread, and the pieces should be read in order. An error says why the snapshot can't be read.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "fsm/snapshot/snapshot.h"
#include "raft/disk/snapshot_format.h"
#include "raft/disk/snapshot_reader.h"
#include "server/base/expected.h"
#include "server/store/snapshot/memory_snapshot.h"

namespace cairn::server {

class BackupDownload {
 public:
    explicit BackupDownload(std::unique_ptr<raft::SnapshotReader> reader)
        : reader_(std::move(reader)) {}
    explicit BackupDownload(std::shared_ptr<MemorySnapshot> memory) : memory_(std::move(memory)) {}

    // Takes one step through the snapshot, of about a megabyte at most. Repeat it until
    // is_prepared(), when all bytes have been verified, or until it fails.
    Expected<> prepare();
    bool is_prepared() const { return phase_ == Phase::prepared; }

    // The functions below require is_prepared().
    raft::Index index() const { return header().meta.last_included_index; }
    std::uint64_t bytes() const { return bytes_; }
    std::uint32_t crc() const { return crc_; }
    std::uint64_t piece_count() const { return footer_.chunk_count + 2; }
    Expected<> read_piece(std::uint64_t number, std::string& out);

 private:
    enum class Phase : std::uint8_t { scanning, checking, prepared };

    const raft::SnapshotHeader& header() const {
        return memory_ ? memory_->header() : reader_->header();
    }
    Expected<> read_content(std::uint64_t offset, std::size_t bytes, std::string& out);
    Expected<> scan();
    Expected<> check_next_piece();
    Expected<> read_chunk(std::uint64_t number, std::string& out);

    const std::unique_ptr<raft::SnapshotReader> reader_;  // one of these two is null
    const std::shared_ptr<MemorySnapshot> memory_;
    Phase phase_ = Phase::scanning;
    fsm::SnapshotLoader scanner_ = fsm::SnapshotLoader::scanner();
    std::uint64_t scanned_bytes_ = 0;
    std::uint64_t checked_pieces_ = 0;
    std::uint64_t bytes_ = 0;  // bytes_ and crc_ cover the pieces checked so far
    std::uint32_t crc_ = 0;
    raft::SnapshotFooter footer_;
};

}  // namespace cairn::server
