#include "server/store/snapshot/backup_download.h"

#include <algorithm>
#include <string_view>

#include "fsm/legacy_encoding.h"
#include "raft/base/crc32c.h"
#include "raft/core/little_endian.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

std::string BackupDownload::prepare() {
    return phase_ == Phase::choosing_format ? choose_format()
           : phase_ == Phase::downgrading   ? downgrade()
                                            : check_next_piece();
}

std::string BackupDownload::choose_format() {
    std::string bytes;
    const raft::IoResult<void> read = reader_->read(0, fsm::snapshot::header_bytes, bytes);
    fsm::snapshot::Header state;
    if (bytes.size() == fsm::snapshot::header_bytes && fsm::snapshot::decode_header(bytes, state) &&
        state.version > version_max_) {
        downgrade_ = std::make_unique<fsm::SnapshotDowngrade>(version_max_);
    }
    phase_ = downgrade_ ? Phase::downgrading : Phase::checking;
    return error_text(read, *reader_);
}

std::string BackupDownload::downgrade() {
    std::string piece;
    const raft::IoResult<void> read =
        reader_->read(downgrade_->offset(), fsm::SnapshotDowngrade::piece_bytes, piece);
    if (!read || downgrade_->feed(piece)) {
        return error_text(read, *reader_);
    }
    header_ = reader_->header();
    header_.meta.configuration.retired_disks.clear();  // a restored cluster has other members
    if (version_max_ < fsm::rejoin_version) {
        header_.meta.configuration.rejoins = 0;
    }
    const fsm::SnapshotDowngrade::Result& parts = downgrade_->result();
    if (auto& members = header_.meta.configuration.details;
        version_max_ < fsm::cluster_backup_version && !parts.store_name.empty() &&
        !members.empty()) {
        members.front().address = fsm::legacy::address_with_store_name(parts.store_name);
    }
    footer_.content.bytes = parts.head.size() + parts.body_bytes + parts.tail.size();
    footer_.chunk_count = (footer_.content.bytes + header_.chunk_bytes - 1) / header_.chunk_bytes;
    phase_ = Phase::checking;
    return downgrade_->error();
}

std::string BackupDownload::check_next_piece() {
    std::string piece;
    if (std::string error = read_piece(checked_pieces_, piece); !error.empty()) {
        return error;
    }
    if (downgrade_ && checked_pieces_ > 0 && checked_pieces_ <= footer_.chunk_count) {
        const auto chunk = raft::get_little_endian<raft::SnapshotChunkHeader>(piece.data());
        footer_.chunk_crcs_crc =
            raft::crc32c(raft::little_endian(chunk.crc), footer_.chunk_crcs_crc);
        footer_.content.crc =
            raft::crc32c(std::string_view(piece).substr(sizeof chunk), footer_.content.crc);
    }
    bytes_ += piece.size();
    crc_ = raft::crc32c(piece, crc_);
    phase_ = ++checked_pieces_ == piece_count() ? Phase::prepared : phase_;
    return {};
}

std::uint64_t BackupDownload::piece_count() const {
    return downgrade_ ? footer_.chunk_count + 2 : reader_->piece_count();
}

std::string BackupDownload::read_piece(std::uint64_t number, std::string& out) {
    if (!downgrade_) {
        return error_text(reader_->read_piece(number, out), *reader_);
    }
    if (number > 0 && number <= footer_.chunk_count) {
        return read_downgraded_chunk(number - 1, out);
    }
    out = number == 0 ? raft::encode_snapshot_header(header_)
                      : raft::encode_snapshot_footer(footer_, raft::snapshot_seed(header_));
    return {};
}

std::string BackupDownload::read_downgraded_chunk(std::uint64_t number, std::string& out) {
    // Returns the offset and the size of the chunk's share of the next part.
    auto share_of = [skip = number * header_.chunk_bytes,
                     left = std::uint64_t{header_.chunk_bytes}](std::uint64_t part_bytes) mutable {
        const std::uint64_t offset = std::min(skip, part_bytes);
        const std::uint64_t bytes = std::min(left, part_bytes - offset);
        skip -= offset;
        left -= bytes;
        return std::pair(offset, bytes);
    };
    const fsm::SnapshotDowngrade::Result& parts = downgrade_->result();
    const auto [head_offset, head_bytes] = share_of(parts.head.size());
    const auto [body_offset, body_bytes] = share_of(parts.body_bytes);
    const auto [tail_offset, tail_bytes] = share_of(parts.tail.size());
    const raft::IoResult<void> read =
        reader_->read(parts.body_offset + body_offset, body_bytes, out);
    out.insert(0, parts.head, head_offset, head_bytes).append(parts.tail, tail_offset, tail_bytes);
    const raft::SnapshotChunkHeader chunk{
        static_cast<std::uint32_t>(out.size()),
        raft::snapshot_chunk_crc(out, number, raft::snapshot_seed(header_))};
    out.insert(0, std::string_view(raft::little_endian(chunk)));
    return error_text(read, *reader_);
}

}  // namespace cairn::server
