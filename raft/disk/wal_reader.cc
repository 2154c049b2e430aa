#include "raft/disk/wal_reader.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

namespace cairn::raft {
namespace {

// The offset of the first record header, from `offset` on, that isn't of the append `except`. A
// header alone proves that its append had begun.
std::optional<std::uint64_t> find_header(std::string_view bytes, std::uint32_t seed,
                                         std::uint64_t offset,
                                         std::optional<std::uint64_t> except = std::nullopt) {
    for (; offset + wal_record_header_bytes <= bytes.size(); offset += wal_alignment_bytes) {
        const auto header = decode_wal_record_header(bytes.substr(offset), seed, offset);
        if (header && header->append_sequence != except) {
            return offset;
        }
    }
    return std::nullopt;
}

// A checkpoint whose entry is gone doesn't count: a snapshot includes it.
void take_checkpoint(Index index, WalGroupState& state) {
    std::deque<Entry>& entries = state.entries;
    if (entries.empty() || index < entries.front().index || index > entries.back().index) {
        return;
    }
    for (;; entries.pop_front()) {
        const Entry& entry = entries.front();
        if (state.stored.empty()) {
            state.stored_configuration = {};
        }
        if (state.stored.empty() || state.stored.back().term != entry.term) {
            state.stored.push_back({entry.index, entry.index, entry.term});
        }
        state.stored.back().last = entry.index;
        if (entry.kind == EntryKind::configuration) {
            state.stored_configuration = entry;
        }
        if (entry.index == index) {
            return;
        }
    }
}

}  // namespace

std::optional<WalRecord> read_wal_record(std::string_view rest, std::uint32_t seed,
                                         std::uint64_t offset) {
    const std::optional<WalRecordHeader> header = decode_wal_record_header(rest, seed, offset);
    if (!header || rest.size() < wal_record_bytes(header->payload_bytes)) {
        return std::nullopt;
    }
    const std::string_view padded = rest.substr(
        wal_record_header_bytes, header->payload_bytes + wal_padding_bytes(header->payload_bytes));
    if (padded.find_first_not_of('\0', header->payload_bytes) != std::string_view::npos ||
        wal_payload_crc(padded) != header->payload_crc) {
        return std::nullopt;
    }
    return WalRecord{*header, padded.substr(0, header->payload_bytes), offset};
}

WalSegmentScan scan_wal_segment(std::string_view bytes, const WalSegmentHeader& header,
                                bool newest) {
    const std::uint32_t seed = wal_record_seed(header);
    WalSegmentScan scan;
    scan.end_offset = wal_segment_header_bytes;
    scan.last_append_offset = scan.end_offset;
    scan.next_sequence = header.append_sequence_base;
    std::uint64_t offset = scan.end_offset;
    std::size_t complete = 0;  // records
    // Growing would copy them several times. Memory that stays unused costs nothing.
    scan.records.reserve(std::min<std::size_t>(bytes.size() / wal_record_header_bytes, 1U << 18));
    while (!scan.ended) {
        const std::optional<WalRecord> record = read_wal_record(
            bytes.substr(std::min<std::uint64_t>(offset, bytes.size())), seed, offset);
        if (!record || record->header.append_sequence != scan.next_sequence) {
            break;
        }
        scan.records.push_back(*record);
        offset += wal_record_bytes(record->header.payload_bytes);
        if (record->header.last_of_append) {
            scan.last_append_offset = std::exchange(scan.end_offset, offset);
            ++scan.next_sequence;
            complete = scan.records.size();
            scan.ended = record->header.type == WalRecordType::end_of_segment;
        }
    }
    // The records of an incomplete append were never acknowledged. Dropping all of them keeps the
    // appends' numbers consecutive.
    scan.records.resize(complete);
    if (scan.ended) {
        return scan;
    }
    const std::string what = "corrupt record at offset " + std::to_string(offset);
    scan.corruption_offset = offset;
    if (!newest) {
        // Its end was synced before the next segment was created.
        scan.corruption = what + ", followed by newer segments";
    } else if (const auto newer = find_header(bytes, seed, offset, scan.next_sequence)) {
        scan.corruption = what + ", followed by a newer record at offset " + std::to_string(*newer);
    }
    return scan;
}

std::string WalReplay::apply(const WalRecord& record) {
    const WalRecordHeader& header = record.header;
    switch (header.type) {
        case WalRecordType::hard_state:
            groups[header.group].hard_state = {.term = header.term, .voted_for = header.index};
            if (Index& next = groups[header.group].next_index; next == 0 && header.stamp_ns > 0) {
                next = static_cast<Index>(header.stamp_ns);
            } else if (header.stamp_ns < 0) {
                take_checkpoint(-static_cast<Index>(header.stamp_ns), groups[header.group]);
            }
            return {};
        case WalRecordType::log_start:
            groups[header.group].entries.clear();
            groups[header.group].stored.clear();
            groups[header.group].next_index = header.index;
            return {};
        case WalRecordType::end_of_segment:
            return {};
        case WalRecordType::entry:
            break;
    }
    WalGroupState& state = groups[header.group];
    if (header.index == 0 || (state.next_index != 0 && header.index > state.next_index)) {
        return "log entries are missing before entry " + std::to_string(header.index) +
               " of group " + std::to_string(header.group);
    }
    std::deque<Entry>& entries = state.entries;
    if (!entries.empty() && header.index <= entries.back().index) {
        const Index first = entries.front().index;
        entries.resize(header.index > first ? header.index - first : 0);
    }
    if (entries.empty()) {
        state.stored.clear();  // a group that has lost its data gets committed entries again
    }
    state.next_index = header.index + 1;
    const auto kept = first_kept.find(header.group);
    if (kept != first_kept.end() && header.index < kept->second) {
        return {};
    }
    entries.push_back({.index = header.index,
                       .term = header.term,
                       .stamp_ns = header.stamp_ns,
                       .kind = header.kind});
    if (is_skipped && is_skipped(header.group)) {
        take_checkpoint(header.index, state);
    } else {
        entries.back().payload = Payload::copy_of(record.payload);
    }
    return {};
}

void WalReplay::forget_entries() {
    for (auto& [group, state] : groups) {
        state.entries.clear();
        state.stored.clear();
        state.next_index = 0;
    }
}

WalTail examine_wal_tail(std::string_view bytes, const WalSegmentHeader& header,
                         const WalSegmentScan& scan) {
    if (scan.ended) {
        return WalTail::blank;
    }
    if (find_header(bytes, wal_record_seed(header), scan.end_offset)) {
        return WalTail::torn;
    }
    return bytes.find_first_not_of('\0', scan.end_offset) == std::string_view::npos
               ? WalTail::blank
               : WalTail::other_bytes;
}

bool WalReader::open() {
    name_.clear();
    const IoResult<std::vector<std::string>> names = files_.list(directory_);
    if (!names) {
        fail(WalOpenError::io, names.error().message());
        return false;
    }
    // Names have a fixed length, so they sort like numbers.
    for (const std::string& name : *names) {
        if (const std::optional<std::uint64_t> number = parse_wal_segment_name(name)) {
            numbers_.push_back(*number);
        } else if (parse_wal_reserve_name(name)) {
            reserve_names_.push_back(name);
        } else {
            other_names_.push_back(name);
        }
    }
    return true;
}

WalReader::Step WalReader::next() {
    has_segment_ = false;
    if (position_ == numbers_.size()) {
        return Step::end;
    }
    const std::uint64_t number = numbers_[position_];
    if (position_ > 0 && numbers_[position_ - 1] + 1 != number && !gap_told_) {
        gap_told_ = true;
        next_sequence_.reset();
        name_ = wal_segment_name(numbers_[position_ - 1] + 1);
        const std::uint64_t count = number - numbers_[position_ - 1] - 1;
        return fail(WalOpenError::corruption,
                    count == 1 ? "missing"
                               : "missing; the next segment found is " + wal_segment_name(number));
    }
    gap_told_ = false;
    ++position_;
    name_ = wal_segment_name(number);
    const IoResult<Step> read = read_segment(number);
    const Step step = read ? *read : fail(WalOpenError::io, read.error().message());
    if (step == Step::fault) {
        next_sequence_.reset();
    }
    return step;
}

WalReader::Step WalReader::fail(WalOpenError error, const std::string& what,
                                std::optional<std::uint64_t> offset) {
    fault_ = {.error = error, .name = name_, .offset = offset, .what = what};
    return Step::fault;
}

IoResult<WalReader::Step> WalReader::read_segment(std::uint64_t number) {
    IoResult<std::unique_ptr<File>> file =
        files_.open(directory_ + "/" + name_, FileSystem::OpenMode::read);
    RAFT_RETURN_IF_FAILED(file);
    RAFT_RETURN_IF_FAILED((*file)->read_at(0, wal_segment_header_bytes, bytes_));
    switch (decode_wal_segment_header(bytes_, header_)) {
        case WalHeaderVerdict::damaged:
            // It was synced before the file became a segment.
            return fail(WalOpenError::corruption, "corrupt header", 0);
        case WalHeaderVerdict::unknown_version:
            return fail(WalOpenError::foreign,
                        "unsupported format version; use the version of Cairn that wrote it");
        case WalHeaderVerdict::valid:
            break;
    }
    if (const Step step = judge_header(number); step != Step::segment) {
        return step;
    }
    const IoResult<std::uint64_t> size = (*file)->size();
    RAFT_RETURN_IF_FAILED(size);
    if (*size < header_.segment_bytes) {
        // Its size was durable before it became a segment.
        return fail(WalOpenError::corruption,
                    "incomplete: " + std::to_string(*size) + " of " +
                        std::to_string(header_.segment_bytes) + " bytes",
                    *size);
    }
    RAFT_RETURN_IF_FAILED((*file)->read_at(0, header_.segment_bytes, bytes_));
    return judge_records();
}

WalReader::Step WalReader::judge_header(std::uint64_t number) {
    if (!owner_) {
        owner_ = WalOwner{header_.cluster_id, header_.node_id};
    }
    if (header_.cluster_id != owner_->cluster_id || header_.node_id != owner_->node_id) {
        return fail(
            WalOpenError::foreign,
            fmt::format("belongs to node {} of cluster {:016x}, not to node {} of cluster {:016x}",
                        header_.node_id, header_.cluster_id, owner_->node_id, owner_->cluster_id));
    }
    const bool follows = (!epoch_before_ || header_.epoch > *epoch_before_) &&
                         (!next_sequence_ || header_.append_sequence_base == *next_sequence_);
    if (header_.number != number || !follows) {
        return fail(WalOpenError::corruption, "does not continue the previous segment", 0);
    }
    if (header_.segment_bytes <= wal_segment_header_bytes ||
        header_.segment_bytes % wal_segment_header_bytes != 0) {
        return fail(
            WalOpenError::corruption,
            "corrupt header: invalid size of " + std::to_string(header_.segment_bytes) + " bytes",
            0);
    }
    // No log counts this far, and the next value must not overflow.
    constexpr std::uint64_t count_max = std::uint64_t{1} << 62U;
    if (header_.epoch > count_max || header_.append_sequence_base > count_max) {
        return fail(WalOpenError::corruption, "corrupt header: invalid counters", 0);
    }
    epoch_before_ = header_.epoch;
    return Step::segment;
}

WalReader::Step WalReader::judge_records() {
    scan_ = {};  // the next one can reuse its memory
    scan_ = scan_wal_segment(bytes_, header_, is_newest());
    has_segment_ = true;
    next_sequence_ = scan_.next_sequence;
    if (!scan_.corruption.empty()) {
        return fail(WalOpenError::corruption, scan_.corruption, scan_.corruption_offset);
    }
    const bool has_append = scan_.end_offset > wal_segment_header_bytes;
    if (numbers_.size() == 1 && header_.number != 1 && !has_append) {
        // Its first append, with the term and vote, was durable before the previous segment was
        // recycled.
        return fail(WalOpenError::corruption,
                    "corrupt first record, which held the node's term and vote",
                    wal_segment_header_bytes);
    }
    return Step::segment;
}

}  // namespace cairn::raft
