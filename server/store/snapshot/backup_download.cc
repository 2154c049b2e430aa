#include "server/store/snapshot/backup_download.h"

#include <algorithm>
#include <string_view>

#include "raft/base/crc32c.h"
#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

Expected<> BackupDownload::prepare() {
    return phase_ == Phase::scanning ? scan() : check_next_piece();
}

Expected<> BackupDownload::read_content(std::uint64_t offset, std::size_t bytes, std::string& out) {
    return memory_ ? memory_->read(offset, bytes, out)
                   : with_damage(reader_->read(offset, bytes, out), *reader_);
}

Expected<> BackupDownload::scan() {
    const std::uint64_t chunk_bytes = header().chunk_bytes;
    std::string chunk;
    RAFT_RETURN_IF_FAILED(read_content(scanned_bytes_, chunk_bytes, chunk));
    scanned_bytes_ += chunk.size();
    const bool needs_more = !chunk.empty() && scanner_.feed(chunk);
    if (const auto& parts = scanner_.scanned()) {
        footer_.content.bytes = parts->head_bytes + parts->tail.size();
        footer_.chunk_count = (footer_.content.bytes + chunk_bytes - 1) / chunk_bytes;
        phase_ = Phase::checking;
    } else if (!needs_more) {
        fsm::LoadFailure failure;
        scanner_.finish(failure);
        return Error::damaged(failure.text);
    }
    return {};
}

Expected<> BackupDownload::check_next_piece() {
    std::string piece;
    RAFT_RETURN_IF_FAILED(read_piece(checked_pieces_, piece));
    if (checked_pieces_ > 0 && checked_pieces_ <= footer_.chunk_count) {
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

Expected<> BackupDownload::read_piece(std::uint64_t number, std::string& out) {
    if (number > 0 && number <= footer_.chunk_count) {
        return read_chunk(number - 1, out);
    }
    out = number == 0 ? raft::encode_snapshot_header(header())
                      : raft::encode_snapshot_footer(footer_, raft::snapshot_seed(header()));
    return {};
}

Expected<> BackupDownload::read_chunk(std::uint64_t number, std::string& out) {
    const auto& parts = scanner_.scanned();
    RAFT_ASSERT(parts.has_value());
    const std::uint64_t begin = number * header().chunk_bytes;
    const std::uint64_t head_begin = std::min(begin, parts->head_bytes);
    const std::uint64_t head_end = std::min(begin + header().chunk_bytes, parts->head_bytes);
    RAFT_RETURN_IF_FAILED(read_content(head_begin, head_end - head_begin, out));
    out.append(parts->tail, begin - head_begin, header().chunk_bytes - out.size());
    const raft::SnapshotChunkHeader chunk{
        static_cast<std::uint32_t>(out.size()),
        raft::snapshot_chunk_crc(out, number, raft::snapshot_seed(header()))};
    out.insert(0, std::string_view(raft::little_endian(chunk)));
    return {};
}

}  // namespace cairn::server
