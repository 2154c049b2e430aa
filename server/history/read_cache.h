// What readers have learned about the files of the history, so that the next readers pay only for
// the records that they get. It holds no values and no descriptors. For the history thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/history/name_index.h"
#include "fsm/values/name_hash.h"
#include "server/history/change_file.h"
#include "server/history/index_pages.h"

namespace cairn::history {

// A file's own index leads from names to sections. This one leads on to records, in the sections
// that are read repeatedly.
class RecordIndex {
 public:
    // Returns the matching events of a section, in order. The views are valid until the next read.
    IoResult<std::vector<Record>> read(ChangeFile& file, int number,
                                       const fsm::ChangeFilter& filter);
    // Returns the bytes that this entry wrote to the name last, or null if the file has no such
    // record. The views of earlier reads stay valid.
    IoResult<fsm::Bytes> written_bytes(ChangeFile& file, std::string_view name, fsm::Index index);
    // Whether to search the file's own index. Until the file is sealed, each search scans all its
    // names, which is worthwhile only for the first few readers.
    bool should_search_names(const ChangeFile& file);
    std::size_t memory_bytes() const;

 private:
    struct Row {
        Extent record;
        Extent name;  // in Section::names
    };
    struct Write {
        fsm::Index index = 0;
        std::size_t name_hash = 0;
        Extent record = {};

        auto key() const { return std::pair(index, name_hash); }
    };
    struct Section {
        std::string_view name_of(std::size_t row) const {
            return std::string_view(names).substr(rows[row].name.offset, rows[row].name.bytes);
        }
        void build(const std::vector<Record>& records, std::uint32_t offset);

        std::uint32_t bytes = 0;  // the last section of a file can grow
        int full_reads = 0;
        std::vector<Row> rows = {};  // the events
        std::string names = {};
        fsm::NameIndex index = {};
        std::optional<std::vector<Write>> writes = {};  // by key(), and then in their order
    };

    Section& section_of(const ChangeFile& file, int number);
    IoResult<std::vector<Write>> read_writes(ChangeFile& file, int number) const;
    IoResult<fsm::Bytes> written_in(ChangeFile& file, int number, std::string_view name,
                                    fsm::Index index);

    fsm::NameHash hash_;
    std::vector<Section> sections_;
    std::size_t name_searches_ = 0;
};

// All stores of a node share one cache. It evicts the least recently used files, so deleted files
// leave it eventually.
class ReadCache {
 public:
    struct File {
        std::uint64_t id = 0;
        std::unique_ptr<ChangeFile> sealed = {};  // closed; it has the parsed footer
        std::size_t footer_bytes = 0;
        RecordIndex records = {};
    };

    // Takes a file out for one read. It is empty if the cache doesn't have this ChangeFile::id().
    File take(std::uint64_t id);
    // The pages get what the files leave of `bytes_max`, because a page is cheaper to read again.
    void put(File file, std::size_t bytes_max);
    IndexPageCache& pages() { return pages_; }
    std::size_t memory_bytes() const { return bytes_ + pages_.memory_bytes(); }

 private:
    std::list<File> files_;  // the most recently used one is last
    std::map<std::uint64_t, std::list<File>::iterator> by_id_;
    std::size_t bytes_ = 0;  // without the pages
    IndexPageCache pages_;
};

}  // namespace cairn::history
