#include "raft/disk/wal_record_writer.h"

#include <algorithm>
#include <array>

#include "raft/disk/wal_batch.h"

namespace cairn::raft {
namespace {

constexpr std::size_t records_per_write = 4096;
constexpr std::array<char, wal_segment_header_bytes> zero_block{};

}  // namespace

IoResult<void> write_zeros(File& file, std::uint64_t offset, std::uint64_t bytes) {
    std::vector<std::string_view> parts;
    while (bytes > 0) {
        parts.emplace_back(zero_block.data(), std::min<std::uint64_t>(bytes, zero_block.size()));
        bytes -= parts.back().size();
    }
    return file.write_at(offset, parts);
}

std::vector<WalPendingRecord> segment_head(const WalState& log, bool has_next_indexes) {
    std::vector<WalPendingRecord> head;
    for (const auto& [group, state] : log.hard_states) {
        head.push_back({hard_state_record(group, state), {}});
        if (const auto next = log.next_index.find(group);
            next != log.next_index.end() && has_next_indexes) {
            head.back().header.stamp_ns = static_cast<std::int64_t>(next->second);
        }
    }
    return head;
}

IoResult<void> WalRecordWriter::write(const WalState& log, std::span<const WalPendingRecord> head,
                                      std::span<const WalPendingRecord> records) {
    const std::size_t count = head.size() + records.size();
    headers_.resize(std::min(count, records_per_write));
    parts_.clear();
    std::uint64_t parts_offset = log.position;
    std::uint64_t offset = log.position;
    for (std::size_t i = 0; i < count; ++i) {
        auto [header, payload] = i < head.size() ? head[i] : records[i - head.size()];
        header.append_sequence = log.next_sequence;
        header.last_of_append = i + 1 == count;
        char* const encoded = headers_[i % records_per_write].data();
        encode_wal_record_header(header, log.segments.back().seed, offset, encoded);
        parts_.emplace_back(encoded, wal_record_header_bytes);
        parts_.push_back(payload);
        parts_.emplace_back(zero_block.data(), wal_padding_bytes(payload.size()));
        offset += wal_record_bytes(payload.size());
        if (header.last_of_append || (i + 1) % records_per_write == 0) {
            RAFT_RETURN_IF_FAILED(log.file->write_at(parts_offset, parts_));
            parts_offset = offset;
            parts_.clear();
        }
    }
    return {};
}

}  // namespace cairn::raft
