#include "server/history/read_cache.h"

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

IoResult<std::vector<Record>> RecordIndex::read(ChangeFile& file, int number,
                                                const fsm::ChangeFilter& filter) {
    sections_.resize(static_cast<std::size_t>(file.section_count()));
    Section& section = sections_[static_cast<std::size_t>(number)];
    const Extent whole = file.section_extent(number);
    if (section.bytes != whole.bytes) {
        section = {.bytes = whole.bytes};
    }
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
        section.build(*records, whole.offset);
    }
    std::erase_if(*records, [&](const Record& record) {
        return !record.is_event() || !filter.matches(record.name, replaced_index_of(record));
    });
    return records;
}

bool RecordIndex::should_search_names(const ChangeFile& file) {
    return !file.footer().pages().empty() || ++name_searches_ <= unsealed_name_searches_max;
}

std::size_t RecordIndex::memory_bytes() const {
    std::size_t bytes = sections_.capacity() * sizeof(Section);
    for (const Section& section : sections_) {
        bytes += section.rows.capacity() * (sizeof(Row) + fsm::NameIndex::bytes_per_change) +
                 section.names.capacity();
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
