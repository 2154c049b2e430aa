#include "server/history/archive.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "raft/core/invariant.h"
#include "server/history/archive_files.h"

namespace cairn::history {

// Files are deleted whole, so each is only a small part of what may be kept.
Archive::Archive(ArchiveOptions options) : options_(std::move(options)) {
    options_.file.file_bytes = std::min(options_.file.file_bytes, options_.bytes_max / 16 + 1);
    begin_newest({});
}

std::int64_t Archive::file_span_ns() const {
    return std::clamp<std::int64_t>(options_.keep_ns / 24, 1'000'000'000,
                                    ArchiveOptions::old_ns / 4);
}

std::string Archive::path_of(const Span& span) const {
    return options_.file.directory + "/" +
           sealed_name(span.after.place, span.is_digest ? digest_ending : sealed_ending);
}

void Archive::begin_newest(const fsm::TimedCursor& after) {
    const fsm::TimedCursor kept = after;
    newest_.reset();  // it deletes the file of this name
    newest_ = std::make_unique<FileWriter>(options_.file, newest_name, kept);
}

void Archive::open(const fsm::TimedCursor& state) {
    const auto names = options_.file.files->list(options_.file.directory);
    if (!names && !raft::is_missing(names.error())) {
        spdlog::warn("can't read the history in {}: {}", options_.file.directory,
                     names.error().message());
    }
    std::vector<std::string> digest_names;
    for (const std::string& name : names ? *names : std::vector<std::string>()) {
        if (name.ends_with(digest_ending)) {
            digest_names.push_back(name);
        } else {
            adopt(name);
        }
    }
    for (const std::string& name : digest_names) {
        adopt_digest(name);
    }
    while (!sealed_.empty() && sealed_.back().last.place > state.place) {
        later_.push_front(sealed_.back());
        unlist(later_.front());
    }
    // Don't rewrite changes that were deleted to free space.
    const bool skips =
        is_short_ && sealed_.empty() && !later_.empty() && later_.front().after.place > state.place;
    begin_newest(skips ? later_.front().after : state);
    set_short(is_short_ && options_.keep_ns > 0);
}

void Archive::truncate(const fsm::TimedCursor& state) {
    for (; !later_.empty(); later_.pop_front()) {
        insert(later_.front());
    }
    while (!sealed_.empty() && sealed_.back().last.place > state.place) {
        const Span span = sealed_.back();
        if (span.after.place < state.place) {
            cut(span, span.after.place, state, {});
        } else {
            remove(span);
        }
    }
    if (end().place != state.place) {
        begin_newest(state);
    }
}

bool Archive::reuse_until(const fsm::Cursor& place) {
    for (; !later_.empty() && later_.front().after.place < place; later_.pop_front()) {
        const Span& span = later_.front();
        if (end().place < span.after.place) {
            newest_->advance(span.after);
        }
        note_write(seal(newest_));
        insert(span);
        if (end().place < span.last.place) {
            begin_newest(span.last);
        }
    }
    return place <= end().place;
}

// The names come in order.
void Archive::adopt(const std::string& name) {
    ++progress_;
    raft::FileSystem& files = *options_.file.files;
    const std::string path = options_.file.directory + "/" + name;
    is_short_ = is_short_ || name == short_marker_name;
    if (!name.ends_with(sealed_ending) || options_.keep_ns == 0) {
        if (name.ends_with(sealed_ending) || name.ends_with(".part")) {
            remove_file(files, path);
        }
        return;
    }
    const IoResult<std::unique_ptr<ChangeFile>> file = ChangeFile::open(files, path);
    if (!file && !proves_loss(file.error())) {
        spdlog::warn(
            "the history is shorter: can't read {}: {}; the file is kept, so make it readable and "
            "restart the node",
            path, file.error().message());
        if (const std::optional<fsm::Cursor> after = parse_sealed_name(name)) {
            unreadable_.insert(*after);
        }
        return;
    }
    if (!file || sealed_name((*file)->after().place) != name) {
        spdlog::warn("the history is shorter: can't read {}: {}", path,
                     (file ? damage_error() : file.error()).message());
        remove_file(files, path);
        return;
    }
    if ((*file)->footer().disk_id() != options_.file.disk_id) {
        remove_file(files, path);  // the node has started afresh, or is another one
        return;
    }
    add_clock_steps(**file);
    // Files overlap after a crash in cut(), or if changes of an unreadable one were written again.
    if (!sealed_.empty() && sealed_.back().last.place > (*file)->after().place) {
        const Span previous = sealed_.back();
        if (previous.last.place >= (*file)->last().place) {
            remove_file(files, path);
            return;
        }
        cut(previous, previous.after.place, (*file)->after(), {});
    }
    insert(span_of(**file, (*file)->file_bytes()));
}

void Archive::add_clock_steps(const ChangeFile& file) {
    for (const server::v1::ClockStep& step : file.footer().clock_steps()) {
        timeline_.add(step);
    }
}

std::int64_t Archive::age_ns(const fsm::TimedCursor& place) const {
    return timeline_.elapsed_ns(place, {end().place, utc_ns_});
}

void Archive::insert(const Span& span) {
    unreadable_.erase(span.after.place);  // the new file has replaced it
    const auto next = std::ranges::partition_point(
        sealed_, [&](const Span& each) { return each.after.place < span.after.place; });
    sealed_.insert(next, span);
    sealed_bytes_ += span.bytes;
    may_lack_digest_ = true;
    expired_.next = expiring_.next = std::nullopt;  // a copied file has earlier records
}

void Archive::remove(const Span& span) {
    ++progress_;
    remove_file(*options_.file.files, path_of(span));
    unlist(span);
}

void Archive::remove_unreadable_before(const fsm::Cursor& place) {
    while (!unreadable_.empty() && *unreadable_.begin() < place) {
        remove_file(*options_.file.files,
                    options_.file.directory + "/" + sealed_name(*unreadable_.begin()));
        unreadable_.erase(unreadable_.begin());
    }
}

void Archive::unlist(const Span& span) {
    const auto found = std::ranges::partition_point(
        sealed_, [&](const Span& each) { return each.after.place < span.after.place; });
    RAFT_ASSERT(found != sealed_.end() && found->after.place == span.after.place);
    remove_digest_of(span);
    sealed_bytes_ -= found->bytes;
    sealed_.erase(found);
}

// ---- writing

void Archive::append(const Applied& applied) {
    timeline_.add(applied.timeline);
    if (applied.after.place > end().place) {
        note_write(seal(newest_));
        begin_newest(applied.after);
    } else if (newest_->after().time_ns == 0 && newest_->bytes() == 0) {
        begin_newest({newest_->after().place, applied.after.time_ns});  // a new cluster's time
    }
    if (allowance_.disk_bytes == 0 && applied.last.place > end().place) {
        gave_way_until_ = applied.last.place;
        return begin_newest(applied.last);
    }
    const IoResult<void> added = write(applied);
    const IoResult<void> written = added ? newest_->flush() : added;
    // The buffer keeps the changes of a quiet store until the larger histories have given way.
    if (added && !written && raft::is_disk_full(written.error())) {
        ++refused_writes_;
    } else {
        if (!written) {
            begin_newest(applied.last);
        }
        note_write(written);
    }
    newest_->close();
}

IoResult<void> Archive::write(const Applied& applied) {
    std::string_view side_effects = applied.side_effects;
    std::optional<Record> next = take_record(side_effects);
    const auto add_side_effects = [&](fsm::Index until) -> IoResult<void> {
        for (; next && next->end.index <= until; next = take_record(side_effects)) {
            if (!reuse_until(next->end)) {
                RAFT_RETURN_IF_FAILED(make_room(newest_, *next));
                RAFT_RETURN_IF_FAILED(newest_->add(*next));
            }
        }
        return {};
    };
    const fsm::Cursor first = oldest().place;
    for (const auto& events : applied.events) {
        for (const fsm::Event& event : *events) {
            Record record = record_of(event);
            RAFT_RETURN_IF_FAILED(add_side_effects(event.at_index));
            if (!reuse_until(record.end)) {
                RAFT_RETURN_IF_FAILED(make_room(newest_, record));
                record.omitted_bytes = bytes_to_omit(event, first);
                RAFT_RETURN_IF_FAILED(newest_->add(record, event));
            }
        }
    }
    RAFT_RETURN_IF_FAILED(add_side_effects(UINT64_MAX));
    if (!reuse_until(applied.last.place)) {
        newest_->advance(applied.last);
    }
    ++progress_;
    return applied.seals ? seal(newest_) : IoResult<void>();
}

IoResult<void> Archive::make_room(Writer& writer, const Record& record) {
    const bool is_old =
        writer->section_count() > 0 &&
        record.time_ns - writer->footer().sections(0).earliest_ns() > file_span_ns();
    const bool is_large = writer->bytes() >= std::max(allowance_.disk_bytes / 8, small_file_bytes);
    return writer->is_full() || is_large || is_old ? seal(writer) : IoResult<void>();
}

IoResult<void> Archive::seal(Writer& writer) {
    const fsm::TimedCursor last = writer->end();
    if (last.place == writer->after().place) {
        return {};
    }
    const IoResult<void> sealed = writer->seal(sealed_name(writer->after().place));
    if (sealed) {
        add_clock_steps(*writer);
        insert(span_of(*writer, writer->bytes()));
    }
    const std::string_view name = writer == newest_ ? newest_name : filler_name;
    writer.reset();
    writer = std::make_unique<FileWriter>(options_.file, name, last);
    ++progress_;
    return sealed;
}

void Archive::note_write(const IoResult<void>& written) {
    if (!written && !is_failing_) {
        spdlog::warn("the history is shorter: can't write to {}: {}", options_.file.directory,
                     written.error().message());
    }
    if (!written && raft::is_disk_full(written.error())) {
        ++refused_writes_;
        gave_way_until_ = oldest().place;
    }
    is_failing_ = !written || (is_failing_ && newest_->bytes() == 0);
}

bool Archive::fill(const server::v1::HistoryPart& part, const fsm::Cursor& until) {
    const fsm::TimedCursor after = decode_place(part.after());
    const fsm::TimedCursor last = decode_place(part.last());
    const ArchiveStatus now = status();
    if (!now.missing_after || now.oldest.place != until || after.place < *now.missing_after ||
        last.place <= after.place || last.place > until) {
        filler_.reset();
        return false;
    }
    if (!filler_ || filler_->end().place != after.place) {
        filler_.reset();
        filler_ = std::make_unique<FileWriter>(options_.file, filler_name, after);
    }
    const auto add_all = [&]() -> IoResult<void> {
        for (std::string_view rest = part.records(); !rest.empty();) {
            const std::optional<Record> record = take_record(rest);
            if (!record || record->omits_ended_bytes() || record->end <= filler_->end().place ||
                record->end > last.place) {
                return damage_error();
            }
            RAFT_RETURN_IF_FAILED(make_room(filler_, *record));
            RAFT_RETURN_IF_FAILED(filler_->add(*record));
        }
        filler_->advance(last.place == until ? now.oldest : last);
        return last.place == until ? seal(filler_) : filler_->flush();
    };
    const IoResult<void> added = add_all();
    note_write(added);
    if (!added || last.place == until) {
        filler_.reset();
    } else {
        filler_->close();
    }
    return added.has_value();
}

// ---- reading

fsm::TimedCursor Archive::oldest() const {
    fsm::TimedCursor oldest = newest_->after();
    for (auto span = sealed_.rbegin(); span != sealed_.rend() && span->last.place == oldest.place;
         ++span) {
        oldest = span->after;
    }
    return oldest;
}

fsm::TimedCursor Archive::oldest_readable() const {
    const fsm::TimedCursor first = oldest_complete();
    return first.place < expired_.last.place ? expired_.last : first;
}

std::uint64_t Archive::bytes() const {
    return sealed_bytes_ + newest_->bytes() + (filler_ ? filler_->bytes() : 0);
}

ArchiveStatus Archive::status() const {
    ArchiveStatus status{
        .oldest = oldest(),
        .oldest_readable = oldest_readable(),
        .expiring_index = expiring_.last.place.index,
        .bytes = bytes(),
        .old_bytes = old_bytes(),
        .index_bytes = newest_->index_bytes() + (filler_ ? filler_->index_bytes() : 0),
        .refused_writes = refused_writes_,
        .has_work = orphans_.has_failed() || (may_digest_ && (digest_writer_ || may_lack_digest_)),
        .timeline = timeline_};
    if (is_short_) {
        status.short_ns = std::max<std::int64_t>(age_ns(oldest_complete()), 0);
    }
    const auto next = std::ranges::partition_point(
        sealed_, [&](const Span& each) { return each.last.place <= status.oldest.place; });
    const fsm::Cursor floor =
        next == sealed_.begin() ? floor_ : std::max(floor_, std::prev(next)->last.place);
    const bool is_wanted =
        status.oldest.time_ns == 0 ||
        age_ns(status.oldest) < (allowance_.may_copy_old ? options_.keep_ns : options_.recent_ns());
    const bool has_space = status.bytes < allowance_.disk_bytes &&
                           (allowance_.may_refill || status.oldest.place > gave_way_until_);
    if (floor < status.oldest.place && is_wanted && !is_failing_ && has_space) {
        status.missing_after = floor;
    }
    return status;
}

std::optional<Archive::Span> Archive::span_after(const fsm::Cursor& place) const {
    const auto found = std::ranges::partition_point(
        sealed_, [&](const Span& each) { return each.last.place <= place; });
    const Span span = found == sealed_.end() ? span_of(*newest_, 0) : *found;
    return span.after.place <= place && place < span.last.place ? std::optional(span)
                                                                : std::nullopt;
}

std::optional<Archive::Span> Archive::span_before(const fsm::Cursor& place) const {
    const auto found = std::ranges::partition_point(
        sealed_, [&](const Span& each) { return each.last.place < place; });
    const Span span = found == sealed_.end() ? span_of(*newest_, 0) : *found;
    return span.after.place < place && place <= span.last.place ? std::optional(span)
                                                                : std::nullopt;
}

IoResult<void> Archive::open_sealed(const Span& span, ReadCache::File& cached) const {
    if (cached.sealed) {
        return {};
    }
    auto file = ChangeFile::open(*options_.file.files, path_of(span), &options_.cache->pages());
    RAFT_RETURN_IF_FAILED(file);
    cached.sealed = std::move(*file);
    cached.footer_bytes = cached.sealed->footer_memory_bytes();
    const bool is_the_same = cached.sealed->footer().disk_id() == options_.file.disk_id &&
                             cached.sealed->after().place == span.after.place &&
                             cached.sealed->last().place == span.last.place;
    return is_the_same ? IoResult<void>() : damage_error();
}

IoResult<void> Archive::read(const Span& span,
                             const std::function<IoResult<void>(ChangeFile&, RecordIndex&)>& use) {
    ++progress_;
    const bool is_newest = !span.is_digest && span.after.place == newest_->after().place;
    ReadCache::File cached = options_.cache->take(span.file_id);
    IoResult<void> used = is_newest ? newest_->open_for_reading() : open_sealed(span, cached);
    if (ChangeFile* const file = is_newest ? newest_.get() : cached.sealed.get()) {
        used = used ? use(*file, cached.records) : used;
        file->close();
    }
    if (used || used.error() == lost_source_error()) {
        options_.cache->put(std::move(cached), options_.cache_bytes_max);
        return used;
    }
    const std::string path =
        is_newest ? options_.file.directory + "/" + std::string(newest_name) : path_of(span);
    if (proves_loss(used.error()) && span.is_digest) {
        spdlog::warn("can't read {}: {}; it will be written again", path, used.error().message());
        remove_digest_of(span);
    } else if (proves_loss(used.error())) {
        spdlog::warn("the history is shorter: {} is damaged: {}", path, used.error().message());
        if (is_newest) {
            begin_newest(end());
        } else {
            remove(span);
        }
    } else if (std::exchange(warned_of_, span.after.place) != span.after.place) {
        spdlog::warn("can't read {}: {}", path, used.error().message());
    }
    return used;
}

}  // namespace cairn::history
