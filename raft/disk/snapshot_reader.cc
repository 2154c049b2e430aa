#include "raft/disk/snapshot_reader.h"

#include <algorithm>
#include <utility>

#include "raft/base/crc32c.h"
#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"

namespace cairn::raft {
namespace {

namespace errc = boost::system::errc;

// How many chunks that much content has.
std::uint64_t chunk_count(std::uint64_t content_bytes, std::uint32_t chunk_bytes) {
    return content_bytes / chunk_bytes + (content_bytes % chunk_bytes == 0 ? 0 : 1);
}

}  // namespace

SnapshotReader::SnapshotReader(std::string path, std::unique_ptr<File> file)
    : path_(std::move(path)), file_(std::move(file)) {}

std::unique_ptr<SnapshotReader> SnapshotReader::open(FileSystem& files, const std::string& path,
                                                     SnapshotFailure& failure) {
    IoResult<std::unique_ptr<File>> file = files.open(path, FileSystem::OpenMode::read);
    if (!file) {
        failure = {.error = SnapshotError::io, .detail = path + ": " + file.error().message()};
        return nullptr;
    }
    std::unique_ptr<SnapshotReader> reader(new SnapshotReader(path, std::move(*file)));
    if (!reader->load(failure)) {
        return nullptr;
    }
    return reader;
}

bool SnapshotReader::load(SnapshotFailure& failure) {
    const auto damaged = [&](const std::string& what,
                             std::optional<std::uint64_t> offset = std::nullopt) {
        failure = {
            .error = SnapshotError::damaged, .detail = path_ + ": " + what, .offset = offset};
        return false;
    };
    const IoResult<std::uint64_t> size = file_->size();
    if (!size) {
        failure = {.error = SnapshotError::io, .detail = path_ + ": " + size.error().message()};
        return false;
    }
    // Bytes that the disk can't read count as damaged.
    const auto read = [&](std::uint64_t offset, std::size_t bytes) {
        const IoResult<void> result = file_->read_at(offset, bytes, buffer_);
        return result || damaged("can't be read: " + result.error().message());
    };
    if (!read(0, snapshot_prefix_bytes)) {
        return false;
    }
    const std::optional<std::size_t> header_bytes = snapshot_header_bytes(buffer_);
    if (!header_bytes) {
        return damaged("not a snapshot or backup of Cairn, or its header is corrupt", 0);
    }
    header_bytes_ = *header_bytes;
    if (!read(0, *header_bytes)) {
        return false;
    }
    switch (decode_snapshot_header(buffer_, header_)) {
        case SnapshotHeaderVerdict::damaged:
            return damaged("corrupt header", 0);
        case SnapshotHeaderVerdict::unknown_version:
            failure = {
                .error = SnapshotError::foreign,
                .detail =
                    path_ + ": unsupported format version; use the version of Cairn that wrote it"};
            return false;
        case SnapshotHeaderVerdict::valid:
            break;
    }
    if (*size < header_bytes_ + snapshot_footer_bytes) {
        return damaged("incomplete: only " + std::to_string(*size) + " bytes", *size);
    }
    if (!read(*size - snapshot_footer_bytes, snapshot_footer_bytes)) {
        return false;
    }
    seed_ = snapshot_seed(header_);
    const std::optional<SnapshotFooter> footer = decode_snapshot_footer(buffer_, seed_);
    if (!footer) {
        return damaged("corrupt footer or incomplete file of " + std::to_string(*size) + " bytes",
                       *size - snapshot_footer_bytes);
    }
    footer_ = *footer;
    const std::uint64_t chunks_bytes = *size - header_bytes_ - snapshot_footer_bytes;
    const std::uint64_t content_bytes = footer_.content.bytes;
    // In this order nothing overflows.
    if (content_bytes > chunks_bytes ||
        footer_.chunk_count != chunk_count(content_bytes, header_.chunk_bytes) ||
        chunks_bytes != content_bytes + footer_.chunk_count * snapshot_chunk_header_bytes) {
        return damaged("wrong size: " + std::to_string(*size) + " bytes, but the footer says " +
                       std::to_string(content_bytes) + " bytes of content");
    }
    return true;
}

// Reads the chunk into buffer_ and verifies it.
IoResult<void> SnapshotReader::load_chunk(std::uint64_t number) {
    RAFT_ASSERT(number < footer_.chunk_count);
    if (loaded_ == number) {
        return {};
    }
    loaded_.reset();
    const std::uint64_t before = number * header_.chunk_bytes;
    const auto bytes = static_cast<std::size_t>(
        std::min<std::uint64_t>(header_.chunk_bytes, footer_.content.bytes - before));
    const std::uint64_t offset =
        header_bytes_ + number * (snapshot_chunk_header_bytes + header_.chunk_bytes);
    RAFT_RETURN_IF_FAILED(file_->read_at(offset, snapshot_chunk_header_bytes + bytes, buffer_));
    if (buffer_.size() == snapshot_chunk_header_bytes + bytes) {
        const auto header = get_little_endian<SnapshotChunkHeader>(buffer_.data());
        if (header.bytes == bytes && header.crc == snapshot_chunk_crc(chunk(), number, seed_)) {
            loaded_ = number;
            return {};
        }
    }
    damage_ = path_ + ": corrupt chunk " + std::to_string(number) + " at offset " +
              std::to_string(offset);
    damage_offset_ = offset;
    return errc::make_error_code(errc::bad_message);
}

std::string_view SnapshotReader::chunk() const {
    return std::string_view(buffer_).substr(snapshot_chunk_header_bytes);
}

IoResult<void> SnapshotReader::read(std::uint64_t offset, std::size_t size, std::string& out) {
    out.clear();
    if (offset > content_bytes()) {
        return errc::make_error_code(errc::invalid_argument);
    }
    const std::uint64_t end = offset + std::min<std::uint64_t>(size, content_bytes() - offset);
    while (offset < end) {
        if (const IoResult<void> loaded = load_chunk(offset / header_.chunk_bytes); !loaded) {
            out.clear();
            return loaded;
        }
        const std::string_view part =
            chunk().substr(offset % header_.chunk_bytes, static_cast<std::size_t>(end - offset));
        RAFT_ASSERT(!part.empty());  // load_chunk() has checked the size of the chunk
        out += part;
        offset += part.size();
    }
    return {};
}

std::uint64_t SnapshotReader::file_bytes() const {
    return header_bytes_ + footer_.content.bytes +
           footer_.chunk_count * snapshot_chunk_header_bytes + snapshot_footer_bytes;
}

IoResult<void> SnapshotReader::read_piece(std::uint64_t number, std::string& out) {
    out.clear();
    if (number >= piece_count()) {
        return errc::make_error_code(errc::invalid_argument);
    }
    // Header and footer were verified when they were read, and have only one encoding.
    if (number == 0) {
        out = encode_snapshot_header(header_);
        return {};
    }
    if (number == piece_count() - 1) {
        out = encode_snapshot_footer(footer_, seed_);
        return {};
    }
    RAFT_RETURN_IF_FAILED(load_chunk(number - 1));
    out = buffer_;
    return {};
}

IoResult<void> SnapshotReader::verify() {
    SnapshotFooter found;
    for (; found.chunk_count < footer_.chunk_count; ++found.chunk_count) {
        loaded_.reset();
        RAFT_RETURN_IF_FAILED(load_chunk(found.chunk_count));
        const auto header = get_little_endian<SnapshotChunkHeader>(buffer_.data());
        found.chunk_crcs_crc = crc32c(little_endian(header.crc), found.chunk_crcs_crc);
        found.content.crc = crc32c(chunk(), found.content.crc);
        found.content.bytes += chunk().size();
    }
    if (found != footer_) {
        damage_ = path_ + ": checksum mismatch between content and footer";
        return errc::make_error_code(errc::bad_message);
    }
    return {};
}

}  // namespace cairn::raft
