#include "server/store/snapshot/backup_download.h"

#include <string_view>

#include "raft/base/crc32c.h"
#include "raft/core/little_endian.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

Expected<> BackupDownload::prepare() {
    return phase_ == Phase::measuring ? measure() : check_next_piece();
}

Expected<> BackupDownload::measure() {
    std::string chunk;
    RAFT_RETURN_IF_FAILED(memory_->read(footer_.content.bytes, header().chunk_bytes, chunk));
    footer_.content.bytes += chunk.size();
    footer_.chunk_count += chunk.empty() ? 0U : 1U;
    if (chunk.size() < header().chunk_bytes) {
        phase_ = Phase::checking;
    }
    return {};
}

Expected<> BackupDownload::check_next_piece() {
    std::string piece;
    RAFT_RETURN_IF_FAILED(read_piece(checked_pieces_, piece));
    if (memory_ && checked_pieces_ > 0 && checked_pieces_ <= footer_.chunk_count) {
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
    return memory_ ? footer_.chunk_count + 2 : reader_->piece_count();
}

Expected<> BackupDownload::read_piece(std::uint64_t number, std::string& out) {
    if (!memory_) {
        return with_damage(reader_->read_piece(number, out), *reader_);
    }
    if (number > 0 && number <= footer_.chunk_count) {
        return read_memory_chunk(number - 1, out);
    }
    out = number == 0 ? raft::encode_snapshot_header(header())
                      : raft::encode_snapshot_footer(footer_, raft::snapshot_seed(header()));
    return {};
}

Expected<> BackupDownload::read_memory_chunk(std::uint64_t number, std::string& out) {
    RAFT_RETURN_IF_FAILED(memory_->read(number * header().chunk_bytes, header().chunk_bytes, out));
    const raft::SnapshotChunkHeader chunk{
        static_cast<std::uint32_t>(out.size()),
        raft::snapshot_chunk_crc(out, number, raft::snapshot_seed(header()))};
    out.insert(0, std::string_view(raft::little_endian(chunk)));
    return {};
}

}  // namespace cairn::server
