#include "server/store/snapshot/backup_download.h"

#include <algorithm>
#include <string_view>

#include "fsm/legacy_encoding.h"
#include "raft/base/crc32c.h"
#include "raft/core/little_endian.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

Expected<> BackupDownload::prepare() {
    return phase_ == Phase::choosing_format ? choose_format()
           : phase_ == Phase::downgrading   ? downgrade()
           : phase_ == Phase::measuring     ? measure()
                                            : check_next_piece();
}

Expected<> BackupDownload::read_content(std::uint64_t offset, std::size_t bytes, std::string& out) {
    return memory_ ? memory_->read(offset, bytes, out)
                   : with_damage(reader_->read(offset, bytes, out), *reader_);
}

Expected<> BackupDownload::choose_format() {
    header_ = memory_ ? memory_->header() : reader_->header();
    std::string bytes;
    RAFT_RETURN_IF_FAILED(read_content(0, fsm::snapshot::header_bytes, bytes));
    fsm::snapshot::Header state;
    if (bytes.size() == fsm::snapshot::header_bytes && fsm::snapshot::decode_header(bytes, state) &&
        state.version > query_.version_max) {
        downgrade_ =
            std::make_unique<fsm::SnapshotDowngrade>(query_.version_max, query_.reads_comments);
    }
    phase_ = downgrade_ ? Phase::downgrading : memory_ ? Phase::measuring : Phase::checking;
    return {};
}

Expected<> BackupDownload::measure() {
    std::string piece;
    RAFT_RETURN_IF_FAILED(read_content(parts_.body_bytes, header_.chunk_bytes, piece));
    parts_.body_bytes += piece.size();
    if (piece.size() < header_.chunk_bytes) {
        begin_checking();
    }
    return {};
}

void BackupDownload::begin_checking() {
    footer_.content.bytes = parts_.head.size() + parts_.body_bytes + parts_.tail.size();
    footer_.chunk_count = (footer_.content.bytes + header_.chunk_bytes - 1) / header_.chunk_bytes;
    phase_ = Phase::checking;
}

Expected<> BackupDownload::downgrade() {
    // Only the first piece must be large, for the head.
    const std::size_t bytes = memory_ && downgrade_->offset() > 0
                                  ? header_.chunk_bytes
                                  : fsm::SnapshotDowngrade::piece_bytes;
    std::string piece;
    RAFT_RETURN_IF_FAILED(read_content(downgrade_->offset(), bytes, piece));
    if (downgrade_->feed(piece)) {
        return {};
    }
    if (const std::optional<std::string>& error = downgrade_->error()) {
        return Error::damaged(*error);
    }
    header_.meta.configuration.retired_disks.clear();  // a restored cluster has other members
    if (query_.version_max < fsm::rejoin_version) {
        header_.meta.configuration.rejoins = 0;
    }
    parts_ = std::move(downgrade_->result());
    if (auto& members = header_.meta.configuration.details;
        query_.version_max < fsm::cluster_backup_version && !parts_.store_name.empty() &&
        !members.empty()) {
        members.front().address = fsm::legacy::address_with_store_name(parts_.store_name);
    }
    begin_checking();
    return {};
}

Expected<> BackupDownload::check_next_piece() {
    std::string piece;
    RAFT_RETURN_IF_FAILED(read_piece(checked_pieces_, piece));
    if (is_computed() && checked_pieces_ > 0 && checked_pieces_ <= footer_.chunk_count) {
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
    return is_computed() ? footer_.chunk_count + 2 : reader_->piece_count();
}

Expected<> BackupDownload::read_piece(std::uint64_t number, std::string& out) {
    if (!is_computed()) {
        return with_damage(reader_->read_piece(number, out), *reader_);
    }
    if (number > 0 && number <= footer_.chunk_count) {
        return read_computed_chunk(number - 1, out);
    }
    out = number == 0 ? raft::encode_snapshot_header(header_)
                      : raft::encode_snapshot_footer(footer_, raft::snapshot_seed(header_));
    return {};
}

Expected<> BackupDownload::read_body(std::uint64_t offset, std::uint64_t bytes, std::string& out) {
    const std::uint64_t first = parts_.original_offset(offset);
    RAFT_RETURN_IF_FAILED(read_content(first, parts_.original_offset(offset + bytes) - first, out));
    parts_.cut_comments(offset, out);
    return {};
}

Expected<> BackupDownload::read_computed_chunk(std::uint64_t number, std::string& out) {
    // Returns the offset and the size of the chunk's share of the next part.
    auto share_of = [skip = number * header_.chunk_bytes,
                     left = std::uint64_t{header_.chunk_bytes}](std::uint64_t part_bytes) mutable {
        const std::uint64_t offset = std::min(skip, part_bytes);
        const std::uint64_t bytes = std::min(left, part_bytes - offset);
        skip -= offset;
        left -= bytes;
        return std::pair(offset, bytes);
    };
    const auto [head_offset, head_bytes] = share_of(parts_.head.size());
    const auto [body_offset, body_bytes] = share_of(parts_.body_bytes);
    const auto [tail_offset, tail_bytes] = share_of(parts_.tail.size());
    RAFT_RETURN_IF_FAILED(read_body(body_offset, body_bytes, out));
    out.insert(0, parts_.head, head_offset, head_bytes)
        .append(parts_.tail, tail_offset, tail_bytes);
    const raft::SnapshotChunkHeader chunk{
        static_cast<std::uint32_t>(out.size()),
        raft::snapshot_chunk_crc(out, number, raft::snapshot_seed(header_))};
    out.insert(0, std::string_view(raft::little_endian(chunk)));
    return {};
}

}  // namespace cairn::server
