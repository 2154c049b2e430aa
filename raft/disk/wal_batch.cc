#include "raft/disk/wal_batch.h"

namespace cairn::raft {

WalRecordHeader hard_state_record(GroupId group, const HardState& state) {
    return {.type = WalRecordType::hard_state,
            .group = group,
            .term = state.term,
            .index = state.voted_for};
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

IoResult<void> WalBatch::collect(std::span<const WalAppend> parts, const Indexes& next_index,
                                 const Indexes& released) {
    records_.clear();
    next_index_.clear();
    for (const WalAppend& part : parts) {
        if (const auto known = next_index.find(part.group); known != next_index.end()) {
            next_index_.insert(*known);  // unless an earlier part has the same group
        }
        if (part.hard_state) {
            records_.push_back({hard_state_record(part.group, *part.hard_state), {}});
            records_.back().header.stamp_ns = -static_cast<std::int64_t>(part.checkpoint);
        }
        if (part.log_start) {
            add_log_start(part.group, *part.log_start);
        }
        for (const Entry& entry : part.entries) {
            RAFT_RETURN_IF_FAILED(add_entry(part.group, entry, released));
        }
    }
    return {};
}

void WalBatch::clear() {
    constexpr std::size_t kept_records_max = 8192;
    records_.clear();
    if (records_.capacity() > kept_records_max) {
        records_ = std::vector<WalPendingRecord>();
    }
}

void WalBatch::add_log_start(GroupId group, Index index) {
    records_.push_back({{.type = WalRecordType::log_start, .group = group, .index = index}, {}});
    next_index_[group] = index;
}

IoResult<void> WalBatch::add_entry(GroupId group, const Entry& entry, const Indexes& released) {
    using boost::system::errc::make_error_code;
    if (entry.index == 0) {
        return make_error_code(boost::system::errc::invalid_argument);
    }
    if (entry.payload.size() > record_bytes_max_) {
        return make_error_code(boost::system::errc::message_size);
    }
    const auto next = next_index_.find(group);
    if (next != next_index_.end() && entry.index > next->second) {
        const auto first_needed = released.find(group);
        if (first_needed == released.end() || entry.index > first_needed->second) {
            return make_error_code(boost::system::errc::invalid_argument);
        }
        add_log_start(group, entry.index);
    }
    records_.push_back({{.payload_crc = wal_payload_crc(entry.payload.view()),
                         .payload_bytes = static_cast<std::uint32_t>(entry.payload.size()),
                         .type = WalRecordType::entry,
                         .kind = entry.kind,
                         .group = group,
                         .term = entry.term,
                         .index = entry.index,
                         .stamp_ns = entry.stamp_ns},
                        entry.payload.view()});
    next_index_[group] = entry.index + 1;
    return {};
}

}  // namespace cairn::raft
