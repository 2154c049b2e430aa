#include "server/store/history/past_reads.h"

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "fsm/list.h"
#include "server/base/rfc3339.h"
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

// Finds the index that a moment stands for, and whether the changes after it are there.
class MomentSearch {
 public:
    MomentSearch(const Moment& moment, fsm::Index applied_index)
        : moment_(moment),
          scan_{
              .latest_ns = moment.utc_ns.value_or(0), .keys_only = true, .place = {applied_index}} {
    }

    ScanProgress step(const fsm::History& history, std::size_t& work_left) {
        if (!moment_.utc_ns) {
            is_found_ = is_found_ || fsm::Cursor{moment_.index} >= history.oldest_timed().place;
            return is_found_ ? ScanProgress::done : ScanProgress::needs_disk;
        }
        if (!is_settled() && scan_.step(history, work_left) == ScanProgress::more) {
            return is_settled() ? ScanProgress::done : ScanProgress::more;
        }
        return is_settled() ? ScanProgress::done : ScanProgress::needs_disk;
    }
    Progress read_disk(history::Archive& archive) {
        if (!moment_.utc_ns) {
            is_found_ = fsm::Cursor{moment_.index} >= archive.oldest().place;
            return is_found_ ? Progress::done : Progress::too_old;
        }
        const Progress progress = history::scan_changes(archive, scan_);
        if (scan_.changes.empty() && scan_.is_done()) {
            scan_.run_out(archive.oldest());
        }
        return is_settled()                 ? Progress::done
               : progress == Progress::done ? Progress::too_old
                                            : progress;
    }
    // Once it is done.
    fsm::Index index() const {
        return !moment_.utc_ns         ? moment_.index
               : scan_.changes.empty() ? scan_.place.index
                                       : scan_.changes.front().at_index;
    }

 private:
    // Without a change up to that time, it is the beginning of the history, if that is no later.
    bool is_settled() {
        is_found_ = is_found_ || !scan_.changes.empty() ||
                    (scan_.oldest_ns != 0 && scan_.oldest_ns <= scan_.latest_ns);
        return is_found_;
    }

    const Moment moment_;
    fsm::ChangeScan scan_;
    bool is_found_ = false;
};

template <class SomeRequest>
class RequestRead : public HistoryRead {
 public:
    explicit RequestRead(std::shared_ptr<SomeRequest> request)
        : HistoryRead(request->user, request->deadline_ns), request_(std::move(request)) {}

    ScanProgress on_too_old(const fsm::StateMachine& /*state_machine*/,
                            const fsm::TimedCursor& oldest) override {
        return refuse(too_old_text(oldest));
    }
    void fail(Failure failure, bool /*is_reading*/) override { answer(request_, failure); }

 protected:
    ScanProgress finish() {
        answer(request_);
        return ScanProgress::done;
    }
    ScanProgress refuse(std::string error) {
        request_->error = std::move(error);
        answer(request_, Failure::too_old);
        return ScanProgress::done;
    }
    ScanProgress refuse_future(fsm::Index applied_index) {
        return refuse("The index is ahead of this cluster, which is at " +
                      std::to_string(applied_index) + ".");
    }

    std::shared_ptr<SomeRequest> request_;  // only for the Raft thread
};

// One value or a page.
template <class Query>
class PastValuesRead final : public RequestRead<Asked<Query>> {
 public:
    using RequestRead<Asked<Query>>::RequestRead;

    ScanProgress step(const fsm::StateMachine& state_machine, std::size_t& work_left) override {
        Asked<Query>& asked = *this->request_;
        if (!list_) {
            fsm::Index index = asked.query.at->index;
            if (asked.query.at->utc_ns) {
                search_ = search_ ? std::move(search_)
                                  : std::make_unique<MomentSearch>(*asked.query.at,
                                                                   state_machine.applied_index());
                const ScanProgress progress = search_->step(state_machine.history(), work_left);
                if (progress != ScanProgress::done) {
                    return progress;
                }
                index = search_->index();
            }
            if (index > state_machine.applied_index()) {
                return this->refuse_future(state_machine.applied_index());
            }
            begin(asked.query, asked.served.index = index);
        }
        const ScanProgress progress = list_->step(state_machine, work_left);
        if (progress != ScanProgress::done) {
            return progress;
        }
        take(std::move(list_->page()), asked.answer);
        return this->finish();
    }
    Progress read_disk(history::Archive& archive) override {
        return list_ ? history::follow(archive, list_->ended()) : search_->read_disk(archive);
    }

 private:
    void begin(const Get& get, fsm::Index index) {
        list_.emplace(fsm::ListQuery{.prefix = get.name, .details = get.details}, index, true);
    }
    void begin(const List& list, fsm::Index index) {
        list_.emplace(fsm::ListQuery{.prefix = list.prefix,
                                     .after = list.after,
                                     .limit = list.limit,
                                     .delimiter = list.delimiter,
                                     .details = list.details},
                      index);
    }
    static void take(fsm::Page page, fsm::Page& answer) { answer = std::move(page); }
    static void take(fsm::Page page, Get::Answer& answer) {
        if (!page.items.empty()) {
            answer.value = std::move(page.items.front().value);
            answer.notes = std::move(page.items.front().notes);
        }
    }

    std::unique_ptr<MomentSearch> search_;
    std::optional<fsm::PastList> list_;
};

class ChangesRead final : public RequestRead<Asked<ListChanges>> {
 public:
    explicit ChangesRead(const AskedPointer<ListChanges>& list)
        : RequestRead(list),
          scan_{.prefixes = list->query.prefixes,
                .by = list->query.by,
                .limit = list->query.limit,
                .keys_only = list->query.keys_only,
                .place = {list->served.index}} {}

    ScanProgress step(const fsm::StateMachine& state_machine, std::size_t& work_left) override {
        const ListChanges& query = request_->query;
        for (; stage_ != Stage::changes;
             stage_ = stage_ == Stage::until ? Stage::since : Stage::changes) {
            const std::optional<Moment>& moment =
                stage_ == Stage::until ? query.until : query.since;
            if (!moment) {
                continue;
            }
            if (!search_) {
                search_.emplace(*moment, request_->served.index);
            }
            if (const ScanProgress progress = search_->step(state_machine.history(), work_left);
                progress != ScanProgress::done) {
                return progress;
            }
            take_moment(search_->index());
        }
        scan_.place = std::min(scan_.place, query.after.value_or(scan_.place));
        const ScanProgress progress =
            scan_.is_done() ? ScanProgress::done : scan_.step(state_machine.history(), work_left);
        return progress == ScanProgress::done ? finish_page(scan_.has_more) : progress;
    }
    Progress read_disk(history::Archive& archive) override {
        return search_ ? search_->read_disk(archive) : history::scan_changes(archive, scan_);
    }
    ScanProgress on_too_old(const fsm::StateMachine& state_machine,
                            const fsm::TimedCursor& oldest) override {
        if (stage_ == Stage::since && oldest.place == fsm::Cursor{0}) {  // nothing is missing
            take_moment(0);
            stage_ = Stage::changes;
            return ScanProgress::more;
        }
        if (stage_ != Stage::changes || request_->query.since) {
            return RequestRead::on_too_old(state_machine, oldest);
        }
        request_->answer.oldest = {scan_.place, scan_.oldest_ns};
        return finish_page(false);
    }
    bool ends_early() override {
        return !scan_.changes.empty() && finish_page(true) == ScanProgress::done;
    }
    void fail(Failure failure, bool is_reading) override {
        const bool has_begun =
            !is_reading && stage_ == Stage::changes &&
            scan_.place < request_->query.after.value_or(fsm::Cursor{request_->served.index});
        failure == Failure::timeout&& has_begun ? (void)finish_page(true)
                                                : answer(request_, failure);
    }

 private:
    enum class Stage : std::uint8_t { until, since, changes };

    void take_moment(fsm::Index index) {
        search_.reset();
        if (stage_ == Stage::since) {
            scan_.since = {index};
        } else {
            scan_.place = {request_->served.index = std::min(request_->served.index, index)};
        }
    }
    ScanProgress finish_page(bool has_more) {
        ListChanges::Answer& page = request_->answer;
        page.changes = std::move(scan_.changes);
        if (has_more) {
            page.next =
                scan_.place.position == 0 ? fsm::Cursor{scan_.place.index - 1} : scan_.place;
        }
        if (!has_more && scan_.place == fsm::Cursor{0} && !request_->query.since) {
            page.oldest = fsm::TimedCursor{scan_.place, scan_.oldest_ns};
        }
        return finish();
    }

    Stage stage_ = Stage::until;
    std::optional<MomentSearch> search_;
    fsm::ChangeScan scan_;
};

class BackupPartRead final : public RequestRead<Asked<ReadHistory>> {
 public:
    BackupPartRead(const AskedPointer<ReadHistory>& read, std::uint64_t founding_id,
                   std::function<void()> on_newest)
        : RequestRead(read),
          after_(read->query.after),
          served_(read->served),
          founding_id_(founding_id),
          on_newest_(std::move(on_newest)) {}

    ScanProgress step(const fsm::StateMachine& /*state_machine*/,
                      std::size_t& /*work_left*/) override {
        if (after_ > fsm::Cursor{served_.index}) {
            return refuse_future(served_.index);
        }
        if (message_.empty()) {
            return ScanProgress::needs_disk;
        }
        if (is_newest_) {
            on_newest_();
        }
        request_->answer.message = std::move(message_);
        return finish();
    }
    Progress read_disk(history::Archive& archive) override {
        constexpr std::size_t part_bytes = std::size_t{1} << 20;
        v1::HistoryPart part;
        const Progress progress =
            history::read_part(archive, after_, archive.end().place, part_bytes, part);
        if (progress == Progress::done) {
            is_newest_ = history::decode_place(part.last()).place >= fsm::Cursor{served_.index};
            if (is_newest_ && served_.consistency != Consistency::local) {
                part.mutable_last()->set_time_ns(
                    std::max(part.last().time_ns(), served_.now_utc_ns));
            }
            part.set_is_newest(is_newest_);
            part.set_founding_id(founding_id_);
            message_ = part.SerializeAsString();
        }
        return progress;
    }

 private:
    const fsm::Cursor after_;
    const Served served_;
    const std::uint64_t founding_id_;
    const std::function<void()> on_newest_;
    std::string message_;
    bool is_newest_ = false;
};

class StreamPartRead final : public RequestRead<StreamOpen> {
 public:
    StreamPartRead(const std::shared_ptr<StreamOpen>& open, fsm::Index inherited_index)
        : RequestRead(open),
          inherited_index_(inherited_index),
          from_{open->after_index.value_or(0), open->after_position},
          replay_{.name = open->name,
                  .is_prefix = open->prefix,
                  .needs_ended_values = open->needs_ended_values,
                  .events_max = open->items_max,
                  .bytes_max = open->bytes_max,
                  .place = from_} {}

    ScanProgress step(const fsm::StateMachine& /*state_machine*/,
                      std::size_t& /*work_left*/) override {
        if (request_->is_cancelled) {
            answer(request_, Failure::dropped);
            return ScanProgress::done;
        }
        if (!std::exchange(has_asked_, true)) {
            return ScanProgress::needs_disk;
        }
        request_->replay = std::move(replay_.events);
        request_->replayed_to = replay_.place;
        return finish();
    }
    Progress read_disk(history::Archive& archive) override {
        return history::replay(archive, replay_);
    }
    ScanProgress on_too_old(const fsm::StateMachine& state_machine,
                            const fsm::TimedCursor& /*oldest*/) override {
        fill_stream_part(state_machine, inherited_index_, false, *request_);
        return finish();
    }
    // The stream then asks again.
    void fail(Failure failure, bool is_reading) override {
        request_->replayed_to = is_reading || !replay_.events.empty() ? from_ : replay_.place;
        answer(request_, failure == Failure::timeout ? Failure::none : failure);
    }

 private:
    const fsm::Index inherited_index_;
    const fsm::Cursor from_;
    history::Replay replay_;
    bool has_asked_ = false;
};

}  // namespace

std::shared_ptr<HistoryRead> read_past(AskedPointer<Get> get) {
    return std::make_shared<PastValuesRead<Get>>(std::move(get));
}

std::shared_ptr<HistoryRead> read_past(AskedPointer<List> list) {
    return std::make_shared<PastValuesRead<List>>(std::move(list));
}

std::shared_ptr<HistoryRead> read_past(const AskedPointer<ListChanges>& list) {
    return std::make_shared<ChangesRead>(list);
}

std::shared_ptr<HistoryRead> read_past(const AskedPointer<ReadHistory>& read,
                                       std::uint64_t founding_id, std::function<void()> on_newest) {
    return std::make_shared<BackupPartRead>(read, founding_id, std::move(on_newest));
}

std::shared_ptr<HistoryRead> read_past(const std::shared_ptr<StreamOpen>& open,
                                       fsm::Index inherited_index) {
    return std::make_shared<StreamPartRead>(open, inherited_index);
}

}  // namespace cairn::server
