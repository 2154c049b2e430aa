#include "server/history/archive_reads.h"

#include <algorithm>
#include <ranges>
#include <utility>

namespace cairn::history {
namespace {

// What one call reads at most, besides the name index of one file.
constexpr int sections_per_call = 8;

bool has_section(SectionMask sections, int number) {
    return ((sections >> static_cast<unsigned>(number)) & 1U) != 0;
}

// A damaged file is gone afterwards, and the next attempt finds the hole.
Progress progress_after(const Archive& archive, const Archive::Span& span,
                        const IoResult<void>& read, bool is_done) {
    if (read) {
        return is_done ? Progress::done : Progress::more;
    }
    return archive.span_after(span.after.place) ? Progress::failed : Progress::too_old;
}

// Passes the events after `place` in these sections to `use`, which returns whether to go on, and
// moves `place` along.
template <class Use>
IoResult<void> read_forward(ChangeFile& file, SectionMask sections, fsm::Cursor& place,
                            const Use& use) {
    int sections_left = sections_per_call;
    for (int number = file.section_at(place); number < file.section_count(); ++number) {
        if (!has_section(sections, number)) {
            continue;
        }
        if (sections_left-- == 0) {
            place = std::max(place, file.before_section(number).place);
            return {};
        }
        const IoResult<std::vector<Record>> records = file.read_section(number);
        RAFT_RETURN_IF_FAILED(records);
        for (const Record& record : *records) {
            if (record.end <= place || !record.is_event()) {
                continue;
            }
            const IoResult<bool> goes_on = use(record);
            RAFT_RETURN_IF_FAILED(goes_on);
            place = record.last_of_index ? fsm::Cursor{record.end.index} : record.end;
            if (!*goes_on) {
                return {};
            }
        }
    }
    place = std::max(place, file.last().place);
    return {};
}

IoResult<void> replay_file(ChangeFile& file, Replay& replay) {
    const std::string end = replay.is_prefix ? fsm::end_of_prefix(replay.name) : "";
    const fsm::NameRange names{replay.name, end, true};
    const IoResult<SectionMask> sections = file.sections_with(names);
    RAFT_RETURN_IF_FAILED(sections);
    return read_forward(file, *sections, replay.place, [&](const Record& record) -> IoResult<bool> {
        if (!names.contains(record.name)) {
            return true;
        }
        std::optional<fsm::Event> event = event_of(record);
        if (!event) {
            return {boost::system::in_place_error, damage_error()};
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
    });
}

IoResult<void> keep_ended(const Record& record, fsm::EndedValues& ended) {
    const std::optional<fsm::Event> event = record.is_event() ? event_of(record) : std::nullopt;
    if (!event || event->ended() == nullptr) {
        return damage_error();
    }
    ended.keep(*event, true);
    return {};
}

// Only the first record of a name can have ended a value that is older than the file.
IoResult<void> follow_whole_file(ChangeFile& file, fsm::EndedValues& ended) {
    IoResult<void> kept;
    const auto visit = [&](std::string_view name, const NameSummary& summary) {
        if (kept && ended.wants(name, summary.ended_index)) {
            const IoResult<Record> record = file.read_record(summary.offset);
            kept = !record                ? record.error()
                   : record->name == name ? keep_ended(*record, ended)
                                          : damage_error();
        }
        return kept && !ended.is_after_window(name);
    };
    RAFT_RETURN_IF_FAILED(file.visit_names(ended.first_name(), visit));
    RAFT_RETURN_IF_FAILED(kept);
    const IoResult<std::int64_t> created =
        ended.names().has_reserved ? 0 : file.created_in(ended.names());  // lists don't count
    RAFT_RETURN_IF_FAILED(created);
    ended.created += *created;
    ended.followed = file.last().place;
    return {};
}

IoResult<void> follow_rest_of_file(ChangeFile& file, fsm::EndedValues& ended) {
    const IoResult<SectionMask> sections = file.sections_with(ended.names());
    RAFT_RETURN_IF_FAILED(sections);
    const auto use = [&](const Record& record) -> IoResult<bool> {
        if (ended.wants(record.name, record.ended_index)) {
            RAFT_RETURN_IF_FAILED(keep_ended(record, ended));
        }
        ended.created += ended.names().contains(record.name) ? record.created() : 0;
        return true;
    };
    return read_forward(file, *sections, ended.followed, use);
}

IoResult<SectionMask> sections_for(ChangeFile& file, const fsm::ChangeScan& scan) {
    SectionMask allowed = scan.by.empty() ? all_sections : file.sections_by(scan.by);
    for (int number = 0; number < file.section_count(); ++number) {
        if (file.footer().sections(number).earliest_ns() > scan.latest_ns) {
            allowed &= ~(SectionMask{1} << static_cast<unsigned>(number));
        }
    }
    SectionMask found = 0;
    for (const std::string& prefix : scan.prefixes) {
        if ((allowed & ~found) != 0) {
            const IoResult<SectionMask> sections =
                file.sections_with({prefix, fsm::end_of_prefix(prefix), true});
            RAFT_RETURN_IF_FAILED(sections);
            found |= *sections;
        }
    }
    return allowed & found;
}

IoResult<void> scan_file(ChangeFile& file, fsm::ChangeScan& scan) {
    const IoResult<SectionMask> sections = sections_for(file, scan);
    RAFT_RETURN_IF_FAILED(sections);
    int sections_left = sections_per_call;
    for (int number = std::min(file.section_at(scan.place), file.section_count() - 1); number >= 0;
         --number) {
        if (has_section(*sections, number)) {
            if (sections_left-- == 0) {
                return {};
            }
            const IoResult<std::vector<Record>> records = file.read_section(number);
            RAFT_RETURN_IF_FAILED(records);
            for (auto record = records->rbegin(); record != records->rend() && !scan.is_done();
                 ++record) {
                if (record->is_event() && record->end <= scan.place &&
                    scan.wants(record->name, record->by, record->time_ns)) {
                    std::optional<fsm::Event> event = event_of(*record);
                    if (!event) {
                        return damage_error();
                    }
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

IoResult<void> copy_records(ChangeFile& file, const fsm::Cursor& after, const fsm::Cursor& until,
                            std::size_t bytes_max, server::v1::HistoryPart& part) {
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
            } else if (record.end <= last.place) {
                bytes += record.bytes;
                copied.time_ns = record.time_ns;
            }
        }
    }
    last.time_ns = last.time_ns != 0 ? last.time_ns : copied.time_ns;
    encode_place(begin, *part.mutable_after());
    encode_place(last, *part.mutable_last());
    return {};
}

}  // namespace

Progress replay(Archive& archive, Replay& replay) {
    if (replay.place < archive.oldest().place) {
        return Progress::too_old;
    }
    const std::optional<Archive::Span> span = archive.span_after(replay.place);
    if (!span) {
        return Progress::done;
    }
    const IoResult<void> read =
        archive.read(*span, [&](ChangeFile& file) { return replay_file(file, replay); });
    return progress_after(archive, *span, read,
                          !replay.events.empty() || replay.place >= archive.end().place);
}

Progress follow(Archive& archive, fsm::EndedValues& ended) {
    if (ended.followed < archive.oldest().place) {
        return Progress::too_old;
    }
    const std::optional<Archive::Span> span = archive.span_after(ended.followed);
    if (!span) {
        return Progress::done;
    }
    const IoResult<void> read = archive.read(*span, [&](ChangeFile& file) {
        return ended.followed == span->after.place ? follow_whole_file(file, ended)
                                                   : follow_rest_of_file(file, ended);
    });
    return progress_after(archive, *span, read, ended.followed >= archive.end().place);
}

Progress scan_changes(Archive& archive, fsm::ChangeScan& scan) {
    const fsm::TimedCursor oldest = archive.oldest();
    std::optional<Archive::Span> span;
    while (!scan.is_done() && scan.place > oldest.place &&
           (span = archive.span_before(scan.place)) && span->earliest_ns > scan.latest_ns) {
        scan.place = span->after.place;
    }
    if (scan.is_done()) {
        return Progress::done;
    }
    if (scan.place <= oldest.place || !span) {
        scan.run_out(oldest);
        return Progress::too_old;
    }
    const IoResult<void> read =
        archive.read(*span, [&](ChangeFile& file) { return scan_file(file, scan); });
    if (read && scan.place <= oldest.place) {
        scan.run_out(oldest);
    }
    return progress_after(archive, *span, read, scan.is_done());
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
    const IoResult<void> read = archive.read(
        *span, [&](ChangeFile& file) { return copy_records(file, after, until, bytes_max, part); });
    if (!read) {
        part.Clear();
    }
    return progress_after(archive, *span, read, true);
}

}  // namespace cairn::history
