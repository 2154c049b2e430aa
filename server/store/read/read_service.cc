#include "server/store/read/read_service.h"

#include <algorithm>
#include <functional>
#include <type_traits>
#include <utility>
#include <variant>

#include "fsm/command.h"
#include "fsm/values/list.h"
#include "server/base/duration.h"
#include "server/store/history/past_reads.h"
#include "server/store/read/stream_part.h"

namespace cairn::server {

namespace {

// Limits for one turn, which make a few milliseconds: reads, and the values and events that lists
// and new streams look at. The last of them may exceed it.
constexpr std::size_t reads_max = 5'000;
constexpr std::size_t looked_at_max = 5'000;
// Counting a prefix takes as long as looking at so many.
constexpr std::size_t usage_work = 100;
// A stream that resumes waits this long for the leader before it opens without an answer.
constexpr std::int64_t first_part_doubt_ns = 500 * ns_per_ms;
constexpr std::int64_t later_part_doubt_ns = 3000 * ns_per_ms;
// A list may ask for an index that is about to be written.
constexpr std::int64_t coming_index_wait_ns = 1000 * ns_per_ms;

// Calls `function` with the pointer to the read's request, unless the read is a probe.
template <class Function>
void with_request(Read& read, const Function& function) {
    std::visit(
        [&]<class Pointer>(Pointer& request) {
            if constexpr (!std::is_same_v<Pointer, Probe>) {
                function(request);
            }
        },
        read.request);
}

// Null if the read is something else.
StreamOpen* stream_of(const Read& read) {
    const auto* const open = std::get_if<std::shared_ptr<StreamOpen>>(&read.request);
    return open == nullptr ? nullptr : open->get();
}

bool is_long_poll(const Read& read) {
    const auto* const get = std::get_if<AskedPointer<Get>>(&read.request);
    return get != nullptr && (*get)->query.wait_ms > 0;
}

template <class... Queries>
bool asks(const Read& read) {
    return (std::holds_alternative<AskedPointer<Queries>>(read.request) || ...);
}

// Whether the statistics count it.
bool reads_values(const Read& read) {
    return asks<Get, List, ListVersions, ListChanges, GetUsage, Write, ReadRanges, GetLease,
                ListLeases>(read);
}

}  // namespace

ReadService::ReadService(raft::Node& node, const StoreState& state, StateLender& lender,
                         HistoryReads& history, StoreView& view, Clock& clock,
                         const ReadLimits& limits, Confirmed confirmed,
                         std::function<void()> request_turn, const NodePermits& permits)
    : node_(node),
      state_(state),
      history_(history),
      view_(view),
      clock_(clock),
      limits_(limits),
      confirmed_(std::move(confirmed)),
      request_turn_(std::move(request_turn)),
      queue_(node, limits),
      etcd_(state, history, lender, limits.range_bytes_max, permits),
      transactions_(lender),
      is_catching_up_(node.core().needs_copy()),
      recovered_index_(node.core().has_more_committed() ? node.core().commit_index() : 0) {
    show_freshness();
}

ReadOptions ReadService::raised_if_catching_up(ReadOptions options) const {
    if (is_catching_up_) {
        options.consistency = Consistency::linearizable;
    }
    options.min_index = std::max(options.min_index, recovered_index_);
    return options;
}

bool ReadService::is_in_doubt(const Read& read, fsm::Index given, fsm::Index min_index) const {
    const fsm::Index applied_index = state_.summary().applied_index();
    return !read.linearizable && given > applied_index && min_index <= applied_index;
}

void ReadService::submit(AskedPointer<Get> get) {
    const Get& query = get->query;
    if (query.at) {
        return queue_past(std::move(get));
    }
    Read read = read_of(std::move(get), raised_if_catching_up(query.read));
    if (query.wait_ms > 0 && !view_.is_foreign(query.founding_id)) {
        // Not the time of the last turn, which would shorten the wait.
        const std::int64_t until_ns = clock_.steady_ns() + query.wait_ms * ns_per_ms;
        read.wait_until_ns = until_ns;
        if (is_in_doubt(read, query.known_index, query.read.min_index)) {
            read.needed_index = query.known_index;
            queue_in_doubt(std::move(read), 0, until_ns);
            return;
        }
    }
    queue(std::move(read));
}

void ReadService::submit(AskedPointer<List> list) {
    const List& query = list->query;
    if (query.at) {
        return queue_past(std::move(list));
    }
    queue(read_of(std::move(list), raised_if_catching_up(query.read)));
}

template <class Query>
void ReadService::queue_past(AskedPointer<Query> asked) {
    const Query& query = asked->query;
    const Moment at = query.at.value_or(Moment());
    if (at.utc_ns) {
        return queue(read_of(std::move(asked), raised_if_catching_up(query.read)));
    }
    const std::int64_t deadline_ns = asked->deadline_ns;
    // The past is the same on every node.
    Read read =
        read_of(std::move(asked), {Consistency::local, std::max(query.read.min_index, at.index)});
    if (is_in_doubt(read, at.index, query.read.min_index)) {
        queue_in_doubt(std::move(read), now_ns_ + coming_index_wait_ns, deadline_ns);
    } else {
        queue(std::move(read));
    }
}

void ReadService::submit(AskedPointer<ReadHistory> read) {
    if (history_.has_disk()) {
        queue(read_of(read, raised_if_catching_up(read->query.read)));
        return;
    }
    read->error = "This node runs with --history 0, so it can't serve a continuous backup.";
    answer(read, Failure::conflict);
}

void ReadService::submit(const AskedPointer<ReadRanges>& ranges, fsm::Index answered_index) {
    ReadOptions options = raised_if_catching_up(ranges->query.read);
    options.min_index =
        std::max(recovered_index_, node_.core().leader_id() == 0 ? 0 : answered_index);
    queue(read_of(ranges, options));
}

// A node that is catching up can say so.
void ReadService::submit(const AskedPointer<GetStatus>& status) {
    queue(read_of(status, status->query.read));
}

void ReadService::submit(std::shared_ptr<StreamOpen> open) {
    Read read;
    // A stream that resumes continues from its cursor; a new one must not start in the past.
    read.linearizable = is_catching_up_ || (!open->after && !open->is_local);
    const bool needs_leader = open->is_first && !open->is_local && !is_current();
    const fsm::Index needed_index =
        needs_leader ? UINT64_MAX : open->after.value_or(fsm::Cursor()).index;
    const std::int64_t wait_ns = !open->is_first              ? later_part_doubt_ns
                                 : freshness_.is_leaderless() ? 0
                                                              : first_part_doubt_ns;
    open->served.consistency = read.linearizable ? Consistency::linearizable : Consistency::local;
    read.request = std::move(open);
    if (read.linearizable || needed_index <= state_.summary().applied_index()) {
        queue(std::move(read));
        return;
    }
    read.needed_index = needed_index;
    queue_in_doubt(std::move(read), 0, clock_.steady_ns() + wait_ns);
}

void ReadService::queue(Read read) {
    if (!read.doubt_from_ns) {
        with_request(read, [&](const auto& request) { read.deadline_ns = request->deadline_ns; });
    }
    read.asked_ns = now_ns_;
    if (!queue_.submit(read)) {
        fail(read, Failure::overloaded);
    }
}

void ReadService::queue_in_doubt(Read read, std::int64_t from_ns, std::int64_t until_ns) {
    read.doubt_from_ns = from_ns;
    read.deadline_ns = until_ns;
    doubts_until_ns_ = std::max(doubts_until_ns_, until_ns);
    probe_at_ns_ = 0;
    queue(std::move(read));
}

void ReadService::give_up_doubt(Read& read) {
    StreamOpen* const open = stream_of(read);
    if (open == nullptr) {  // a long poll, whose client knows more than this node
        Poll& poll = std::get<Poll>(read.request);
        note_served(*poll, read.lease);
        poll->answer.unchanged = true;
        answer(poll);
    } else if (!open->is_local && freshness_.is_cut_off()) {
        fail(read, Failure::no_leader);
    } else {
        open->is_undecided = true;
        queue_for_next_turn(std::move(read));
    }
}

void ReadService::queue_for_next_turn(Read read) {
    read.linearizable = false;
    read.needed_index = 0;
    read.doubt_from_ns.reset();
    queue(std::move(read));
    request_turn_();
}

bool ReadService::is_probed() const {
    return publisher_.has_listeners() || !polls_.empty() || has_waiters_ ||
           now_ns_ < doubts_until_ns_ || is_refusing();
}

void ReadService::on_confirmed(std::int64_t at_ns, std::int64_t now_ns) {
    now_ns_ = now_ns;
    freshness_.on_heartbeats(at_ns, now_ns);
    show_freshness();
    if (queue_.idle()) {  // a read in doubt needs a probe that began after it
        probe_at_ns_ = now_ns + Freshness::probe_interval_ns;
    }
}

void ReadService::start_turn(std::int64_t steady_ns) {
    if (steady_ns >= probe_at_ns_ && is_probed()) {
        probe_at_ns_ = steady_ns + Freshness::probe_interval_ns;
        // If too many reads wait, those prove as much.
        queue_.submit({.deadline_ns = steady_ns + Freshness::age_ns_max, .asked_ns = steady_ns});
    }
    queue_.start_turn(steady_ns);
}

void ReadService::on_read(const raft::ReadState& read) {
    if (read.ok) {
        freshness_.on_confirmed();
        on_leader_commit(read.read_index);
    }
    queue_.on_read(read);
}

void ReadService::show_freshness() {
    view_.is_cut_off.store(freshness_.is_cut_off(), std::memory_order_relaxed);
    view_.current_until_ns.store(freshness_.current_until_ns(), std::memory_order_relaxed);
}

void ReadService::serve(std::int64_t now_ns) {
    now_ns_ = now_ns;
    history_.keeper().expire(node_.log_time_ns(now_ns));
    if (etcd_.turn(now_ns)) {
        request_turn_();
    }
    const fsm::StateMachine* const data = state_.data();
    if (data == nullptr || queue_.idle()) {
        return;
    }
    ready_.clear();
    queue_.take_ready(state_.summary().applied_index(), reads_max, ready_);
    if (ready_.size() == reads_max || queue_.wants_turn()) {
        request_turn_();  // there may be more to serve, or to confirm
    }
    looked_at_ = 0;
    for (Read& read : ready_) {
        if (read.linearizable) {
            is_catching_up_ = false;
            progress_.reset();
            freshness_.on_current(read.asked_ns);
        }
        const StreamOpen* const open = stream_of(read);
        const bool may_be_long =
            open != nullptr || is_long_poll(read) ||
            asks<List, GetUsage, Write, ReadRanges, GetLease, ListLeases>(read);
        if (open != nullptr && open->is_cancelled) {
            fail(read, Failure::dropped);
        } else if (read.linearizable && state_.summary().freeze().is_frozen() &&
                   !asks<ConfirmTokens, GetStatus>(read)) {
            // Its successor may have taken writes already.
            with_request(read, [](const auto& request) { request->error = store_is_frozen; });
            fail(read, Failure::dropped);
        } else if (state_.summary().is_suspended() &&
                   !asks<ConfirmTokens, GetStatus, CreateBackup, ReadHistory>(read)) {
            fail(read, Failure::suspended);
        } else if (may_be_long && looked_at_ >= looked_at_max) {
            queue_for_next_turn(std::move(read));
        } else {
            serve(*data, read);
        }
    }
    if (!ready_.empty()) {
        show_freshness();
    }
    ready_.clear();
}

void ReadService::serve_without_values(raft::Index same_tokens_index) {
    freshness_.on_busy();
    queue_.take_without_values(same_tokens_index, ready_);
    for (Read& read : ready_) {
        with_request(read, [&](auto& request) {
            note_served(*request, read.lease);
            finish(request, Failure::none);
        });
    }
    ready_.clear();
}

void ReadService::serve(const fsm::StateMachine& data, Read& read) {
    RAFT_ASSERT(read.doubt_from_ns || read.needed_index <= data.applied_index());
    if (const auto* const get = std::get_if<AskedPointer<GetLease>>(&read.request);
        get != nullptr && !etcd_.can_serve(data, (*get)->query)) {
        return queue_for_next_turn(std::move(read));
    }
    if (const auto* const transaction = std::get_if<AskedPointer<Write>>(&read.request);
        transaction != nullptr && !transactions_.can_serve((*transaction)->query)) {
        return queue_for_next_turn(std::move(read));
    }
    with_request(read, [&](const auto& request) {
        note_served(*request, read.lease);
        if (reads_values(read)) {
            ++statistics_.served[static_cast<std::size_t>(request->served.consistency)];
        }
    });
    if (Poll* const get = std::get_if<Poll>(&read.request)) {
        serve_get(data, *get, read);
    } else {
        std::visit([&](auto& request) { serve(data, request); }, read.request);
    }
}

void ReadService::serve(const fsm::StateMachine& /*data*/, Probe /*probe*/) {
    if (now_ns_ < doubts_until_ns_) {
        request_turn_();  // the probe may have settled some
    }
}

void ReadService::serve_get(const fsm::StateMachine& data, AskedPointer<Get>& get, Read& read) {
    if (get->query.at) {
        get->served.now_utc_ns = now_utc_ns();
        return history_.start(read_past(get, history_));
    }
    const bool has_changed =
        get->query.is_prefix ? may_have_changed(data, get->query) : look_up(data, *get);
    get->answer.unchanged = !has_changed && get->query.wait_ms != 0;
    if (!get->answer.unchanged || read.wait_until_ns <= now_ns_) {
        answer(get);
    } else if (polls_.size() >= limits_.long_polls_max) {
        fail(read, Failure::overloaded);
    } else {
        get->deadline_ns = read.wait_until_ns;
        get->answer = {};  // it must not keep the value of a dropped state in memory
        polls_.insert(std::move(get));
    }
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<List>& list) {
    const List& query = list->query;
    list->served.now_utc_ns = query.details || query.at ? now_utc_ns() : 0;
    if (query.at) {
        return history_.start(read_past(list, history_));
    }
    list->answer = fsm::list(data, query.page());
    looked_at_ += list->answer.work;
    answer(list);
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<ListVersions>& list) {
    list->answer = data.versions(list->query.name);
    history_.keeper().hide_expired(list->answer);
    answer(list);
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<GetUsage>& usage) {
    usage->answer = usage_of(state_);
    if (!usage->query.prefix.empty()) {
        usage->answer.usage = data.values().usage_of_prefix(usage->query.prefix);
    }
    looked_at_ += usage_work;
    answer(usage);
}

void ReadService::serve(const fsm::StateMachine& /*data*/, AskedPointer<ListChanges>& list) {
    list->served.now_utc_ns = now_utc_ns();
    history_.start(read_past(list, history_));
}

void ReadService::serve(const fsm::StateMachine& /*data*/, AskedPointer<ReadHistory>& asked) {
    asked->served.now_utc_ns = now_utc_ns();
    history_.start(read_past(asked, history_, view_.founding_id));
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<Write>& transaction) {
    looked_at_ += transactions_.serve(data, std::move(transaction));
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<GetOutcome>& get) {
    const GetOutcome& query = get->query;
    get->served.now_utc_ns = now_utc_ns();
    get->answer = {
        fsm::find_outcome(data, {query.idempotency_key, query.fingerprint}, query.sender)};
    answer(get);
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<ReadRanges>& ranges) {
    looked_at_ += etcd_.serve(data, std::move(ranges));
    if (!etcd_.is_idle()) {
        request_turn_();
    }
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<GetLease>& get) {
    looked_at_ += etcd_.serve(data, std::move(get), node_.log_time_ns(now_ns_));
}

void ReadService::serve(const fsm::StateMachine& data, AskedPointer<ListLeases>& list) {
    looked_at_ += etcd_.serve(data, std::move(list));
}

void ReadService::serve(const fsm::StateMachine& data, std::shared_ptr<StreamOpen>& open) {
    open->founding_id = view_.founding_id;
    publisher_.add(*open->channel);
    const fsm::Index inherited_index = node_.core().configuration().inherited_index;
    if (const std::optional<std::size_t> work =
            fill_stream_part(data, inherited_index, history_.has_disk(), *open)) {
        looked_at_ += *work;
        keep_expiry_times(*open, history_);
        answer(open);
    } else {
        history_.start(read_past(open, inherited_index));
    }
}

void ReadService::serve(const fsm::StateMachine& /*data*/, AskedPointer<CreateBackup>& backup) {
    confirmed_.backup(std::move(backup));
}

template <class Query>
void ReadService::serve(const fsm::StateMachine& /*data*/, AskedPointer<Query>& asked) {
    finish(asked, Failure::none);
}

void ReadService::note_served(Request& request, bool has_lease) const {
    Served& served = request.served;
    served.index = state_.summary().applied_index();
    served.revision = state_.summary().revision();
    served.utc_offset_ns = state_.summary().utc_offset_ns();
    if (served.consistency == Consistency::lease && !has_lease) {
        served.consistency = Consistency::linearizable;
    }
}

std::int64_t ReadService::now_utc_ns() const {
    // A node that has restarted learns the time of the log from the leader.
    if (node_.core().leader_id() == 0) {
        return 0;
    }
    const std::int64_t log_time_ns =
        std::max(node_.log_time_ns(clock_.steady_ns()), state_.summary().time_ns());
    return fsm::utc_of(log_time_ns, state_.summary().utc_offset_ns());
}

void ReadService::fail(Read& read, Failure failure) {
    if (failure != Failure::suspended && reads_values(read)) {
        ++statistics_.failed;
    }
    with_request(read, [&](auto& request) {
        note_served(*request, false);
        finish(request, failure);
    });
}

template <class SomeRequest>
void ReadService::finish(std::shared_ptr<SomeRequest>& request, Failure failure) {
    answer(request, failure);
}

void ReadService::finish(AskedPointer<ConfirmTokens>& confirm, Failure failure) {
    if (failure == Failure::none) {
        confirmed_.on_tokens();
    }
    answer(confirm, failure);
}

void ReadService::finish(AskedPointer<GetStatus>& status, Failure failure) {
    confirmed_.status(std::move(status), failure);
}

std::shared_ptr<const std::vector<fsm::Event>> ReadService::publish(std::vector<fsm::Event>& events,
                                                                    std::int64_t now_ns) {
    const fsm::StateMachine* const data = state_.data();
    RAFT_ASSERT(data != nullptr || events.empty());
    if (data != nullptr) {
        answer_changed(*data, events);
    }
    return publisher_.publish(events, state_.summary(), now_ns);
}

void ReadService::on_installed(const fsm::StateMachine& data, fsm::Index last) {
    answer_changed(data, polls_.begin(), polls_.end());
    publisher_.on_installed(last);
}

std::uint64_t ReadService::lag_entries() const {
    const raft::Index committed = std::max(leader_commit_, node_.core().commit_index());
    return committed - std::min(committed, state_.summary().applied_index());
}

// Reads wait for an election, or while the node catches up. They would wait in vain only if a bad
// disk holds the node back.
void ReadService::sweep_stuck(std::int64_t now_ns, const NodeState& host) {
    const std::string& disk_fault = host.disk_fault;
    const bool is_held_back = host.is_disk_stalled || leader_commit_ > node_.core().commit_index();
    if (disk_fault.empty() || !is_held_back) {
        progress_.reset();
    } else {
        progress_.advance(queue_.has_linearizable(), now_ns);
    }
    view_.is_stuck.store(is_refusing(), std::memory_order_relaxed);
    if (!is_refusing()) {
        return;
    }
    std::vector<Read> stuck;
    queue_.take_stuck(node_.core().commit_index(), stuck);
    for (Read& read : stuck) {
        with_request(read, [&](const auto& request) { request->error = stuck_text(disk_fault); });
        fail(read, Failure::stuck);
    }
}

void ReadService::sweep(std::int64_t now_ns, std::int64_t leaderless_ns, const NodeState& host) {
    sweep_stuck(now_ns, host);
    freshness_.advance(now_ns, is_probed(), leaderless_ns, state_.summary().applied_index());
    show_freshness();
    std::vector<Read> expired;
    queue_.take_expired(now_ns, leaderless_ns, expired);
    for (Read& read : expired) {
        const bool follows = stream_of(read) != nullptr || is_long_poll(read);
        if (follows && read.doubt_from_ns) {
            give_up_doubt(read);
        } else if (leaderless_ns > 0 || (follows && freshness_.is_cut_off())) {
            fail(read, Failure::no_leader);
        } else {
            fail(read, Failure::timeout);
        }
    }
    sweep_polls();
}

void ReadService::stop() {
    etcd_.stop();
    transactions_.stop();
    std::vector<Read> all;
    queue_.take_expired(INT64_MAX, 0, all);
    for (Read& read : all) {
        fail(read, Failure::draining);
    }
    LongPolls polls;
    polls.swap(polls_);
    for (const Poll& poll : polls) {
        end_poll(poll, Failure::draining);
    }
}

GetUsage::Answer usage_of(const StoreState& state) {
    const std::uint64_t max_bytes = state.summary().limits().data_bytes_max;
    return {state.sizes().usage,
            max_bytes == fsm::Limits::none ? std::nullopt : std::optional(max_bytes)};
}

}  // namespace cairn::server
