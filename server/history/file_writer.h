// Writes one file of the history (change_file.h). Its name index is in memory until it is sealed.
// It can be read from open_for_reading() until the next add() or close().
//
// For one thread. Only flush() and open_for_reading() may be repeated after an error. A file that
// isn't sealed is deleted with it.
#pragma once

#include <cstdint>
#include <memory_resource>
#include <span>
#include <string>
#include <string_view>

#include <boost/unordered/unordered_flat_map.hpp>

#include "fsm/values/name_hash.h"
#include "server/history/change_file.h"

namespace cairn::history {

struct FileOptions {
    raft::FileSystem* files = nullptr;
    std::string directory;
    std::uint64_t disk_id = 0;
    bool sync = true;
    std::uint64_t file_bytes = std::uint64_t{16} << 20;  // of its records, about
};

struct IndexEntry {
    std::string_view name;
    const NameSummary* summary = nullptr;
};

class FileWriter final : public ChangeFile {
 public:
    // Creates the file with its first record. `name` is the one that it has until it is sealed.
    FileWriter(const FileOptions& options, std::string_view name, const fsm::TimedCursor& after);
    ~FileWriter() override;
    FileWriter(const FileWriter&) = delete;
    FileWriter& operator=(const FileWriter&) = delete;

    // Records come in their order. These views have come from record_of() or take_record().
    IoResult<void> add(const Record& record, const fsm::Event& event);
    IoResult<void> add(const Record& record);
    // A digest gets its files, and then the pages of its index, both in order.
    void add_digested(const ChangeFile& file);
    IoResult<void> add_page(std::span<const IndexEntry> entries);
    // No record is missing up to this place.
    void advance(const fsm::TimedCursor& last) { last_ = last; }
    const fsm::TimedCursor& end() const { return last_; }
    // Whether `path` is the file that this writer has created, and not one that another has left.
    bool owns(const std::string& path) const { return is_created_ && path == path_; }
    // It takes more records all the same, but its index gets large.
    bool is_full() const;
    std::uint64_t bytes() const { return written_bytes_ + buffer_.size(); }
    // The memory of its index, roughly.
    std::size_t index_bytes() const;

    IoResult<void> flush();
    IoResult<void> open_for_reading();
    // Releases the descriptor and the empty buffers. The next write opens the file again.
    void close() override;
    // Makes it durable under this name, in the same directory.
    IoResult<void> seal(const std::string& name);

    IoResult<void> visit_names(std::string_view first, const NameVisitor& visit) override;
    IoResult<std::int64_t> created_in(const fsm::NameRange& names) override;

 private:
    IoResult<void> reopen() override { return open_file(); }
    void note(const Record& record);
    void note_source(const Record& record);
    void note_author(std::string_view name);
    SectionMask last_section() const;
    bool is_section_full() const;
    IoResult<void> open_file();
    IoResult<void> write_buffer(std::size_t bytes_min);
    IoResult<void> write_index();

    const FileOptions options_;
    const std::string path_;
    fsm::TimedCursor last_;
    std::string buffer_;
    std::uint64_t written_bytes_ = 0;
    std::size_t section_records_ = 0;
    std::int32_t paged_created_ = 0;  // the sum over the pages so far
    std::pmr::monotonic_buffer_resource name_memory_;
    std::span<char> spare_name_;  // in name_memory_, and not in use
    std::size_t name_bytes_ = 0;
    boost::unordered_flat_map<std::string_view, NameSummary, fsm::NameHash> names_;
    // Views of the footer's names.
    boost::unordered_flat_map<std::string_view, server::v1::HistoryFooter::Author*, fsm::NameHash>
        authors_;
    bool is_created_ = false;
    bool is_sealed_ = false;
};

}  // namespace cairn::history
