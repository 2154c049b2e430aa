// Reads one snapshot file and verifies what it reads.
//
// Used by one thread at a time, normally the snapshot thread. Destroy it there too, because closing
// a deleted file may take long.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "raft/disk/file_system.h"
#include "raft/disk/snapshot_format.h"

namespace cairn::raft {

enum class SnapshotError {
    io,       // the operating system reported an error
    damaged,  // not the bytes that were written
    foreign,  // of another cluster or group, or of an unknown version
};

struct SnapshotFailure {
    SnapshotError error = SnapshotError::io;
    std::string detail;                                  // one line: which file, what
    std::optional<std::uint64_t> offset = std::nullopt;  // when the damage is at a certain place
};

// Keeps its file open, so it still works after the store has deleted or replaced the file.
class SnapshotReader {
 public:
    // Checks header, footer and size. On failure returns null and fills `failure`.
    static std::unique_ptr<SnapshotReader> open(FileSystem& files, const std::string& path,
                                                SnapshotFailure& failure);

    const SnapshotHeader& header() const { return header_; }
    const SnapshotMeta& meta() const { return header_.meta; }
    const SnapshotContent& content() const { return footer_.content; }
    std::uint64_t content_bytes() const { return footer_.content.bytes; }

    // Reads `size` bytes of the content at `offset` into `out`, fewer only at its end. After an
    // error `out` is empty.
    IoResult<void> read(std::uint64_t offset, std::size_t size, std::string& out);
    // The next reads come from the disk, not from the page cache.
    void drop_cache() { file_->drop_cache(); }
    // Reads and verifies everything.
    IoResult<void> verify();

    // The file itself, for copying it: header, chunks and footer are a piece each. After an error
    // `out` is empty.
    std::uint64_t file_bytes() const;
    std::uint64_t piece_count() const { return footer_.chunk_count + 2; }
    IoResult<void> read_piece(std::uint64_t number, std::string& out);
    // One line that describes the damage after the error bad_message, and its offset if known.
    const std::string& damage() const { return damage_; }
    std::optional<std::uint64_t> damage_offset() const { return damage_offset_; }

 private:
    SnapshotReader(std::string path, std::unique_ptr<File> file);
    bool load(SnapshotFailure& failure);
    IoResult<void> load_chunk(std::uint64_t number);
    std::string_view chunk() const;

    const std::string path_;
    const std::unique_ptr<File> file_;
    SnapshotHeader header_;
    std::uint64_t header_bytes_ = 0;
    SnapshotFooter footer_;
    std::uint32_t seed_ = 0;
    std::string damage_;
    std::optional<std::uint64_t> damage_offset_;
    std::optional<std::uint64_t> loaded_;  // number of the chunk in buffer_, verified
    std::string buffer_;                   // with its header
};

}  // namespace cairn::raft
