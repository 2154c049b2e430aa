// Archive: erases forgotten changes, and rewrites the files of which only a part may stay.
#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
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

IoResult<void> copy_record(const EventReader& reader, const Record& record,
                           const Restoring& restoring, FileCopy& copy) {
    if (!record.omits_ended_bytes() || record.end <= restoring.place ||
        record.ended_index > restoring.place.index) {
        return copy.add(record);
    }
    const IoResult<fsm::Event> event = reader.read(record);
    if (event || event.error() != lost_source_error()) {
        return event ? copy.add(*event) : event.error();
    }
    // Damage leaves a hole in place of this file, which another node fills with whole records.
    return record.ended_index <= restoring.lost_index ? copy.add(record) : damage_error();
}

IoResult<void> copy_between(const EventReader& reader, const fsm::Cursor& after,
                            const fsm::TimedCursor& last, const Restoring& restoring,
                            FileCopy& copy) {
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
                RAFT_RETURN_IF_FAILED(copy_record(reader, record, restoring, copy));
            }
        }
    }
    return copy.finish(last);
}

// A file that must be rewritten before the files up to some place can go.
struct Referrer {
    FileSpan span;
    fsm::Index needed_index = 0;  // the first source of this file and the later ones

    bool can_do_without(const FileSpan& earlier, const fsm::Cursor& place) const {
        return earlier.last.place <= place && earlier.last.place.index < needed_index;
    }
};

// Returns them oldest first.
std::vector<Referrer> referrers_after(const std::deque<FileSpan>& files, const fsm::Cursor& place) {
    std::vector<Referrer> referrers;
    fsm::Index needed_index = UINT64_MAX;
    for (auto span = files.rbegin(); span != files.rend() && span->last.place > place; ++span) {
        if (span->needs_sources_until(place.index)) {
            needed_index = std::min(needed_index, span->first_source_index);
            referrers.push_back({*span, needed_index});
        }
    }
    std::ranges::reverse(referrers);
    return referrers;
}

// Returns by how much erase_files_until() lets the files grow at most, before it has ended.
std::int64_t peak_growth_bytes(const std::deque<FileSpan>& files, const fsm::Cursor& place) {
    std::int64_t growth_bytes = 0;
    std::int64_t peak_bytes = 0;
    auto oldest = files.begin();
    for (const Referrer& referrer : referrers_after(files, place)) {
        for (; referrer.can_do_without(*oldest, place); ++oldest) {
            growth_bytes -= static_cast<std::int64_t>(oldest->bytes);
        }
        growth_bytes += static_cast<std::int64_t>(referrer.span.omitted_bytes);
        peak_bytes = std::max(peak_bytes, growth_bytes);
    }
    return peak_bytes;
}

}  // namespace

void Archive::cut(const Span& span, const fsm::Cursor& after, const fsm::TimedCursor& last,
                  const Restoring& restoring) {
    ++progress_;
    FileCopy copy(options_.file, {after, span.after.time_ns});
    RecordIndex index;
    const IoResult<std::unique_ptr<ChangeFile>> file =
        ChangeFile::open(*options_.file.files, path_of(span));
    const IoResult<void> copied =
        file ? copy_between({*this, **file, index}, after, last, restoring, copy) : file.error();
    if (!copied) {
        spdlog::warn("the history is shorter: can't copy a part of {}: {}", path_of(span),
                     copied.error().message());
    }
    const bool is_damaged = !copied && proves_loss(copied.error());
    if (!copied && !is_damaged && after == span.after.place && last.place == span.last.place) {
        for (const Span& each : copy.sealed) {  // the original stays, and overlaps them
            remove_file(*options_.file.files, path_of(each));
        }
        return;
    }
    if (after != span.after.place || is_damaged) {
        remove(span);
    } else {  // the new file has replaced the old one, or the next start tries again
        unlist(span);
        unreadable_.insert(span.after.place);
    }
    for (const Span& each : copy.sealed) {
        insert(each);
    }
}

fsm::Cursor Archive::affordable_start(const fsm::Cursor& place) const {
    // The disk's reserve has room for a file.
    const std::uint64_t free_bytes =
        std::max(allowance_.disk_bytes - std::min(allowance_.disk_bytes, bytes()),
                 std::min(options_.file.file_bytes, bytes() / 2));
    const auto is_too_costly = [&](const fsm::Cursor& start) {
        return std::cmp_greater(peak_growth_bytes(sealed_, start), free_bytes);
    };
    if (!is_too_costly(place)) {
        return place;
    }
    // The end of the last file always fits.
    return std::ranges::partition_point(sealed_,
                                        [&](const Span& span) {
                                            return span.last.place <= place ||
                                                   is_too_costly(span.last.place);
                                        })
        ->last.place;
}

// Each source goes as soon as no file needs it, which makes room for the next copy.
void Archive::erase_files_until(fsm::Cursor place) {
    if (newest_->footer().first_source_index() != 0) {
        note_write(seal(newest_));
    }
    const Restoring restoring{affordable_start(place), oldest().place.index};
    if (std::exchange(place, restoring.place) != restoring.place) {
        gave_way_until_ = place;
    }
    for (const Referrer& referrer : referrers_after(sealed_, place)) {
        while (!sealed_.empty() && referrer.can_do_without(sealed_.front(), place)) {
            remove(Span(sealed_.front()));
        }
        if (const Span& span = referrer.span; span_after(span.after.place)) {  // or it was damaged
            cut(span, span.after.place, span.last, restoring);
        }
    }
    if (const std::optional<Span> span = span_after(place);
        span && span->after.place < place && span->file_id != newest_->id()) {
        cut(*span, place, span->last, restoring);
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
    if (newest_->after().place < std::min(place, end().place)) {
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
