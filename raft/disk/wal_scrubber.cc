#include "raft/disk/wal_scrubber.h"

#include <algorithm>
#include <vector>

#include "raft/core/invariant.h"
#include "raft/disk/wal_reader.h"

namespace cairn::raft {
namespace {

using Finding = WalScrubber::Finding;

// A repeated read error counts as damage, unless the process lacks descriptors or memory.
Finding damage_of(const std::string& path, const boost::system::error_code& error) {
    namespace errc = boost::system::errc;
    const bool is_shortage = error == errc::too_many_files_open ||
                             error == errc::too_many_files_open_in_system ||
                             error == errc::not_enough_memory;
    return is_shortage ? Finding() : Finding(path + ": " + error.message());
}

}  // namespace

Finding WalScrubber::step(const WalState& log, std::uint64_t bytes_max) {
    if (Finding damage = check_names(log); damage || log.segments.empty()) {
        return damage;
    }
    auto segment = std::ranges::lower_bound(log.segments, number_, {}, &WalSegmentContent::number);
    if (segment == log.segments.end()) {
        segment = log.segments.begin();
    }
    if (std::exchange(number_, segment->number) != segment->number || offset_ == 0) {
        offset_ = wal_segment_header_bytes;
    }
    IoResult<Finding> found = check_segment(*segment, bytes_max);
    if (!found) {  // the error may pass, and a repair puts an intact log at risk
        found = check_segment(*segment, bytes_max);
    }
    if (offset_ >= segment->end_offset) {
        ++number_;
        offset_ = 0;
    }
    const std::string path = directory_ + "/" + wal_segment_name(segment->number);
    if (!found) {
        return damage_of(path, found.error());
    }
    const Finding& damage = *found;
    return damage ? Finding(path + ": " + *damage) : Finding();
}

Finding WalScrubber::check_names(const WalState& log) {
    IoResult<std::vector<std::string>> names = files_.list(directory_);
    if (!names) {
        names = files_.list(directory_);
    }
    if (!names) {
        return damage_of(directory_, names.error());
    }
    for (const WalSegmentContent& segment : log.segments) {
        const std::string name = wal_segment_name(segment.number);
        if (!std::ranges::binary_search(*names, name)) {
            return directory_ + "/" + name + ": missing";
        }
    }
    for (const std::string& name : *names) {
        const std::optional<std::uint64_t> number = parse_wal_segment_name(name);
        if (number &&
            !std::ranges::binary_search(log.segments, *number, {}, &WalSegmentContent::number)) {
            return directory_ + "/" + name + ": not part of the log";
        }
    }
    return std::nullopt;
}

IoResult<Finding> WalScrubber::check_segment(const WalSegmentContent& segment,
                                             std::uint64_t bytes_max) {
    const IoResult<std::unique_ptr<File>> opened = files_.open(
        directory_ + "/" + wal_segment_name(segment.number), FileSystem::OpenMode::read);
    RAFT_RETURN_IF_FAILED(opened);
    File& file = **opened;
    const IoResult<std::uint64_t> size = file.size();
    RAFT_RETURN_IF_FAILED(size);
    if (*size < segment.segment_bytes) {
        return Finding("truncated");
    }
    if (reads_disk_) {
        file.drop_cache();
    }
    std::string block;
    RAFT_RETURN_IF_FAILED(file.read_at(0, wal_segment_header_bytes, block));
    WalSegmentHeader header;
    if (decode_wal_segment_header(block, header) != WalHeaderVerdict::valid ||
        wal_record_seed(header) != segment.seed) {
        return Finding("corrupt header");
    }
    IoResult<Finding> found = check_records(file, segment, bytes_max);
    if (reads_disk_) {
        file.drop_cache();  // cached pages slow down the log's direct writes
    }
    return found;
}

IoResult<Finding> WalScrubber::check_records(File& file, const WalSegmentContent& segment,
                                             std::uint64_t bytes_max) {
    RAFT_ASSERT(segment.number == number_ && offset_ >= wal_segment_header_bytes);
    const std::uint64_t first = offset_;
    const std::uint64_t stop = std::min(segment.end_offset, first + bytes_max);
    std::string bytes;
    RAFT_RETURN_IF_FAILED(file.read_at(first, stop - first + wal_record_header_bytes, bytes));
    std::string_view rest = bytes;
    while (offset_ < stop) {
        const auto header = decode_wal_record_header(rest, segment.seed, offset_);
        const std::uint64_t record_bytes = header ? wal_record_bytes(header->payload_bytes) : 0;
        if (record_bytes > rest.size()) {  // the last one of this step
            RAFT_RETURN_IF_FAILED(file.read_at(offset_, record_bytes, bytes));
            rest = bytes;
        }
        if (!read_wal_record(rest, segment.seed, offset_)) {
            return Finding("corrupt record at offset " + std::to_string(offset_));
        }
        offset_ += record_bytes;
        rest.remove_prefix(record_bytes);
    }
    return Finding();
}

}  // namespace cairn::raft
