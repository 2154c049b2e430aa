#include "server/history/file_writer.h"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "fsm/work_limit.h"
#include "raft/base/crc32c.h"
#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"
#include "server/history/file_span.h"
#include "server/history/timeline.h"
#include "server/history/varint.h"

namespace cairn::history {
namespace {

// These two limit the memory of the index.
constexpr fsm::WorkLimit section_records_max(512, 1);
constexpr std::size_t index_name_bytes_max = std::size_t{2} << 20;
constexpr fsm::WorkLimit index_page_names(128, 1);
constexpr std::size_t write_buffer_bytes = std::size_t{128} << 10;

// The writers of all stores share one buffer between their jobs. On a small machine, a new one for
// each job would cost a page fault for every 4 KiB.
thread_local std::string spare_write_buffer;

}  // namespace

FileWriter::FileWriter(const FileOptions& options, std::string_view name,
                       const fsm::TimedCursor& after)
    : options_(options), path_(options.directory + "/" + std::string(name)), last_(after) {
    footer_.set_disk_id(options.disk_id);
    encode_place(after, *footer_.mutable_after());
    encode_place(after, *footer_.mutable_last());
}

FileWriter::~FileWriter() {
    file_.reset();
    if (is_created_ && !is_sealed_) {
        (void)options_.files->remove(path_);  // otherwise the next file of this name does it
    }
}

bool FileWriter::is_section_full() const {
    return section_count() == 0 || section_records_ >= section_records_max.get() ||
           bytes() - footer_.sections().rbegin()->offset() >= options_.file_bytes / sections_max;
}

bool FileWriter::is_full() const {
    return (section_count() == sections_max && is_section_full()) ||
           bytes() >= options_.file_bytes || name_bytes_ >= index_name_bytes_max;
}

std::size_t FileWriter::index_bytes() const {
    constexpr std::size_t footer_entry_bytes = 160;
    return name_bytes_ + name_bytes_ / 2 + names_.bucket_count() * sizeof(*names_.begin()) +
           (authors_.size() + static_cast<std::size_t>(section_count())) * footer_entry_bytes;
}

// Before its bytes are appended.
void FileWriter::note(const Record& record) {
    if (buffer_.empty() && buffer_.capacity() < spare_write_buffer.capacity()) {
        buffer_.swap(spare_write_buffer);
    }
    if (is_section_full() && section_count() < sections_max) {
        server::v1::HistoryFooter::Section& section = *footer_.add_sections();
        section.set_offset(static_cast<std::uint32_t>(bytes()));
        section.set_earliest_ns(record.time_ns);
        encode_place(last_, *section.mutable_after());
        section_records_ = 0;
    }
    server::v1::HistoryFooter::Section& section = *footer_.mutable_sections()->rbegin();
    section.set_earliest_ns(std::min(section.earliest_ns(), record.time_ns));
    ++section_records_;
    last_ = {record.end, record.time_ns};
    if (!record.is_event()) {
        if (const std::optional<server::v1::ClockStep> step = clock_step_of(record)) {
            *footer_.add_clock_steps() = *step;
        }
        return;
    }
    if (record.omits_ended_bytes()) {
        note_source(record);
    }
    // Copying first saves a second search for a new name. The next name reuses a needless copy.
    const std::size_t size = record.name.size();
    if (spare_name_.size() <= size) {
        spare_name_ = {static_cast<char*>(name_memory_.allocate(size + 1, 1)), size + 1};
        name_bytes_ += size;
    }
    record.name.copy(spare_name_.data(), size);
    const NameSummary first{.ended_index = record.ended_index,
                            .offset = static_cast<std::uint32_t>(bytes())};
    const auto [entry, is_new] = names_.try_emplace({spare_name_.data(), size}, first);
    spare_name_ = spare_name_.subspan(is_new ? size : 0);
    NameSummary& summary = entry->second;
    summary.sections |= last_section();
    summary.created += fsm::is_reserved(record.name) ? 0 : record.created();
    if (!record.by.empty()) {
        note_author(record.by);
    }
}

void FileWriter::note_source(const Record& record) {
    if (record.ended_index <= footer_.after().index()) {
        const fsm::Index first = footer_.first_source_index();
        footer_.set_first_source_index(first == 0 ? record.ended_index
                                                  : std::min(first, record.ended_index));
        encode_place({{record.end.index}, record.time_ns}, *footer_.mutable_last_referrer());
        footer_.set_omitted_bytes(footer_.omitted_bytes() + record.omitted_bytes);
    }
}

void FileWriter::note_author(std::string_view name) {
    auto author = authors_.find(name);
    if (author == authors_.end()) {
        server::v1::HistoryFooter::Author* const added = footer_.add_authors();
        added->set_name(std::string(name));
        author = authors_.emplace(added->name(), added).first;
    }
    author->second->set_sections(author->second->sections() | last_section());
}

SectionMask FileWriter::last_section() const {
    return SectionMask{1} << static_cast<unsigned>(section_count() - 1);
}

void FileWriter::add_digested(const ChangeFile& file) {
    RAFT_ASSERT(section_count() < sections_max && file.after().place == last_.place);
    server::v1::HistoryFooter::Section& section = *footer_.add_sections();
    section.set_earliest_ns(span_of(file, 0).earliest_ns);
    encode_place(file.after(), *section.mutable_after());
    for (const server::v1::HistoryFooter::Author& author : file.footer().authors()) {
        note_author(author.name());
    }
    last_ = file.last();
}

IoResult<void> FileWriter::add(const Record& record, const fsm::Event& event) {
    RAFT_ASSERT(record.end > last_.place);
    note(record);
    append_record(record, event, buffer_);
    return write_buffer(write_buffer_bytes);
}

IoResult<void> FileWriter::add(const Record& record) {
    note(record);
    buffer_ += record.bytes;
    return write_buffer(write_buffer_bytes);
}

IoResult<void> FileWriter::open_file() {
    using OpenMode = raft::FileSystem::OpenMode;
    if (file_) {
        return {};
    }
    raft::FileSystem& files = *options_.files;
    if (!is_created_) {
        RAFT_RETURN_IF_FAILED(files.create_directories(options_.directory));
        (void)files.remove(path_);  // if it is left over; if that fails, so does open()
    }
    auto opened = files.open(path_, is_created_ ? OpenMode::read_write : OpenMode::create_new);
    RAFT_RETURN_IF_FAILED(opened);
    file_ = std::move(*opened);
    is_created_ = true;
    return {};
}

IoResult<void> FileWriter::open_for_reading() {
    RAFT_RETURN_IF_FAILED(flush());
    return is_created_ ? open_file() : IoResult<void>();
}

void FileWriter::close() {
    ChangeFile::close();
    if (buffer_.empty() && buffer_.capacity() > spare_write_buffer.capacity() &&
        buffer_.capacity() <= 4 * write_buffer_bytes) {
        buffer_.swap(spare_write_buffer);
    }
    buffer_.shrink_to_fit();
}

IoResult<void> FileWriter::write_buffer(std::size_t bytes_min) {
    if (buffer_.size() < bytes_min) {
        return {};
    }
    RAFT_RETURN_IF_FAILED(open_file());
    const std::string_view part = buffer_;
    RAFT_RETURN_IF_FAILED(file_->write_at(written_bytes_, {&part, 1}));
    written_bytes_ += part.size();
    // Otherwise seal() would write the whole file at once, and the log's syncs would wait for it.
    constexpr std::uint64_t writeback_bytes = std::uint64_t{256} << 10;
    if (const std::uint64_t rest = written_bytes_ % writeback_bytes;
        options_.sync && rest < part.size()) {
        file_->start_writeback(written_bytes_ - rest);
    }
    buffer_.clear();
    return {};
}

IoResult<void> FileWriter::flush() {
    encode_place(last_, *footer_.mutable_last());
    footer_.set_records_bytes(static_cast<std::uint32_t>(bytes()));
    return write_buffer(1);
}

IoResult<void> FileWriter::add_page(std::span<const IndexEntry> entries) {
    server::v1::HistoryFooter::IndexPage& page = *footer_.add_pages();
    page.set_first_name(std::string(entries.front().name));
    page.set_offset(static_cast<std::uint32_t>(bytes()));
    page.set_created_before(paged_created_);
    constexpr std::size_t crc_bytes = sizeof(std::uint32_t);
    std::size_t bytes_max = crc_bytes;
    for (const IndexEntry& entry : entries) {
        bytes_max += entry.name.size() + 5 * varint_bytes_max;
    }
    buffer_.resize(buffer_.size() + bytes_max);
    char* const begin = buffer_.data() + buffer_.size() - bytes_max;
    char* next = begin + crc_bytes;
    for (const auto& [name, summary] : entries) {
        next = put_varint(summary->sections, put_text(name, next));
        next = put_varint(summary->offset, put_varint(summary->ended_index, next));
        next = put_varint(static_cast<std::uint32_t>(summary->created + 1), next);
        paged_created_ += summary->created;
    }
    raft::put_little_endian(begin, raft::crc32c({begin + crc_bytes, next}, page.offset()));
    page.set_bytes(static_cast<std::uint32_t>(next - begin));
    buffer_.resize(static_cast<std::size_t>(next - buffer_.data()));
    return write_buffer(write_buffer_bytes);
}

IoResult<void> FileWriter::write_index() {
    std::vector<IndexEntry> sorted;
    sorted.reserve(names_.size());
    for (const auto& [name, summary] : names_) {
        sorted.push_back({name, &summary});
    }
    std::ranges::sort(sorted, {}, &IndexEntry::name);
    for (std::span<const IndexEntry> rest = sorted; !rest.empty();) {
        const std::size_t count = std::min(rest.size(), index_page_names.get());
        RAFT_RETURN_IF_FAILED(add_page(rest.first(count)));
        rest = rest.subspan(count);
    }
    return {};
}

IoResult<void> FileWriter::seal(const std::string& name) {
    RAFT_RETURN_IF_FAILED(flush());
    RAFT_RETURN_IF_FAILED(write_index());
    const std::string footer = footer_.SerializeAsString();
    buffer_.append(footer).append(raft::little_endian(static_cast<std::uint32_t>(footer.size())));
    buffer_.append(raft::little_endian(raft::crc32c(footer))).append(file_magic);
    RAFT_RETURN_IF_FAILED(write_buffer(1));
    if (options_.sync) {
        RAFT_RETURN_IF_FAILED(file_->sync());
    }
    RAFT_RETURN_IF_FAILED(options_.files->rename(path_, options_.directory + "/" + name));
    is_sealed_ = true;
    return options_.sync ? options_.files->sync_directory(options_.directory) : IoResult<void>();
}

IoResult<void> FileWriter::visit_names(std::string_view first, const NameVisitor& visit) {
    for (const auto& [name, summary] : names_) {
        if (name >= first) {
            visit(name, summary);
        }
    }
    return {};
}

IoResult<std::int64_t> FileWriter::created_in(const fsm::NameRange& names) {
    std::int64_t sum = 0;
    for (const auto& [name, summary] : names_) {
        sum += summary.created != 0 && names.contains(name) ? summary.created : 0;
    }
    return sum;
}

}  // namespace cairn::history
