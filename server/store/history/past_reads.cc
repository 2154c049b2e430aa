#include "server/store/history/past_reads.h"

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "fsm/list.h"
#include "server/base/rfc3339.h"
#include "server/history/part_downgrade.h"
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
    ScanProgress refuse(std::string error, Failure failure = Failure::too_old) {
        request_->error = std::move(error);
        answer(request_, failure);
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
    PastValuesRead(AskedPointer<Query> request, const HistoryReads& reads)
        : RequestRead<Asked<Query>>(std::move(request)), reads_(reads) {}

    ScanProgress step(const fsm::StateMachine& state_machine, std::size_t& work_left) override {
        Asked<Query>& asked = *this->request_;
        if (!list_) {
            fsm::Index index = asked.query.at->index;
            if (asked.query.at->utc_ns) {
                search_ =
                    search_ ? std::move(search_)
                            : std::make_unique<MomentSearch>(*asked.query.at, asked.served, reads_);
                const ScanProgress progress = search_->step(state_machine.history(), work_left);
                if (progress != ScanProgress::done) {
                    return progress;
                }
                if (std::string error = search_->future_error(); !error.empty()) {
                    return this->refuse(std::move(error));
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
    ScanProgress on_too_old(const fsm::StateMachine& /*state_machine*/,
                            const fsm::TimedCursor& oldest) override {
        return search_ && search_->stop_waiting() ? ScanProgress::more
                                                  : this->refuse(too_old_text(oldest));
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
            answer.copied_bytes = page.copied_bytes;
        }
    }

    const HistoryReads& reads_;
    std::unique_ptr<MomentSearch> search_;
    std::optional<fsm::PastList> list_;
};

class ChangesRead final : public RequestRead<Asked<ListChanges>> {
 public:
    ChangesRead(const AskedPointer<ListChanges>& list, const HistoryReads& reads)
        : RequestRead(list),
          reads_(reads),
          applied_index_(list->served.index),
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
            // A local read can't tell an index in the future from one that this node still lacks.
            if (!moment->utc_ns && moment->index > applied_index_ &&
                query.read.consistency != Consistency::local) {
                return refuse_future(applied_index_);
            }
            if (!search_) {
                const bool includes_second = stage_ == Stage::since && moment->is_whole_second;
                search_.emplace(
                    includes_second ? Moment{.utc_ns = moment->earliest_ns() - 1} : *moment,
                    request_->served, reads_);
            }
            if (const ScanProgress progress = search_->step(state_machine.history(), work_left);
                progress != ScanProgress::done) {
                return progress;
            }
            if (std::string error = time_error(*search_); !error.empty()) {
                return refuse(std::move(error), Failure::invalid);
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
        if (search_ && search_->stop_waiting()) {
            return ScanProgress::more;
        }
        if (stage_ == Stage::since && oldest.place == fsm::Cursor{0}) {  // nothing is missing
            take_moment(0);
            stage_ = Stage::changes;
            return ScanProgress::more;
        }
        if (stage_ != Stage::changes || request_->query.since) {
            return RequestRead::on_too_old(state_machine, oldest);
        }
        request_->answer.oldest = end_of_scan();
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

    // A list may end in the future, but can't begin there.
    std::string time_error(const MomentSearch& search) const {
        const bool is_exact = request_->query.needs_exact_until;
        if (is_exact && search.is_repeated()) {
            return "The leader's clock was set back and showed that time twice; use an index.";
        }
        return is_exact || stage_ == Stage::since ? search.future_error() : "";
    }
    fsm::TimedCursor end_of_scan() const {
        return reads_.keeper().timeline().corrected({scan_.place, scan_.oldest_ns});
    }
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
            page.oldest = end_of_scan();
        }
        return finish();
    }

    const HistoryReads& reads_;
    const fsm::Index applied_index_;
    Stage stage_ = Stage::until;
    std::optional<MomentSearch> search_;
    fsm::ChangeScan scan_;
};

class BackupPartRead final : public RequestRead<Asked<ReadHistory>> {
 public:
    BackupPartRead(const AskedPointer<ReadHistory>& read, std::uint64_t founding_id)
        : RequestRead(read),
          after_(read->query.after),
          version_max_(read->query.version_max),
          served_(read->served),
          founding_id_(founding_id) {}

    ScanProgress step(const fsm::StateMachine& state_machine, std::size_t& /*work_left*/) override {
        if (after_ > fsm::Cursor{served_.index}) {
            return refuse_future(served_.index);
        }
        if (needs_newer_client_) {
            return refuse(
                "The next change needs a newer format. Upgrade the client, or continue "
                "with a new full backup.");
        }
        if (message_.empty()) {
            tokens_ = state_machine.tokens();
            return ScanProgress::needs_disk;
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
            needs_newer_client_ = version_max_ < fsm::latest_version &&
                                  !history::downgrade_part(version_max_, *tokens_, part);
            const bool is_newest =
                history::decode_place(part.last()).place >= fsm::Cursor{served_.index};
            if (is_newest && served_.consistency != Consistency::local) {
                part.mutable_last()->set_time_ns(
                    std::max(part.last().time_ns(), served_.now_utc_ns));
            }
            part.set_is_newest(is_newest);
            part.set_founding_id(founding_id_);
            message_ = part.SerializeAsString();
        }
        return progress;
    }

 private:
    const fsm::Cursor after_;
    const fsm::Version version_max_;
    const Served served_;
    const std::uint64_t founding_id_;
    fsm::SharedTokens tokens_;
    bool needs_newer_client_ = false;
    std::string message_;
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
        request_->disk_bytes = replay_.bytes;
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

std::shared_ptr<HistoryRead> read_past(AskedPointer<Get> get, const HistoryReads& reads) {
    return std::make_shared<PastValuesRead<Get>>(std::move(get), reads);
}

std::shared_ptr<HistoryRead> read_past(AskedPointer<List> list, const HistoryReads& reads) {
    return std::make_shared<PastValuesRead<List>>(std::move(list), reads);
}

std::shared_ptr<HistoryRead> read_past(const AskedPointer<ListChanges>& list,
                                       const HistoryReads& reads) {
    return std::make_shared<ChangesRead>(list, reads);
}

std::shared_ptr<HistoryRead> read_past(const AskedPointer<ReadHistory>& read,
                                       std::uint64_t founding_id) {
    return std::make_shared<BackupPartRead>(read, founding_id);
}

std::shared_ptr<HistoryRead> read_past(const std::shared_ptr<StreamOpen>& open,
                                       fsm::Index inherited_index) {
    return std::make_shared<StreamPartRead>(open, inherited_index);
}

}  // namespace cairn::server
