#include "raft/disk/wal_entry_reader.h"

#include <algorithm>
#include <iterator>
#include <ranges>

namespace cairn::raft {

const WalEntryReader::Run* WalEntryReader::Segment::find(GroupId group, Index index,
                                                         Term term) const {
    const auto own = runs.find(group);
    if (own == runs.end()) {
        return nullptr;
    }
    const auto run = std::ranges::find_if(own->second, [&](const Run& each) {
        return each.range.term == term && each.range.first <= index && index <= each.range.last;
    });
    return run == own->second.end() ? nullptr : &*run;
}

IoResult<std::vector<Entry>> WalEntryReader::read(GroupId group, const EntryRange& wanted,
                                                  std::size_t bytes_max) {
    for (const auto& [number, segment] : std::views::reverse(segments_)) {
        if (const Run* const run = segment.find(group, wanted.first, wanted.term)) {
            const IoResult<std::unique_ptr<File>> file = open(number);
            if (is_missing(file.error())) {
                break;  // a repair may have written the entry again
            }
            RAFT_RETURN_IF_FAILED(file);
            return read_run(**file, segment.seed.value_or(0), *run, group, wanted,
                            std::min(bytes_max, step_bytes));
        }
    }
    RAFT_RETURN_IF_FAILED(search());
    return std::vector<Entry>();
}

IoResult<void> WalEntryReader::read_all(GroupId group, std::span<const EntryRange> ranges,
                                        const std::function<void(std::span<const Entry>)>& use) {
    for (EntryRange rest : ranges) {
        while (rest.first <= rest.last) {
            const IoResult<std::vector<Entry>> entries = read(group, rest, step_bytes);
            RAFT_RETURN_IF_FAILED(entries);
            rest.first += entries->size();
            use(*entries);
        }
    }
    return {};
}

IoResult<std::vector<Entry>> WalEntryReader::read_run(File& file, std::uint32_t seed,
                                                      const Run& run, GroupId group,
                                                      const EntryRange& wanted,
                                                      std::size_t bytes_max) {
    std::vector<Entry> entries;
    std::string bytes;
    std::size_t read_bytes = 0;
    std::size_t payload_bytes = 0;
    Index next = wanted.first;
    auto extent = std::prev(std::ranges::upper_bound(run.extents, next, {}, &Extent::first));
    for (; extent != run.extents.end() && next <= wanted.last && read_bytes < bytes_max; ++extent) {
        RAFT_RETURN_IF_FAILED(file.read_at(extent->begin, extent->end - extent->begin, bytes));
        read_bytes += bytes.size();
        for (std::size_t at = 0; at < bytes.size() && next <= wanted.last;) {
            const std::optional<WalRecord> record =
                read_wal_record(std::string_view(bytes).substr(at), seed, extent->begin + at);
            if (!record) {
                return make_error_code(boost::system::errc::bad_message);
            }
            const WalRecordHeader& header = record->header;
            if (header.type == WalRecordType::entry && header.group == group &&
                header.term == wanted.term && header.index == next) {
                payload_bytes += header.payload_bytes;
                if (payload_bytes > bytes_max && !entries.empty()) {
                    return entries;
                }
                entries.push_back({next++, header.term, header.stamp_ns, header.kind,
                                   Payload::copy_of(record->payload)});
            }
            at += wal_record_bytes(header.payload_bytes);
        }
    }
    if (entries.empty()) {
        return make_error_code(boost::system::errc::bad_message);
    }
    return entries;
}

IoResult<std::unique_ptr<File>> WalEntryReader::open(std::uint64_t number) {
    return files_.open(directory_ + "/" + wal_segment_name(number), FileSystem::OpenMode::read);
}

IoResult<void> WalEntryReader::list_segments() {
    const IoResult<std::vector<std::string>> names = files_.list(directory_);
    RAFT_RETURN_IF_FAILED(names);
    std::map<std::uint64_t, Segment> known = std::exchange(segments_, {});
    extents_ = 0;
    for (const std::string& name : *names) {
        if (const std::optional<std::uint64_t> number = parse_wal_segment_name(name)) {
            segments_.insert(known.extract(*number));
            extents_ += segments_[*number].extents;
        }
    }
    return {};
}

// The newest segment keeps growing, so each step also continues in an older one.
IoResult<void> WalEntryReader::search() {
    RAFT_RETURN_IF_FAILED(list_segments());
    bool has_found = false;
    for (auto& [number, segment] : std::views::reverse(segments_)) {
        if (segment.is_searched) {
            continue;
        }
        const IoResult<bool> found = search_segment(number, segment);
        if (!is_missing(found.error())) {  // otherwise it was recycled after the listing
            RAFT_RETURN_IF_FAILED(found);
        }
        has_found = found && *found;
        if (number != segments_.rbegin()->first) {
            segment.is_searched = !has_found;
            return {};
        }
    }
    return has_found ? IoResult<void>() : make_error_code(boost::system::errc::bad_message);
}

IoResult<bool> WalEntryReader::search_segment(std::uint64_t number, Segment& segment) {
    const IoResult<std::unique_ptr<File>> file = open(number);
    RAFT_RETURN_IF_FAILED(file);
    std::string bytes;
    if (!segment.seed) {
        RAFT_RETURN_IF_FAILED((*file)->read_at(0, wal_segment_header_bytes, bytes));
        WalSegmentHeader header;
        if (decode_wal_segment_header(bytes, header) != WalHeaderVerdict::valid ||
            header.number != number) {
            return false;
        }
        segment.seed = wal_record_seed(header);
    }
    const std::uint32_t seed = *segment.seed;
    const std::uint64_t begin = segment.searched_bytes;
    // Most steps find nothing new in the newest segment, and reading one header is enough to
    // see that.
    RAFT_RETURN_IF_FAILED((*file)->read_at(begin, wal_record_header_bytes, bytes));
    if (!decode_wal_record_header(bytes, seed, begin)) {
        return false;
    }
    RAFT_RETURN_IF_FAILED((*file)->read_at(begin, step_bytes, bytes));
    while (segment.searched_bytes - begin < bytes.size()) {
        const auto record =
            decode_wal_record_header(std::string_view(bytes).substr(segment.searched_bytes - begin),
                                     seed, segment.searched_bytes);
        if (!record) {
            break;
        }
        add_record(segment, *record);
    }
    return true;
}

void WalEntryReader::add_segment(const WalReader& reader) {
    Segment& segment = segments_[reader.header().number] = {};
    segment.seed = wal_record_seed(reader.header());
    for (const WalRecord& record : reader.scan().records) {
        add_record(segment, record.header);
    }
}

void WalEntryReader::add_record(Segment& segment, const WalRecordHeader& record) {
    constexpr std::uint64_t exact_extent_bytes = 32U << 10;
    constexpr std::uint64_t rough_extent_bytes = 1U << 20;
    const std::uint64_t begin = segment.searched_bytes;
    const std::uint64_t end = segment.searched_bytes += wal_record_bytes(record.payload_bytes);
    if (record.type != WalRecordType::entry) {
        return;
    }
    std::vector<Run>& runs = segment.runs[record.group];
    if (runs.empty() || runs.back().range.term != record.term ||
        runs.back().range.last + 1 != record.index) {
        runs.push_back({{record.index, record.index, record.term}});
    }
    runs.back().range.last = record.index;
    std::vector<Extent>& extents = runs.back().extents;
    const auto extends = [&](const Extent& last) {
        return extents_ < extents_max_ ? last.end == begin && end - last.begin <= exact_extent_bytes
                                       : end - last.begin <= rough_extent_bytes;
    };
    if (!extents.empty() && extends(extents.back())) {
        extents.back().end = end;
    } else {
        extents.push_back({record.index, begin, end});
        ++segment.extents;
        ++extents_;
    }
}

}  // namespace cairn::raft
