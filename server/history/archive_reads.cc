#include "server/history/archive_reads.h"

#include <algorithm>
#include <utility>

#include "fsm/work_limit.h"
#include "server/history/digest_reads.h"
#include "server/history/event_reader.h"

namespace cairn::history {
namespace {

// A call begins no further section or file after this ChangeFile::read_cost().
constexpr fsm::WorkLimit read_cost_per_call(std::size_t{1} << 20, 1);
constexpr std::uint64_t file_opening_cost = std::uint64_t{32} << 10;
// A file takes this much even if nothing is read from the disk.
constexpr std::uint64_t file_visit_cost = std::uint64_t{2} << 10;

// Reads a file or a digest, and adds to `cost`.
IoResult<void> visit_file(Archive& archive, const Archive::Span& span, std::uint64_t& cost,
                          const auto& use) {
    cost += file_visit_cost;
    return archive.read(span, [&](ChangeFile& file, RecordIndex& index) {
        const IoResult<void> result = use(EventReader{archive, file, index});
        cost += (file.is_open() ? file_opening_cost : 0) + file.read_cost();
        return result;
    });
}

void use_digest(Archive& archive, const Archive::Span& digest, std::uint64_t& cost,
                const auto& skip) {
    // The archive logs an error, and the reader visits the files instead.
    static_cast<void>(visit_file(archive, digest, cost,
                                 [&](const EventReader& reader) { return skip(reader.file); }));
}

// A damaged file is gone afterwards, and the next attempt finds the hole.
Progress progress_after(const Archive& archive, const Archive::Span& span,
                        const IoResult<void>& read, bool is_done) {
    if (read) {
        return is_done ? Progress::done : Progress::more;
    }
    return read.error() != lost_source_error() && archive.span_after(span.after.place)
               ? Progress::failed
               : Progress::too_old;
}

// Calls `read_file` for the files after `place` until `has_enough` returns true. `read_file`
// advances `place`, and so does `skip`, which gets a digest.
Progress read_files(Archive& archive, const fsm::Cursor& place, const auto& skip,
                    const auto& read_file, const auto& has_enough) {
    // Before oldest_complete(), only a reader that needs a lost source fails.
    Progress progress = place < std::max(archive.oldest().place, archive.expired())
                            ? Progress::too_old
                            : Progress::more;
    for (std::uint64_t cost = 0; progress == Progress::more && cost < read_cost_per_call.get();) {
        if (const std::optional<Archive::Span> digest = archive.digest_after(place)) {
            use_digest(archive, *digest, cost, skip);
            if (place >= digest->last.place) {
                continue;
            }
        }
        const std::optional<Archive::Span> span = archive.span_after(place);
        if (!span) {
            return Progress::done;
        }
        const IoResult<void> read = visit_file(archive, *span, cost, read_file);
        progress =
            progress_after(archive, *span, read, has_enough() || place >= archive.end().place);
    }
    return progress;
}

// Returns the `allowed` sections that may have events for the filter.
IoResult<SectionMask> sections_for(ChangeFile& file, RecordIndex& index,
                                   const fsm::ChangeFilter& filter, SectionMask allowed) {
    SectionMask found = filter.matches_all() || !index.should_search_names(file) ? all_sections : 0;
    for (const fsm::NameRange& names : filter.ranges) {
        if ((allowed & ~found) != 0) {
            const IoResult<SectionMask> sections = file.sections_with(names);
            RAFT_RETURN_IF_FAILED(sections);
            found |= *sections;
        }
    }
    return allowed & found;
}

// Passes the matching events after `place` to `use`, which returns whether to go on, and
// moves `place` along.
template <class Use>
IoResult<void> read_forward(ChangeFile& file, RecordIndex& index, const fsm::ChangeFilter& filter,
                            fsm::Cursor& place, const Use& use) {
    const IoResult<SectionMask> sections = sections_for(file, index, filter, all_sections);
    RAFT_RETURN_IF_FAILED(sections);
    const std::uint64_t cost_max = file.read_cost() + read_cost_per_call.get();
    for (int number = file.section_at(place); number < file.section_count(); ++number) {
        if (!has_section(*sections, number)) {
            continue;
        }
        if (file.read_cost() >= cost_max) {
            place = std::max(place, file.before_section(number).place);
            return {};
        }
        const IoResult<std::vector<Record>> records = index.read(file, number, filter);
        RAFT_RETURN_IF_FAILED(records);
        for (const Record& record : *records) {
            if (record.end <= place) {
                continue;
            }
            const IoResult<bool> goes_on = use(record);
            RAFT_RETURN_IF_FAILED(goes_on);
            place = record.last_of_index ? fsm::Cursor{record.end.index} : record.end;
            if (!*goes_on || (record.omits_ended_bytes() && file.read_cost() >= cost_max)) {
                return {};
            }
        }
    }
    place = std::max(place, file.last().place);
    return {};
}

IoResult<void> replay_file(const EventReader& reader, const fsm::ChangeFilter& filter,
                           Replay& replay) {
    const auto use = [&](const Record& record) -> IoResult<bool> {
        IoResult<fsm::Event> event = reader.read(record, replay.needs_ended_values);
        if (!event) {
            return {boost::system::in_place_error, event.error()};
        }
        if (event->only_adds_ttl()) {
            return true;
        }
        if (!replay.needs_ended_values && event->ended() != nullptr) {
            static const fsm::Bytes empty("");
            (event->prev_value ? *event->prev_value : event->value).bytes = empty;
        }
        replay.bytes += event->memory_bytes();
        replay.events.push_back(std::move(*event));
        return replay.events.size() < replay.events_max && replay.bytes < replay.bytes_max;
    };
    return read_forward(reader.file, reader.index, filter, replay.place, use);
}

IoResult<void> keep_ended(const EventReader& reader, const Record& record,
                          fsm::EndedValues& ended) {
    const IoResult<fsm::Event> event = reader.read(record, ended.needs_bytes());
    RAFT_RETURN_IF_FAILED(event);
    if (event->ended() == nullptr) {
        return damage_error();
    }
    ended.keep(*event, true);
    return {};
}

// Only the first record of a name can have ended a value that is older than the file.
IoResult<void> follow_whole_file(const EventReader& reader, fsm::EndedValues& ended) {
    ChangeFile& file = reader.file;
    IoResult<void> kept;
    // If the window has the whole range, its names give the count without another look at the
    // index.
    bool sees_whole_range = ended.first_name() == ended.names().first;
    std::int64_t seen_created = 0;
    const auto visit = [&](std::string_view name, const NameSummary& summary) {
        if (kept && ended.wants(name, summary.ended_index)) {
            const IoResult<Record> record = file.read_record(summary.offset);
            kept = !record                ? record.error()
                   : record->name == name ? keep_ended(reader, *record, ended)
                                          : damage_error();
        }
        if (ended.names().is_one() && ended.names().contains(name)) {
            ended.count(summary.ended_index != 0, summary.created);
        }
        const bool is_in_window = !ended.is_after_window(name);
        if (ended.names().ends_after(name)) {
            seen_created += summary.created;
            sees_whole_range = sees_whole_range && is_in_window;
        }
        return kept && is_in_window;
    };
    RAFT_RETURN_IF_FAILED(file.visit_names(ended.first_name(), visit));
    RAFT_RETURN_IF_FAILED(kept);
    if (ended.is_counting() && !ended.names().is_one()) {
        const IoResult<std::int64_t> created =
            sees_whole_range ? seen_created : file.created_in(ended.names());
        RAFT_RETURN_IF_FAILED(created);
        ended.created += *created;
    }
    ended.followed = file.last().place;
    return {};
}

IoResult<void> follow_file(const EventReader& reader, fsm::EndedValues& ended) {
    if (ended.followed == reader.file.after().place &&
        reader.index.should_search_names(reader.file)) {
        return follow_whole_file(reader, ended);
    }
    const auto use = [&](const Record& record) -> IoResult<bool> {
        if (ended.wants(record.name, record.ended_index)) {
            RAFT_RETURN_IF_FAILED(keep_ended(reader, record, ended));
        }
        if (ended.names().contains(record.name)) {
            ended.count(record.ended_index != 0, record.created());
        }
        return !ended.is_settled();
    };
    return read_forward(reader.file, reader.index, ended.filter(), ended.followed, use);
}

SectionMask sections_by_author_and_time(const ChangeFile& file, const fsm::ChangeScan& scan) {
    SectionMask allowed = scan.by.empty() ? all_sections : file.sections_by(scan.by);
    for (int number = 0; number < file.section_count(); ++number) {
        if (file.footer().sections(number).earliest_ns() > scan.latest_ns) {
            allowed &= ~(SectionMask{1} << static_cast<unsigned>(number));
        }
    }
    return allowed;
}

// It takes no change up to `floor`, but may move the scan's place beyond it.
IoResult<void> scan_file(const EventReader& reader, const fsm::Cursor& floor,
                         fsm::ChangeScan& scan) {
    ChangeFile& file = reader.file;
    RecordIndex& index = reader.index;
    const std::vector<fsm::NameRange> ranges = fsm::ranges_of(scan.ranges);
    const IoResult<SectionMask> sections =
        sections_for(file, index, {ranges}, sections_by_author_and_time(file, scan));
    RAFT_RETURN_IF_FAILED(sections);
    const std::uint64_t cost_max = file.read_cost() + read_cost_per_call.get();
    for (int number = std::min(file.section_at(scan.place), file.section_count() - 1); number >= 0;
         --number) {
        if (has_section(*sections, number) && file.before_section(number).place < scan.place) {
            if (file.read_cost() >= cost_max) {
                return {};
            }
            const IoResult<std::vector<Record>> records = index.read(file, number, {ranges});
            RAFT_RETURN_IF_FAILED(records);
            for (auto record = records->rbegin(); record != records->rend() && !scan.is_done();
                 ++record) {
                if (record->end > floor && record->end <= scan.place &&
                    scan.wants(record->by, record->time_ns)) {
                    IoResult<fsm::Event> event = reader.read(*record, !scan.keys_only);
                    RAFT_RETURN_IF_FAILED(event);
                    scan.add(std::move(*event));
                }
            }
        }
        if (scan.is_done()) {
            return {};
        }
        scan.place = std::min(scan.place, file.before_section(number).place);
    }
    scan.place = file.after().place;
    return {};
}

// Appends the record in full. Returns the bytes that this has added to it.
IoResult<std::size_t> append_in_full(const EventReader& reader, const Record& record,
                                     std::string& out) {
    if (!record.omits_ended_bytes()) {
        out += record.bytes;
        return 0;
    }
    const IoResult<fsm::Event> event = reader.read(record);
    RAFT_RETURN_IF_FAILED(event);
    append_record(*event, out);
    return event->ended()->bytes.size();
}

IoResult<void> copy_records(const EventReader& reader, const fsm::Cursor& after,
                            const fsm::Cursor& until, std::size_t bytes_max,
                            server::v1::HistoryPart& part) {
    ChangeFile& file = reader.file;
    const int first = file.section_at(after);
    // Entries without records can come before the first section. A backup would take the time of
    // a later entry for a sign that the store has gone back.
    const bool is_in_section =
        file.section_count() > 0 && file.before_section(first).place <= after;
    fsm::TimedCursor begin{after,
                           (is_in_section ? file.before_section(first) : file.after()).time_ns};
    fsm::TimedCursor last = file.last().place <= until ? file.last() : fsm::TimedCursor{until};
    std::string& bytes = *part.mutable_records();
    fsm::TimedCursor copied = begin;
    std::size_t added_bytes = 0;  // a small section can omit many large values
    for (int number = first;
         number < file.section_count() && file.before_section(number).place < last.place;
         ++number) {
        if (bytes.size() >= bytes_max) {
            last = file.before_section(number);
            break;
        }
        const IoResult<std::vector<Record>> records = file.read_section(number);
        RAFT_RETURN_IF_FAILED(records);
        for (const Record& record : *records) {
            if (record.end <= after) {
                copied.time_ns = begin.time_ns = record.time_ns;
            } else if (record.end <= last.place && added_bytes >= bytes_max) {
                last = copied;
            } else if (record.end <= last.place) {
                const IoResult<std::size_t> added = append_in_full(reader, record, bytes);
                RAFT_RETURN_IF_FAILED(added);
                added_bytes += *added;
                copied = {record.end, record.time_ns};
            }
        }
    }
    last.time_ns = last.time_ns != 0 ? last.time_ns : copied.time_ns;
    encode_place(begin, *part.mutable_after());
    encode_place(last, *part.mutable_last());
    return {};
}

// Passes one file, or all those of a digest.
Progress scan_next_file(Archive& archive, fsm::ChangeScan& scan, const fsm::TimedCursor& oldest,
                        std::uint64_t& cost) {
    const fsm::Cursor floor = std::min(oldest.place, scan.place);
    std::optional<Archive::Span> span;
    while (!scan.is_done() && scan.place > oldest.place &&
           (span = archive.span_before(scan.place)) && span->earliest_ns > scan.latest_ns) {
        scan.place = std::max(span->after.place, floor);
    }
    if (scan.is_done()) {
        return Progress::done;
    }
    if (scan.place <= oldest.place || !span) {
        scan.run_out(oldest);
        return Progress::too_old;
    }
    if (const std::optional<Archive::Span> digest = archive.digest_after(span->after.place)) {
        use_digest(archive, *digest, cost, [&](ChangeFile& file) {
            return skip_files(file, sections_by_author_and_time(file, scan), scan);
        });
    }
    IoResult<void> read;
    if (scan.place > span->after.place) {
        read = visit_file(archive, *span, cost, [&](const EventReader& reader) {
            return scan_file(reader, floor, scan);
        });
    }
    scan.place = std::max(scan.place, floor);
    if (read && scan.place <= oldest.place) {
        scan.run_out(oldest);
    }
    return progress_after(archive, *span, read, scan.is_done());
}

}  // namespace

Progress replay(Archive& archive, Replay& replay) {
    const fsm::NameRange names{replay.names.first, replay.names.end, true};
    const fsm::ChangeFilter filter{{&names, 1}};
    return read_files(
        archive, replay.place,
        [&](ChangeFile& digest) { return skip_files(digest, filter, replay.place); },
        [&](const EventReader& reader) { return replay_file(reader, filter, replay); },
        [&] { return !replay.events.empty(); });
}

Progress follow(Archive& archive, fsm::EndedValues& ended) {
    // The index of a sealed file is faster than memory, so memory takes over only for the newest.
    const auto has_enough = [&] {
        const std::optional<Archive::Span> next = archive.span_after(ended.followed);
        const bool is_at_newest = !next || next->last.place == archive.end().place;
        return ended.is_settled() || (is_at_newest && ended.followed >= ended.disk_until);
    };
    return read_files(
        archive, ended.followed, [&](ChangeFile& digest) { return skip_files(digest, ended); },
        [&](const EventReader& reader) { return follow_file(reader, ended); }, has_enough);
}

Progress scan_changes(Archive& archive, fsm::ChangeScan& scan) {
    const fsm::TimedCursor oldest = archive.oldest_readable();
    Progress progress = Progress::more;
    for (std::uint64_t cost = 0; progress == Progress::more && cost < read_cost_per_call.get();) {
        progress = scan_next_file(archive, scan, oldest, cost);
    }
    return progress;
}

Progress read_part(Archive& archive, const fsm::Cursor& after, const fsm::Cursor& until,
                   std::size_t bytes_max, server::v1::HistoryPart& part) {
    part.Clear();
    if (after == archive.end().place) {
        encode_place(archive.end(), *part.mutable_after());
        encode_place(archive.end(), *part.mutable_last());
        return Progress::done;
    }
    const std::optional<Archive::Span> span = archive.span_after(after);
    if (!span) {
        return Progress::too_old;
    }
    const IoResult<void> read = archive.read(*span, [&](ChangeFile& file, RecordIndex& index) {
        return copy_records({archive, file, index}, after, until, bytes_max, part);
    });
    if (!read) {
        part.Clear();
    }
    return progress_after(archive, *span, read, true);
}

}  // namespace cairn::history
