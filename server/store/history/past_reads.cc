#include "server/store/history/past_reads.h"

#include <algorithm>
#include <functional>
#include <string>
#include <type_traits>
#include <utility>

#include "fsm/values/list.h"
#include "server/base/rfc3339.h"
#include "server/store/history/moment_search.h"
#include "server/store/read/stream_part.h"

namespace cairn::server {

namespace {

using fsm::ScanProgress;
using history::Progress;

std::string too_old_text(const fsm::TimedCursor& oldest) {
    return "The history doesn't reach back that far. Its oldest moment is index " +
           std::to_string(oldest.place.index) +
           (oldest.time_ns == 0 ? "" : ", at " + rfc3339_text(oldest.time_ns)) + ".";
}

Failure refuse_past(Request& request, std::string error, Failure failure = Failure::too_old) {
    request.error = std::move(error);
    return failure;
}

Failure refuse_future(Request& request, fsm::Index applied_index) {
    return refuse_past(request, "The index is ahead of this cluster, which is at " +
                                    std::to_string(applied_index) + ".");
}

// `procedure` gets the request, `arguments` and the reader. Its result answers the request.
template <class Query>
HistoryRead answered_by(AskedPointer<Query> asked, const HistoryReads& reads, auto procedure,
                        auto... arguments) {
    return {asked->user, asked->deadline_ns,
            std::bind_front(procedure, std::ref(*asked), arguments...),
            [asked, &reads](Failure failure) mutable {
                if (failure == Failure::too_old && asked->error.empty()) {
                    asked->error = too_old_text(reads.oldest());
                }
                answer(asked, failure);
            }};
}

std::shared_ptr<fsm::PastList> past_list_for(const Get& get, fsm::Index index) {
    return std::make_shared<fsm::PastList>(
        fsm::ListQuery{.prefix = get.name, .details = get.details}, index, true);
}

std::shared_ptr<fsm::PastList> past_list_for(const List& list, fsm::Index index) {
    return std::make_shared<fsm::PastList>(list.page(), index);
}

void take_past_page(fsm::Page page, fsm::Page& answer) {
    answer = std::move(page);
}

void take_past_page(fsm::Page page, Get::Answer& answer) {
    if (!page.items.empty()) {
        answer.value = std::move(page.items.front().value);
        answer.notes = std::move(page.items.front().notes);
        answer.copied_bytes = page.copied_bytes;
    }
}

// Reads one value or a page.
template <class Query>
Procedure<Failure> read_past_values(Asked<Query>& asked, Served present, HistoryReader& reader) {
    const Moment moment = asked.query.at.value_or(Moment());
    FoundMoment at{.index = moment.index};
    if (moment.utc_ns) {
        at = co_await find_moment(reader, moment, present, std::is_same_v<Query, List>);
    }
    if (at.failure != Failure::none) {
        co_return at.failure;
    }
    if (!at.future_error.empty()) {
        co_return refuse_past(asked, at.future_error);
    }
    if (const fsm::Index applied = reader.reads().state().summary().applied_index();
        at.index > applied) {
        co_return refuse_future(asked, applied);
    }
    asked.served.index = at.index;
    asked.served.other_index = at.other_index;
    const std::shared_ptr<fsm::PastList> list = past_list_for(asked.query, at.index);
    const auto on_disk = [list](history::Archive& archive) {
        return history::follow(archive, list->ended());
    };
    const Failure failure =
        co_await reader.scan(std::bind_front(&fsm::PastList::step, list), on_disk);
    if (failure == Failure::none) {
        take_past_page(std::move(list->page()), asked.answer);
        asked.served.utc_offset_ns =
            present.utc_offset_ns -
            reader.reads().keeper().timeline().shift_ns(at.index, present.index);
    }
    co_return failure;
}

// Finds `since` or `until` of a list of changes. A list may end in the future, but can't begin
// there.
Procedure<FoundMoment> find_bound(Asked<ListChanges>& list, Served present, Moment moment,
                                  bool is_since, HistoryReader& reader) {
    // A local read can't tell an index in the future from one that this node still lacks.
    if (!moment.utc_ns && moment.index > present.index &&
        list.query.read.consistency != Consistency::local) {
        co_return {refuse_future(list, present.index)};
    }
    if (is_since && moment.is_whole_second) {
        moment = {.utc_ns = moment.earliest_ns() - 1};
    }
    const bool is_exact = list.query.needs_exact_until;
    FoundMoment found = co_await find_moment(reader, moment, present, is_exact);
    if (is_since && reader.is_lost(found.failure) &&
        reader.reads().oldest().place == fsm::Cursor{0}) {
        found = {};  // nothing is missing
    } else if (found.other_index) {
        found.failure = refuse_past(list, doubtful_moment_text(found.index, *found.other_index),
                                    Failure::invalid);
    } else if ((is_exact || is_since) && !found.future_error.empty()) {
        found.failure = refuse_past(list, found.future_error, Failure::invalid);
    }
    co_return found;
}

// An interrupted scan leaves its progress in `next`, for the client or for the next run.
Procedure<Failure> read_changes_page(Asked<ListChanges>& list, fsm::Index since, fsm::Index present,
                                     HistoryReader& reader) {
    const ListChanges& query = list.query;
    ListChanges::Answer& page = list.answer;
    const fsm::Cursor until{list.served.index};
    const fsm::Cursor first = std::min(until, query.after.value_or(until));
    const auto scan = std::make_shared<fsm::ChangeScan>(
        fsm::ChangeScan{.ranges = query.ranges,
                        .by = query.by,
                        .since = {since},
                        .limit = query.limit,
                        .keys_only = query.keys_only,
                        .place = std::min(first, page.next.value_or(first))});
    const auto in_memory = [&](const fsm::StateMachine& data, std::size_t& work_left) {
        return scan->is_done() ? ScanProgress::done : scan->step(data.history(), work_left);
    };
    const auto on_disk = [scan](history::Archive& archive) {
        return history::scan_changes(archive, *scan);
    };
    const Failure failure = co_await reader.scan(in_memory, on_disk);
    const bool is_lost = reader.is_lost(failure);
    if (reader.is_reading() || failure == Failure::overloaded || (is_lost && query.since)) {
        co_return failure;
    }
    const bool is_interrupted = failure != Failure::none && !is_lost;
    page.changes = std::move(scan->changes);
    reader.reads().keeper().timeline().keep_expiry_times(page.changes, present);
    page.next.reset();
    if (scan->has_more || (is_interrupted && scan->place < first)) {
        page.next = scan->place.position == 0 ? fsm::Cursor{scan->place.index - 1} : scan->place;
    } else if (is_lost || (scan->place == fsm::Cursor{0} && !query.since)) {
        page.oldest =
            reader.reads().keeper().timeline().with_valid_stamp({scan->place, scan->oldest_ns});
    }
    co_return is_interrupted&& page.changes.empty() ? failure : Failure::none;
}

Procedure<Failure> read_past_changes(Asked<ListChanges>& list, Served present,
                                     HistoryReader& reader) {
    if (list.query.until) {
        const FoundMoment until =
            co_await find_bound(list, present, *list.query.until, false, reader);
        if (until.failure != Failure::none) {
            co_return until.failure;
        }
        list.served.index = std::min(present.index, until.index);
    }
    FoundMoment since;
    if (list.query.since) {
        since = co_await find_bound(list, present, *list.query.since, true, reader);
    }
    if (since.failure != Failure::none) {
        co_return since.failure;
    }
    co_return co_await read_changes_page(list, since.index, present.index, reader);
}

Procedure<Failure> read_backup_part(Asked<ReadHistory>& read, std::uint64_t founding_id,
                                    HistoryReader& reader) {
    if (read.query.after > fsm::Cursor{read.served.index}) {
        co_return refuse_future(read, read.served.index);
    }
    const auto message = std::make_shared<std::string>();
    const auto on_disk = [message, founding_id, query = read.query,
                          served = read.served](history::Archive& archive) {
        constexpr std::size_t part_bytes = std::size_t{1} << 20;
        if (query.after < archive.expired()) {
            return Progress::too_old;
        }
        v1::HistoryPart part;
        const Progress progress =
            history::read_part(archive, query.after, archive.end().place, part_bytes, part);
        if (progress != Progress::done) {
            return progress;
        }
        part.set_is_newest(history::decode_place(part.last()).place >= fsm::Cursor{served.index});
        if (part.is_newest() && served.consistency != Consistency::local) {
            part.mutable_last()->set_time_ns(std::max(part.last().time_ns(), served.now_utc_ns));
        }
        part.set_founding_id(founding_id);
        *message = part.SerializeAsString();
        return progress;
    };
    if (const Failure failure = co_await reader.read_disk(on_disk); failure != Failure::none) {
        co_return failure;
    }
    read.answer.message = std::move(*message);
    co_return Failure::none;
}

Procedure<Failure> read_stream_part(StreamOpen& open, fsm::Index inherited_index,
                                    HistoryReader& reader) {
    if (open.is_cancelled) {
        co_return Failure::dropped;
    }
    const auto replay = std::make_shared<history::Replay>(
        history::Replay{.names = replayed_names(open),
                        .needs_ended_values = open.needs_ended_values,
                        .events_max = open.items_max,
                        .bytes_max = open.bytes_max,
                        .place = open.after.value_or(fsm::Cursor())});
    const auto on_disk = [replay](history::Archive& archive) {
        return history::replay(archive, *replay);
    };
    const Failure failure = co_await reader.read_disk(on_disk);
    if (reader.is_lost(failure)) {
        const auto report_gap = [&](const fsm::StateMachine& data, std::size_t& work_left) {
            work_left -= std::min(work_left,
                                  fill_stream_part(data, inherited_index, false, open).value_or(0));
            return ScanProgress::done;
        };
        co_return co_await reader.scan(report_gap, nullptr);
    }
    if (failure == Failure::none || (failure == Failure::timeout && !reader.is_reading())) {
        open.replay = std::move(replay->events);
        keep_expiry_times(open, reader.reads());
        open.replayed_to = replay->place;
        open.disk_bytes = replay->bytes;
        co_return Failure::none;
    }
    co_return failure;
}

}  // namespace

HistoryRead read_past(const AskedPointer<Get>& get, const HistoryReads& reads) {
    return answered_by(get, reads, read_past_values<Get>, get->served);
}

HistoryRead read_past(const AskedPointer<List>& list, const HistoryReads& reads) {
    return answered_by(list, reads, read_past_values<List>, list->served);
}

HistoryRead read_past(const AskedPointer<ListChanges>& list, const HistoryReads& reads) {
    HistoryRead read = answered_by(list, reads, read_past_changes, list->served);
    read.finish = [&page = list->answer, finish = std::move(read.finish)](Failure failure) {
        finish(failure == Failure::timeout && page.next ? Failure::none : failure);
    };
    return read;
}

HistoryRead read_past(const AskedPointer<ReadHistory>& read, const HistoryReads& reads,
                      std::uint64_t founding_id) {
    return answered_by(read, reads, read_backup_part, founding_id);
}

HistoryRead read_past(const std::shared_ptr<StreamOpen>& open, fsm::Index inherited_index) {
    return {open->user, open->deadline_ns,
            std::bind_front(read_stream_part, std::ref(*open), inherited_index),
            [part = open](Failure failure) mutable {
                if (failure != Failure::none) {  // the stream then asks again
                    part->replayed_to = part->after.value_or(fsm::Cursor());
                }
                answer(part, failure == Failure::timeout ? Failure::none : failure);
            }};
}

void keep_expiry_times(StreamOpen& open, const HistoryReads& reads) {
    if (!open.is_watch) {
        reads.keeper().timeline().keep_expiry_times(open.replay, open.applied_index);
    }
}

}  // namespace cairn::server
