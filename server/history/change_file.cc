#include "server/history/change_file.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "raft/base/crc32c.h"
#include "raft/core/little_endian.h"
#include "server/history/index_pages.h"

namespace cairn::history {
namespace {

using server::v1::HistoryFooter;

// A system call takes about as long as reading this much more.
constexpr std::uint32_t read_call_bytes = 2048;

std::uint64_t next_file_id() {
    static std::atomic<std::uint64_t> last_id = 0;
    return ++last_id;
}

class SealedFile final : public ChangeFile {
 public:
    SealedFile(raft::FileSystem& files, std::string path, IndexPageCache* pages)
        : files_(files), path_(std::move(path)), pages_(pages) {}

    IoResult<void> read_footer();
    IoResult<void> visit_names(std::string_view first, const NameVisitor& visit) override;
    IoResult<std::int64_t> created_in(const fsm::NameRange& names) override;

 private:
    IoResult<void> open_file();
    IoResult<void> reopen() override;
    IoResult<std::shared_ptr<const IndexPage>> page_at(int number);
    // The page that would have this name.
    int page_of(std::string_view name) const;
    // Returns false if the visitor did.
    IoResult<bool> visit_page(int number, std::string_view first, const NameVisitor& visit);
    // The sum of NameSummary::created of the names that come first.
    IoResult<std::int64_t> created_while(int page,
                                         const std::function<bool(std::string_view)>& comes_first);

    raft::FileSystem& files_;
    const std::string path_;
    IndexPageCache* const pages_;
    std::string trailer_;  // the last bytes, which reopen() compares
};

IoResult<void> SealedFile::open_file() {
    IoResult<std::unique_ptr<raft::File>> file =
        files_.open(path_, raft::FileSystem::OpenMode::read);
    RAFT_RETURN_IF_FAILED(file);
    file_ = std::move(*file);
    return {};
}

IoResult<void> SealedFile::reopen() {
    RAFT_RETURN_IF_FAILED(open_file());
    std::string trailer;
    RAFT_RETURN_IF_FAILED(read_into(trailer, file_bytes_ - trailer_.size(), trailer_.size()));
    return trailer == trailer_ ? IoResult<void>() : damage_error();
}

IoResult<void> SealedFile::read_footer() {
    constexpr std::size_t trailer_bytes = 8 + file_magic.size();
    RAFT_RETURN_IF_FAILED(open_file());
    const IoResult<std::uint64_t> size = file_->size();
    RAFT_RETURN_IF_FAILED(size);
    file_bytes_ = *size;
    if (*size < trailer_bytes) {
        return damage_error();
    }
    const IoResult<std::string_view> trailer = read(*size - trailer_bytes, trailer_bytes);
    RAFT_RETURN_IF_FAILED(trailer);
    trailer_ = *trailer;
    const auto bytes = raft::get_little_endian<std::uint32_t>(trailer->data());
    const auto crc = raft::get_little_endian<std::uint32_t>(trailer->data() + 4);
    constexpr std::uint64_t footer_bytes_max = std::uint64_t{16} << 20;
    if (!trailer->ends_with(file_magic) ||
        bytes > std::min(*size - trailer_bytes, footer_bytes_max)) {
        return damage_error();
    }
    const IoResult<std::string_view> footer = read(*size - trailer_bytes - bytes, bytes);
    RAFT_RETURN_IF_FAILED(footer);
    if (raft::crc32c(*footer) != crc ||
        !footer_.ParseFromArray(footer->data(), static_cast<int>(footer->size())) ||
        section_count() > sections_max) {
        return damage_error();
    }
    return {};
}

int SealedFile::page_of(std::string_view name) const {
    const auto& pages = footer_.pages();
    const auto next = std::partition_point(
        pages.begin(), pages.end(), [name](const auto& page) { return page.first_name() <= name; });
    return std::max(static_cast<int>(next - pages.begin()) - 1, 0);
}

IoResult<std::shared_ptr<const IndexPage>> SealedFile::page_at(int number) {
    if (auto cached = pages_ != nullptr ? pages_->find({id(), number}) : nullptr) {
        return cached;
    }
    const HistoryFooter::IndexPage& extent = footer_.pages(number);
    std::string bytes;
    RAFT_RETURN_IF_FAILED(read_into(bytes, extent.offset(), extent.bytes()));
    raft::ByteReader checked(bytes);
    const auto crc = checked.number<std::uint32_t>();
    if (crc != raft::crc32c(checked.rest(), extent.offset())) {
        return damage_error();
    }
    auto page = std::make_shared<const IndexPage>(std::string(checked.rest()));
    if (pages_ != nullptr) {
        pages_->add({id(), number}, page);
    }
    return page;
}

IoResult<bool> SealedFile::visit_page(int number, std::string_view first,
                                      const NameVisitor& visit) {
    const IoResult<std::shared_ptr<const IndexPage>> page = page_at(number);
    if (!page) {
        return {boost::system::in_place_error, page.error()};
    }
    read_cost_ += read_call_bytes;  // a cached page takes time too
    return (*page)->visit(first, visit);
}

IoResult<void> SealedFile::visit_names(std::string_view first, const NameVisitor& visit) {
    for (int number = page_of(first); number < footer_.pages_size(); ++number) {
        const IoResult<bool> goes_on = visit_page(number, first, visit);
        RAFT_RETURN_IF_FAILED(goes_on);
        if (!*goes_on) {
            break;
        }
    }
    return {};
}

IoResult<std::int64_t> SealedFile::created_while(
    int page, const std::function<bool(std::string_view)>& comes_first) {
    std::int64_t sum = footer_.pages(page).created_before();
    RAFT_RETURN_IF_FAILED(
        visit_page(page, "", [&](std::string_view name, const NameSummary& summary) {
            sum += comes_first(name) ? summary.created : 0;
            return true;
        }));
    return sum;
}

IoResult<std::int64_t> SealedFile::created_in(const fsm::NameRange& names) {
    if (footer_.pages().empty() || !names.ends_after(names.first)) {
        return 0;
    }
    const int last_page = names.is_open() ? footer_.pages_size() - 1
                                          : page_of(names.is_one() ? names.first : names.end);
    const IoResult<std::int64_t> with_range =
        created_while(last_page, [&](std::string_view name) { return names.ends_after(name); });
    RAFT_RETURN_IF_FAILED(with_range);
    const IoResult<std::int64_t> before = created_while(
        page_of(names.first), [&](std::string_view name) { return name < names.first; });
    RAFT_RETURN_IF_FAILED(before);
    return *with_range - *before;
}

}  // namespace

boost::system::error_code damage_error() {
    return boost::system::errc::make_error_code(boost::system::errc::bad_message);
}

boost::system::error_code lost_source_error() {
    return boost::system::errc::make_error_code(boost::system::errc::no_link);
}

IoResult<std::unique_ptr<ChangeFile>> ChangeFile::open(raft::FileSystem& files,
                                                       const std::string& path,
                                                       IndexPageCache* pages) {
    auto sealed = std::make_unique<SealedFile>(files, path, pages);
    RAFT_RETURN_IF_FAILED(sealed->read_footer());
    return std::unique_ptr<ChangeFile>(std::move(sealed));
}

ChangeFile::ChangeFile() : id_(next_file_id()) {}

void ChangeFile::close() {
    file_.reset();
    std::string().swap(read_bytes_);
    read_cost_ = 0;
}

std::size_t ChangeFile::footer_memory_bytes() const {
    constexpr std::size_t entry_bytes = 112;
    const int entries = footer_.sections_size() + footer_.pages_size() + footer_.authors_size() +
                        footer_.clock_steps_size();
    return footer_.ByteSizeLong() + entry_bytes * static_cast<std::size_t>(entries);
}

fsm::TimedCursor ChangeFile::before_section(int number) const {
    return number == section_count() ? last() : decode_place(footer_.sections(number).after());
}

int ChangeFile::section_at(const fsm::Cursor& place) const {
    int number = std::max(section_count() - 1, 0);
    while (number > 0 && before_section(number).place > place) {
        --number;
    }
    return number;
}

IoResult<void> ChangeFile::read_into(std::string& out, std::uint64_t offset, std::uint64_t bytes) {
    if (!file_) {
        RAFT_RETURN_IF_FAILED(reopen());
    }
    read_cost_ += read_call_bytes + bytes;
    RAFT_RETURN_IF_FAILED(file_->read_at(offset, bytes, out));
    return out.size() == bytes ? IoResult<void>() : damage_error();
}

IoResult<std::string_view> ChangeFile::read(std::uint64_t offset, std::uint64_t bytes) {
    RAFT_RETURN_IF_FAILED(read_into(read_bytes_, offset, bytes));
    return std::string_view(read_bytes_);
}

Extent ChangeFile::section_extent(int number) const {
    const std::uint32_t begin = footer_.sections(number).offset();
    const std::uint32_t end = number + 1 == section_count() ? footer_.records_bytes()
                                                            : footer_.sections(number + 1).offset();
    return {begin, end - begin};
}

IoResult<std::vector<Record>> ChangeFile::read_section(int number) {
    const Extent whole = section_extent(number);
    return read_extents(number, {&whole, 1});
}

// Reads the extents into read_bytes_. Nearby extents share a system call.
IoResult<void> ChangeFile::gather(std::span<const Extent> extents) {
    if (extents.size() == 1) {
        return read_into(read_bytes_, extents.front().offset, extents.front().bytes);
    }
    read_bytes_.clear();
    for (std::string run; !extents.empty();) {
        std::size_t count = 1;
        while (count < extents.size() &&
               extents[count].offset - extents[count - 1].end() <= read_call_bytes) {
            ++count;
        }
        const std::uint32_t begin = extents.front().offset;
        RAFT_RETURN_IF_FAILED(read_into(run, begin, extents[count - 1].end() - begin));
        for (const Extent& extent : extents.first(count)) {
            read_bytes_.append(run, extent.offset - begin, extent.bytes);
        }
        extents = extents.subspan(count);
    }
    return {};
}

IoResult<std::vector<Record>> ChangeFile::read_extents(int number,
                                                       std::span<const Extent> extents) {
    RAFT_RETURN_IF_FAILED(gather(extents));
    std::string_view bytes = read_bytes_;
    std::vector<Record> records;
    const fsm::Cursor limit = before_section(number + 1).place;
    for (fsm::Cursor place = before_section(number).place; !bytes.empty();) {
        const std::optional<Record> record = take_record(bytes);
        if (!record || record->end <= place || record->end > limit) {
            return damage_error();
        }
        place = record->end;
        records.push_back(*record);
    }
    return records;
}

IoResult<Record> ChangeFile::read_record(std::uint32_t offset) {
    constexpr std::uint64_t usual_bytes = 512;
    const std::uint64_t bytes_max = footer_.records_bytes() - offset;
    IoResult<std::string_view> bytes = read(offset, std::min(usual_bytes, bytes_max));
    if (bytes && bytes->size() == usual_bytes && record_bytes(*bytes) > usual_bytes) {
        bytes = read(offset, std::min(record_bytes(*bytes), bytes_max));
    }
    RAFT_RETURN_IF_FAILED(bytes);
    const std::optional<Record> record = take_record(*bytes);
    return record ? IoResult<Record>(*record) : damage_error();
}

IoResult<SectionMask> ChangeFile::sections_with(const fsm::NameRange& names,
                                                std::size_t names_max) {
    if (section_count() == 0 || (names.first.empty() && names.is_open())) {
        return all_sections;
    }
    const SectionMask all = all_sections >> static_cast<unsigned>(sections_max - section_count());
    SectionMask found = 0;
    RAFT_RETURN_IF_FAILED(
        visit_names(names.first, [&](std::string_view name, const NameSummary& summary) {
            const bool goes_on = found != all && names.ends_after(name);
            found |= !goes_on ? 0 : names_max-- == 0 ? all : summary.sections;
            return goes_on;
        }));
    return found;
}

SectionMask ChangeFile::sections_by(std::string_view author) const {
    const auto& authors = footer_.authors();
    const auto found = std::find_if(authors.begin(), authors.end(),
                                    [author](const auto& each) { return each.name() == author; });
    return found == authors.end() ? 0 : found->sections();
}

}  // namespace cairn::history
