#include "raft/disk/wal_record_writer.h"

#include <algorithm>
#include <array>

#include "raft/disk/wal_batch.h"

namespace cairn::raft {
namespace {

// Smaller payloads are copied next to their headers, which costs less than a separate part of the
// write.
constexpr std::size_t copied_payload_bytes_max = 512;
constexpr std::size_t block_bytes_max = 512U << 10;

}  // namespace

IoResult<void> write_zeros(File& file, std::uint64_t offset, std::uint64_t bytes) {
    static constexpr std::array<char, wal_segment_header_bytes> zeros{};
    std::vector<std::string_view> parts;
    while (bytes > 0) {
        parts.emplace_back(zeros.data(), std::min<std::uint64_t>(bytes, zeros.size()));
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
    block_.clear();
    block_.reserve(block_bytes_max);
    run_start_ = 0;
    parts_.clear();
    parts_offset_ = log.position;
    record_offset_ = log.position;
    for (const std::span<const WalPendingRecord> some : {head, records}) {
        for (const WalPendingRecord& record : some) {
            if (block_.size() + wal_record_bytes(copied_payload_bytes_max) > block_bytes_max) {
                RAFT_RETURN_IF_FAILED(flush(*log.file));
            }
            add(log, record, &record == &(records.empty() ? head : records).back());
        }
    }
    return flush(*log.file);
}

void WalRecordWriter::add(const WalState& log, const WalPendingRecord& record, bool is_last) {
    WalRecordHeader header = record.header;
    header.append_sequence = log.next_sequence;
    header.last_of_append = is_last;
    std::array<char, wal_record_header_bytes> encoded;
    encode_wal_record_header(header, log.seed, record_offset_, encoded.data());
    block_.append(encoded.data(), encoded.size());
    if (record.payload.size() > copied_payload_bytes_max) {
        end_run();
        parts_.push_back(record.payload);
    } else {
        block_.append(record.payload);
    }
    block_.append(wal_padding_bytes(record.payload.size()), '\0');
    record_offset_ += wal_record_bytes(record.payload.size());
}

void WalRecordWriter::end_run() {
    if (block_.size() > run_start_) {
        parts_.push_back(std::string_view(block_).substr(run_start_));
        run_start_ = block_.size();
    }
}

IoResult<void> WalRecordWriter::flush(File& file) {
    end_run();
    RAFT_RETURN_IF_FAILED(file.write_at(parts_offset_, parts_));
    parts_offset_ = record_offset_;
    parts_.clear();
    block_.clear();
    run_start_ = 0;
    return {};
}

}  // namespace cairn::raft
