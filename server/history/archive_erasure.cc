// Archive: erases forgotten changes, and rewrites the files of which only a part may stay.
#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>
#include <vector>

#include <spdlog/spdlog.h>

#include "server/history/archive.h"
#include "server/history/archive_files.h"
#include "server/history/event_reader.h"

namespace cairn::history {
namespace {

// The copy of a file. It can need several files, because its records get their ended values back.
// The first is sealed last, because it may replace the original, which must survive a crash.
class FileCopy {
 public:
    FileCopy(const FileOptions& options, const fsm::TimedCursor& after)
        : options_(options), after_(after) {}

    // Call this only before the first record.
    void set_start_time(std::int64_t time_ns) { after_.time_ns = time_ns; }
    IoResult<void> add(const Record& record) {
        RAFT_RETURN_IF_FAILED(make_room());
        return output().add(record);
    }
    IoResult<void> add(const fsm::Event& event) {
        has_grown_ = true;
        RAFT_RETURN_IF_FAILED(make_room());
        return output().add(record_of(event), event);
    }
    IoResult<void> finish(const fsm::TimedCursor& last) {
        output().advance(last);
        RAFT_RETURN_IF_FAILED(seal(later_));
        return seal(first_);
    }

    std::vector<FileSpan> sealed;

 private:
    FileWriter& output() {
        if (!first_) {
            first_ = std::make_unique<FileWriter>(options_, "cut.part", after_);
        }
        return later_ ? *later_ : *first_;
    }
    IoResult<void> make_room() {
        if (has_grown_ && output().is_full()) {
            const fsm::TimedCursor after = output().end();
            RAFT_RETURN_IF_FAILED(seal(later_));
            later_ = std::make_unique<FileWriter>(options_, "cut-rest.part", after);
        }
        return {};
    }
    IoResult<void> seal(std::unique_ptr<FileWriter>& writer) {
        if (writer) {
            RAFT_RETURN_IF_FAILED(writer->seal(sealed_name(writer->after().place)));
            sealed.push_back(span_of(*writer, writer->bytes()));
            writer.reset();
        }
        return {};
    }

    const FileOptions& options_;
    fsm::TimedCursor after_;
    std::unique_ptr<FileWriter> first_;
    std::unique_ptr<FileWriter> later_;
    bool has_grown_ = false;
};

IoResult<void> copy_record(const EventReader& reader, const Record& record, fsm::Index erased_index,
                           FileCopy& copy) {
    if (!record.omits_ended_bytes || record.ended_index > erased_index) {
        return copy.add(record);
    }
    const IoResult<fsm::Event> event = reader.read(record);
    if (event) {
        return copy.add(*event);
    }
    return event.error() == lost_source_error() ? copy.add(record) : event.error();
}

IoResult<void> copy_between(const EventReader& reader, const fsm::Cursor& after,
                            const fsm::TimedCursor& last, fsm::Index erased_index, FileCopy& copy) {
    ChangeFile& file = reader.file;
    const int first = file.section_at(after);
    if (file.section_count() > 0 && after != file.after().place) {
        copy.set_start_time(file.before_section(first).time_ns);
    }
    for (int number = first; number < file.section_count(); ++number) {
        const IoResult<std::vector<Record>> records = file.read_section(number);
        RAFT_RETURN_IF_FAILED(records);
        for (const Record& record : *records) {
            if (record.end <= after) {
                copy.set_start_time(record.time_ns);
            } else if (record.end <= last.place) {
                RAFT_RETURN_IF_FAILED(copy_record(reader, record, erased_index, copy));
            }
        }
    }
    return copy.finish(last);
}

}  // namespace

void Archive::cut(const Span& span, const fsm::Cursor& after, const fsm::TimedCursor& last,
                  fsm::Index erased_index) {
    ++progress_;
    FileCopy copy(options_.file, {after, span.after.time_ns});
    RecordIndex index;
    const IoResult<std::unique_ptr<ChangeFile>> file =
        ChangeFile::open(*options_.file.files, path_of(span));
    const IoResult<void> copied =
        file ? copy_between({*this, **file, index}, after, last, erased_index, copy) : file.error();
    if (!copied) {
        spdlog::warn("the history is shorter: can't copy a part of {}: {}", path_of(span),
                     copied.error().message());
    }
    if (after != span.after.place || (!copied && proves_loss(copied.error()))) {
        remove(span);
    } else {  // the new file has replaced the old one, or the next start tries again
        unlist(span);
        unreadable_.insert(span.after.place);
    }
    for (const Span& each : copy.sealed) {
        insert(each);
    }
}

// The later files go first, while the sources of their records are still there.
void Archive::erase_files_until(const fsm::Cursor& place) {
    std::vector<Span> affected;
    std::copy_if(sealed_.rbegin(), sealed_.rend(), std::back_inserter(affected),
                 [&](const Span& span) {
                     return span.last.place > place &&
                            (span.after.place < place || span.needs_sources_until(place.index));
                 });
    for (const Span& span : affected) {
        if (span_after(span.after.place)) {  // otherwise it was damaged
            cut(span, std::max(span.after.place, place), span.last, place.index);
        }
    }
    while (!sealed_.empty() && sealed_.front().after.place < place) {
        remove(Span(sealed_.front()));
    }
}

void Archive::erase_until(const fsm::Cursor& place) {
    floor_ = std::max(floor_, place);
    remove_unreadable_before(place);
    if (filler_ && filler_->after().place < place) {
        filler_.reset();
    }
    const fsm::Index source_index = newest_->footer().first_source_index();
    if (newest_->after().place < std::min(place, end().place) ||
        (source_index != 0 && source_index <= place.index)) {
        note_write(seal(newest_));
    }
    const bool erases = !sealed_.empty() && sealed_.front().after.place < place;
    if (erases) {
        erase_files_until(place);
    }
    bool had_orphans = false;
    if ((erases || orphans_.is_due(place, utc_ns_)) && later_.empty()) {
        digest_writer_.reset();
        may_lack_digest_ = true;
        had_orphans =
            orphans_.remove_until(place, options_.file, {newest_.get(), filler_.get()}, utc_ns_);
    }
    if (erases || had_orphans) {
        note_write(options_.file.files->sync_directory(options_.file.directory));
    }
}

}  // namespace cairn::history
