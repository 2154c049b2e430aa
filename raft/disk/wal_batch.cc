#include "raft/disk/wal_batch.h"

#include <algorithm>
#include <array>

namespace cairn::raft {
namespace {

constexpr std::size_t records_per_write = 4096;
constexpr std::array<char, wal_segment_header_bytes> zero_block{};

WalRecordHeader hard_state_record(GroupId group, const HardState& state) {
    return {.type = WalRecordType::hard_state,
            .group = group,
            .term = state.term,
            .index = state.voted_for};
}

WalRecordHeader entry_record(GroupId group, const Entry& entry) {
    return {.payload_crc = wal_payload_crc(entry.payload.view()),
            .payload_bytes = static_cast<std::uint32_t>(entry.payload.size()),
            .type = WalRecordType::entry,
            .kind = entry.kind,
            .group = group,
            .term = entry.term,
            .index = entry.index,
            .stamp_ns = entry.stamp_ns};
}

}  // namespace

IoResult<std::vector<WalPendingRecord>> collect_records(std::span<const WalAppend> parts,
                                                        const WalState& log,
                                                        const std::map<GroupId, Index>& released,
                                                        std::uint64_t record_bytes_max) {
    std::vector<WalPendingRecord> records;
    std::map<GroupId, Index> next_index;  // of each group, after `records`
    const auto add_log_start = [&](GroupId group, Index index) {
        records.push_back({{.type = WalRecordType::log_start, .group = group, .index = index}, {}});
        next_index[group] = index;
    };
    for (const WalAppend& part : parts) {
        if (const auto known = log.next_index.find(part.group); known != log.next_index.end()) {
            next_index.insert(*known);  // unless an earlier part has the same group
        }
        if (part.hard_state) {
            records.push_back({hard_state_record(part.group, *part.hard_state), {}});
            records.back().header.stamp_ns = -static_cast<std::int64_t>(part.checkpoint);
        }
        if (part.log_start) {
            add_log_start(part.group, *part.log_start);
        }
        for (const Entry& entry : part.entries) {
            if (entry.index == 0) {
                return make_error_code(boost::system::errc::invalid_argument);
            }
            if (entry.payload.size() > record_bytes_max) {
                return make_error_code(boost::system::errc::message_size);
            }
            const auto next = next_index.find(part.group);
            if (next != next_index.end() && entry.index > next->second) {
                const auto first_needed = released.find(part.group);
                if (first_needed == released.end() || entry.index > first_needed->second) {
                    return make_error_code(boost::system::errc::invalid_argument);
                }
                add_log_start(part.group, entry.index);
            }
            records.push_back({entry_record(part.group, entry), entry.payload.view()});
            next_index[part.group] = entry.index + 1;
        }
    }
    return records;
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

std::uint64_t bytes_of(std::span<const WalPendingRecord> records) {
    std::uint64_t bytes = 0;
    for (const WalPendingRecord& record : records) {
        bytes += wal_record_bytes(record.payload.size());
    }
    return bytes;
}

std::size_t fitting_records(std::span<const WalPendingRecord> records, std::uint64_t bytes) {
    std::size_t count = 0;
    for (const WalPendingRecord& record : records) {
        const std::uint64_t size = wal_record_bytes(record.payload.size());
        if (size > bytes) {
            break;
        }
        bytes -= size;
        ++count;
    }
    return count;
}

IoResult<void> write_records(const WalState& log, std::span<const WalPendingRecord> head,
                             std::span<const WalPendingRecord> records) {
    const std::size_t count = head.size() + records.size();
    std::vector<std::array<char, wal_record_header_bytes>> headers(
        std::min(count, records_per_write));
    std::vector<std::string_view> parts;  // header, payload and padding of each record
    std::uint64_t parts_offset = log.position;
    std::uint64_t offset = log.position;
    for (std::size_t i = 0; i < count; ++i) {
        auto [header, payload] = i < head.size() ? head[i] : records[i - head.size()];
        header.append_sequence = log.next_sequence;
        header.last_of_append = i + 1 == count;
        char* const encoded = headers[i % records_per_write].data();
        encode_wal_record_header(header, log.segments.back().seed, offset, encoded);
        parts.emplace_back(encoded, wal_record_header_bytes);
        parts.push_back(payload);
        parts.emplace_back(zero_block.data(), wal_padding_bytes(payload.size()));
        offset += wal_record_bytes(payload.size());
        if (header.last_of_append || (i + 1) % records_per_write == 0) {
            RAFT_RETURN_IF_FAILED(log.file->write_at(parts_offset, parts));
            parts_offset = offset;
            parts.clear();
        }
    }
    return {};
}

IoResult<void> write_zeros(File& file, std::uint64_t offset, std::uint64_t bytes) {
    std::vector<std::string_view> parts;
    while (bytes > 0) {
        parts.emplace_back(zero_block.data(), std::min<std::uint64_t>(bytes, zero_block.size()));
        bytes -= parts.back().size();
    }
    return file.write_at(offset, parts);
}

}  // namespace cairn::raft
