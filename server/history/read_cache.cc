#include "server/history/read_cache.h"

#include <algorithm>
#include <utility>

#include "raft/core/invariant.h"

namespace cairn::history {
namespace {

// Building an index costs about this many full reads, and a single reader never needs one.
constexpr int full_reads_before_index = 3;
constexpr std::size_t unsealed_name_searches_max = 8;

fsm::Index replaced_index_of(const Record& record) {
    return record.kind == Record::Kind::updated ? record.ended_index : 0;
}

std::size_t cached_bytes_of(const ReadCache::File& file) {
    constexpr std::size_t overhead_bytes = 512;
    return overhead_bytes + file.footer_bytes + file.records.memory_bytes();
}

}  // namespace

void RecordIndex::Section::build(const std::vector<Record>& records, std::uint32_t offset) {
    std::vector<fsm::Index> replaced;
    rows.reserve(records.size());
    for (const Record& record : records) {
        const Extent extent{offset, static_cast<std::uint32_t>(record.bytes.size())};
        offset = extent.end();
        if (record.is_event()) {
            rows.push_back({extent,
                            {static_cast<std::uint32_t>(names.size()),
                             static_cast<std::uint32_t>(record.name.size())}});
            names += record.name;
            replaced.push_back(replaced_index_of(record));
        }
    }
    names.shrink_to_fit();
    index.extend(
        rows.size(), [this](std::size_t row) { return name_of(row); },
        [&](std::size_t row) { return replaced[row]; });
}

RecordIndex::Section& RecordIndex::section_of(const ChangeFile& file, int number) {
    sections_.resize(static_cast<std::size_t>(file.section_count()));
    Section& section = sections_[static_cast<std::size_t>(number)];
    const Extent whole = file.section_extent(number);
    if (section.bytes != whole.bytes) {
        section = {.bytes = whole.bytes};
    }
    return section;
}

IoResult<std::vector<Record>> RecordIndex::read(ChangeFile& file, int number,
                                                const fsm::ChangeFilter& filter) {
    Section& section = section_of(file, number);
    if (section.full_reads == full_reads_before_index) {
        std::vector<Extent> extents;
        for (const std::uint32_t row :
             section.index.find(filter, [&](std::size_t each) { return section.name_of(each); })) {
            extents.push_back(section.rows[row].record);
        }
        return file.read_extents(number, extents);
    }
    IoResult<std::vector<Record>> records = file.read_section(number);
    RAFT_RETURN_IF_FAILED(records);
    if (!filter.matches_all() && ++section.full_reads == full_reads_before_index) {
        section.build(*records, file.section_extent(number).offset);
    }
    std::erase_if(*records, [&](const Record& record) {
        return !record.is_event() || !filter.matches(record.name, replaced_index_of(record));
    });
    return records;
}

IoResult<std::vector<RecordIndex::Write>> RecordIndex::read_writes(ChangeFile& file,
                                                                   int number) const {
    const IoResult<std::vector<Record>> records = file.read_section(number);
    RAFT_RETURN_IF_FAILED(records);
    std::vector<Write> writes;
    std::uint32_t offset = file.section_extent(number).offset;
    for (const Record& record : *records) {
        const Extent extent{offset, static_cast<std::uint32_t>(record.bytes.size())};
        offset = extent.end();
        if (record.is_event() && record.kind != Record::Kind::deleted) {
            writes.push_back({record.end.index, hash_(record.name), extent});
        }
    }
    std::ranges::sort(writes, {},
                      [](const Write& each) { return std::pair(each.key(), each.record.offset); });
    return writes;
}

IoResult<fsm::Bytes> RecordIndex::written_in(ChangeFile& file, int number, std::string_view name,
                                             fsm::Index index) {
    std::optional<std::vector<Write>>& writes = section_of(file, number).writes;
    if (!writes) {
        IoResult<std::vector<Write>> all = read_writes(file, number);
        RAFT_RETURN_IF_FAILED(all);
        writes = std::move(*all);
    }
    const auto found =
        std::ranges::equal_range(*writes, std::pair(index, hash_(name)), {}, &Write::key);
    for (auto next = found.end(); next != found.begin();) {
        const IoResult<std::vector<Record>> one = file.read_extents(number, {&(--next)->record, 1});
        RAFT_RETURN_IF_FAILED(one);
        if (one->front().name == name) {
            std::optional<fsm::Event> event = event_of(one->front(), fsm::Bytes(""));
            return event ? IoResult<fsm::Bytes>(std::move(event->value.bytes)) : damage_error();
        }
    }
    return fsm::Bytes();
}

IoResult<fsm::Bytes> RecordIndex::written_bytes(ChangeFile& file, std::string_view name,
                                                fsm::Index index) {
    return file.keeping_views([&] {
        IoResult<fsm::Bytes> bytes = fsm::Bytes();
        int number = std::min(file.section_at({index, fsm::Cursor::whole_entry - 1}),
                              file.section_count() - 1);
        for (; number >= 0 && file.before_section(number + 1).place.index >= index; --number) {
            bytes = written_in(file, number, name, index);
            if (!bytes || *bytes) {
                break;
            }
        }
        return bytes;
    });
}

bool RecordIndex::should_search_names(const ChangeFile& file) {
    return !file.footer().pages().empty() || ++name_searches_ <= unsealed_name_searches_max;
}

std::size_t RecordIndex::memory_bytes() const {
    std::size_t bytes = sections_.capacity() * sizeof(Section);
    for (const Section& section : sections_) {
        bytes += section.rows.capacity() * (sizeof(Row) + fsm::NameIndex::bytes_per_change) +
                 section.names.capacity() +
                 (section.writes ? section.writes->capacity() * sizeof(Write) : 0);
    }
    return bytes;
}

ReadCache::File ReadCache::take(std::uint64_t id) {
    const auto found = by_id_.extract(id);
    if (!found) {
        return {id};
    }
    File file = std::move(*found.mapped());
    files_.erase(found.mapped());
    bytes_ -= cached_bytes_of(file);
    return file;
}

void ReadCache::put(File file, std::size_t bytes_max) {
    const std::uint64_t id = file.id;
    RAFT_ASSERT(!by_id_.contains(id));
    bytes_ += cached_bytes_of(file);
    by_id_[id] = files_.insert(files_.end(), std::move(file));
    while (bytes_ > bytes_max) {
        take(files_.front().id);
    }
    pages_.set_limit(bytes_max - bytes_);
}

}  // namespace cairn::history
