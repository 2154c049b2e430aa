#include "raft/disk/wal_entry_reader.h"

#include <algorithm>
#include <iterator>

#include "raft/disk/wal_reader.h"

namespace cairn::raft {

IoResult<std::vector<Entry>> WalEntryReader::read(const EntryRange& wanted, std::size_t bytes_max) {
    Cursor cursor = std::prev(cursors_.upper_bound(wanted.first))->second;
    std::uint32_t seed = 0;
    const IoResult<std::unique_ptr<File>> file = open_segment(cursor, seed);
    RAFT_RETURN_IF_FAILED(file);
    IoResult<std::vector<Entry>> entries = scan(**file, seed, wanted, bytes_max, cursor);
    if (entries) {
        cursors_[wanted.first + entries->size()] = cursor;
    }
    return entries;
}

void WalEntryReader::forget_before(Index index) {
    const auto later = cursors_.upper_bound(index);
    cursors_.begin()->second = std::prev(later)->second;
    cursors_.erase(std::next(cursors_.begin()), later);
}

// Skips the segments that have been recycled, also since the listing.
IoResult<std::unique_ptr<File>> WalEntryReader::open_segment(Cursor& cursor, std::uint32_t& seed) {
    const IoResult<std::vector<std::string>> names = files_.list(directory_);
    RAFT_RETURN_IF_FAILED(names);
    for (const std::string& name : *names) {
        const std::optional<std::uint64_t> number = parse_wal_segment_name(name);
        if (!number || *number < cursor.segment) {
            continue;
        }
        auto file = files_.open(directory_ + "/" + name, FileSystem::OpenMode::read);
        if (!file && is_missing(file.error())) {
            continue;
        }
        RAFT_RETURN_IF_FAILED(file);
        std::string block;
        RAFT_RETURN_IF_FAILED((*file)->read_at(0, wal_segment_header_bytes, block));
        WalSegmentHeader header;
        if (decode_wal_segment_header(block, header) == WalHeaderVerdict::valid &&
            header.number == *number) {
            cursor = *number == cursor.segment ? cursor : Cursor{*number};
            seed = wal_record_seed(header);
            return file;
        }
    }
    return make_error_code(boost::system::errc::no_such_file_or_directory);
}

// A record that isn't intact ends its segment. If a wanted entry is lost with it, the next one
// shows the gap.
IoResult<std::vector<Entry>> WalEntryReader::scan(File& file, std::uint32_t seed,
                                                  const EntryRange& wanted, std::size_t bytes_max,
                                                  Cursor& cursor) const {
    std::string bytes;
    RAFT_RETURN_IF_FAILED(file.read_at(cursor.offset, step_bytes + wal_record_header_bytes, bytes));
    std::vector<Entry> entries;
    PayloadBlocks payloads;
    std::size_t payload_bytes = 0;
    const std::uint64_t begin = cursor.offset;
    while (cursor.offset < begin + step_bytes && wanted.first + entries.size() <= wanted.last) {
        std::string_view rest = bytes;
        rest.remove_prefix(std::min<std::size_t>(cursor.offset - begin, rest.size()));
        const auto header = decode_wal_record_header(rest, seed, cursor.offset);
        if (!header || header->type == WalRecordType::end_of_segment) {
            cursor = {cursor.segment + 1};
            file.drop_cache();  // cached pages would slow down direct writes after its recycling
            break;
        }
        const std::uint64_t record_bytes = wal_record_bytes(header->payload_bytes);
        const Index next = wanted.first + entries.size();
        if (header->type == WalRecordType::entry && header->group == group_ &&
            header->term == wanted.term && header->index >= next) {
            payload_bytes += header->payload_bytes;
            if (payload_bytes > bytes_max && !entries.empty()) {
                break;
            }
            if (record_bytes > rest.size()) {  // the record extends past the buffer
                RAFT_RETURN_IF_FAILED(file.read_at(cursor.offset, record_bytes, bytes));
                rest = bytes;
            }
            const std::optional<WalRecord> record = read_wal_record(rest, seed, cursor.offset);
            if (!record || header->index != next) {
                return make_error_code(boost::system::errc::bad_message);
            }
            entries.push_back({next, header->term, header->stamp_ns, header->kind,
                               payloads.copy_of(record->payload)});
        }
        cursor.offset += record_bytes;
    }
    return entries;
}

}  // namespace cairn::raft
