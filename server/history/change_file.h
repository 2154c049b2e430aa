// One file of the history, for reading. It has all records between two places, and never changes
// once it is sealed (file_writer.h):
//
//   records  name index  footer  footer_bytes:4 crc:4 magic:8
//
// The records (record.h) form up to 64 sections, so that one number can say which sections have a
// name or an author. The name index is sorted, in pages with a CRC32C in front; an entry is a name
// and the varints of its NameSummary. The footer is a HistoryFooter of history.proto.
//
// A *digest* has this format too, but no records. Its sections stand for up to 64 files in a row,
// so that a reader can skip the files that lack a name. Its offsets of records mean nothing.
//
// For one thread. Every byte is checked when it is read; damage is the error bad_message.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/values/name_range.h"
#include "raft/disk/file_system.h"
#include "server/history/record.h"

namespace cairn::history {

using raft::IoResult;
using SectionMask = std::uint64_t;

inline constexpr int sections_max = 64;
static_assert(sections_max == 8 * sizeof(SectionMask), "one bit for each section");
inline constexpr SectionMask all_sections = UINT64_MAX;
inline constexpr std::string_view file_magic = "CairnHS1";

boost::system::error_code damage_error();
// The archive lacks the file with a record's source.
boost::system::error_code lost_source_error();

inline bool has_section(SectionMask sections, int number) {
    return ((sections >> static_cast<unsigned>(number)) & 1U) != 0;
}

// What one file has about a name.
struct NameSummary {
    SectionMask sections = 0;
    fsm::Index ended_index = 0;  // of its first record
    std::uint32_t offset = 0;    // of that record
    std::int32_t created = 0;    // creations minus deletions; 0 for a reserved name
};

struct Extent {
    std::uint32_t offset = 0;
    std::uint32_t bytes = 0;

    std::uint32_t end() const { return offset + bytes; }
};

class IndexPageCache;

class ChangeFile {
 public:
    // Returns false if no later name is of interest.
    using NameVisitor = std::function<bool(std::string_view, const NameSummary&)>;

    // Opens a sealed one. `files` and `pages` must outlive its reads.
    static IoResult<std::unique_ptr<ChangeFile>> open(raft::FileSystem& files,
                                                      const std::string& path,
                                                      IndexPageCache* pages = nullptr);
    virtual ~ChangeFile() = default;

    // Releases the descriptor and the buffer. A sealed file opens again when a read needs the disk.
    // A different file at its path then counts as damage.
    virtual void close();
    // The id is unique within this process, and is never reused.
    std::uint64_t id() const { return id_; }
    bool is_open() const { return file_ != nullptr; }
    // The bytes that were read since it was opened, plus a charge for each system call.
    std::uint64_t read_cost() const { return read_cost_; }
    // Counts what its records have cost in other files.
    void add_read_cost(std::uint64_t cost) { read_cost_ += cost; }

    const server::v1::HistoryFooter& footer() const { return footer_; }
    std::size_t footer_memory_bytes() const;  // roughly
    fsm::TimedCursor after() const { return decode_place(footer_.after()); }
    fsm::TimedCursor last() const { return decode_place(footer_.last()); }
    std::uint64_t file_bytes() const { return file_bytes_; }  // of one that was opened
    int section_count() const { return footer_.sections_size(); }
    // The place before a section; for section_count(), the end of the file.
    fsm::TimedCursor before_section(int number) const;
    // The last section that begins at or before this place; 0 if there is none.
    int section_at(const fsm::Cursor& place) const;
    Extent section_extent(int number) const;

    // The views are valid until the next read.
    IoResult<std::vector<Record>> read_section(int number);
    // Reads parts of a section. They are in order, and consist of whole records.
    IoResult<std::vector<Record>> read_extents(int number, std::span<const Extent> extents);
    IoResult<Record> read_record(std::uint32_t offset);
    // The views from earlier reads survive the reads in `job`. Its own views end with it.
    auto keeping_views(const auto& job) {
        std::string kept;
        kept.swap(read_bytes_);
        auto result = job();
        kept.swap(read_bytes_);
        return result;
    }

    // Those that have a name of the range. It returns all if the range is that of all names, or if
    // the file has more than `names_max` of its names.
    IoResult<SectionMask> sections_with(const fsm::NameRange& names,
                                        std::size_t names_max = SIZE_MAX);
    SectionMask sections_by(std::string_view author) const;
    // Visits the names from `first` on, in no certain order.
    virtual IoResult<void> visit_names(std::string_view first, const NameVisitor& visit) = 0;
    // The sum of NameSummary::created.
    virtual IoResult<std::int64_t> created_in(const fsm::NameRange& names) = 0;

 protected:
    ChangeFile();
    // Makes file_ readable. A read calls it if there is none.
    virtual IoResult<void> reopen() = 0;
    IoResult<void> read_into(std::string& out, std::uint64_t offset, std::uint64_t bytes);
    IoResult<std::string_view> read(std::uint64_t offset, std::uint64_t bytes);

    std::unique_ptr<raft::File> file_;
    std::uint64_t file_bytes_ = 0;
    server::v1::HistoryFooter footer_;
    std::uint64_t read_cost_ = 0;

 private:
    IoResult<void> gather(std::span<const Extent> extents);

    const std::uint64_t id_;
    std::string read_bytes_;
};

}  // namespace cairn::history
