#include "server/node/read_service.h"

#include <algorithm>
#include <functional>
#include <set>
#include <string_view>
#include <utility>

#include "fsm/list.h"
#include "server/base/duration.h"
#include "server/node/new_cluster.h"

namespace cairn::server {

namespace {

bool is_of_values(const Operation& operation) {
    return operation.kind == Operation::Kind::get || operation.kind == Operation::Kind::list ||
           operation.kind == Operation::Kind::history;
}

// Streams get the applied index at least this often, even without events.
constexpr std::int64_t quiet_publish_interval_ns = 1000 * ns_per_ms;
// Limits for one turn, which make a few milliseconds: reads, and the values and events that lists
// and new streams look at. The last of them may exceed it.
constexpr std::size_t reads_max = 5'000;
constexpr std::size_t looked_at_max = 5'000;

}  // namespace

ReadService::ReadService(raft::Node& node, const fsm::StateMachine& state_machine, Clock& clock,
                         const ReadLimits& limits, Confirmed confirmed,
                         std::function<void()> request_turn)
    : state_machine_(state_machine),
      clock_(clock),
      limits_(limits),
      confirmed_(std::move(confirmed)),
      request_turn_(std::move(request_turn)),
      queue_(node, limits),
      is_catching_up_(node.core().options().joined && node.core().log().last_index() == 0) {}

void ReadService::submit(std::shared_ptr<Operation> operation) {
    Read read;
    read.needed_index = operation->min_index;
    if (operation->wait_ms > 0) {
        // Not the time of the last turn, which would shorten the wait.
        read.wait_until_ns = clock_.steady_ns() + operation->wait_ms * ns_per_ms;
    }
    if (is_catching_up_ && operation->kind != Operation::Kind::cluster_status) {
        operation->consistency = Consistency::linearizable;
    }
    if (operation->at_index != 0) {
        // The past is the same on every node.
        read.needed_index = std::max(read.needed_index, operation->at_index);
        operation->consistency = Consistency::local;
    }
    read.linearizable = operation->consistency != Consistency::local;
    read.lease = operation->consistency == Consistency::lease;
    read.operation = std::move(operation);
    queue(std::move(read));
}

void ReadService::open_stream(std::shared_ptr<StreamOpen> open) {
    Read read;
    // A stream that resumes continues from its cursor; a new one must not start in the past.
    read.linearizable = !open->after_index.has_value();
    read.open = std::move(open);
    queue(std::move(read));
}

void ReadService::queue(Read read) {
    read.deadline_ns = read.open ? read.open->deadline_ns : read.operation->deadline_ns;
    if (!queue_.submit(read)) {
        fail(read, Failure::overloaded);
    }
}

void ReadService::serve(std::int64_t now_ns) {
    now_ns_ = now_ns;
    if (queue_.idle()) {
        return;
    }
    ready_.clear();
    queue_.take_ready(state_machine_.applied_index(), reads_max, ready_);
    if (ready_.size() == reads_max || queue_.wants_turn()) {
        request_turn_();  // there may be more to serve, or to confirm
    }
    looked_at_ = 0;
    for (Read& read : ready_) {
        is_catching_up_ = is_catching_up_ && !read.linearizable;
        if (read.open && read.open->is_cancelled) {
            answer(read.open, Failure::dropped);
            continue;
        }
        const bool may_be_long = read.open || read.operation->kind == Operation::Kind::list;
        if (!may_be_long || looked_at_ < looked_at_max) {
            serve(read);
            continue;
        }
        read.linearizable = false;  // it is confirmed and only waits for the next turn
        queue(std::move(read));
        request_turn_();
    }
    ready_.clear();
}

void ReadService::serve(Read& read) {
    if (read.open) {
        serve_open(*read.open);
        if (std::ranges::find(listeners_, read.open->channel) == listeners_.end()) {
            listeners_.push_back(read.open->channel);
        }
        answer(read.open);
        return;
    }
    Operation& operation = *read.operation;
    if (operation.consistency == Consistency::lease && !read.lease) {
        operation.consistency = Consistency::linearizable;
    }
    operation.served_index = state_machine_.applied_index();
    operation.utc_offset_ns = state_machine_.utc_offset_ns();
    if (!is_of_values(operation)) {
        confirmed_(std::move(read.operation), Failure::none, read.linearizable);
        return;
    }
    ++statistics_.served[static_cast<std::size_t>(operation.consistency)];
    if (operation.kind == Operation::Kind::get) {
        serve_get(read);
    } else if (operation.kind == Operation::Kind::history) {
        operation.versions = state_machine_.versions(operation.name);
        answer(read.operation);
    } else {
        serve_list(operation);
        answer(read.operation);
    }
}

void ReadService::serve_list(Operation& operation) {
    operation.page = fsm::list(state_machine_, operation.list_query());
    looked_at_ += operation.page.work;
    if (operation.at_index != 0) {
        operation.served_index = operation.at_index;
    }
}

void ReadService::serve_get(Read& read) {
    Operation& operation = *read.operation;
    operation.unchanged = !look_up(operation) && operation.wait_ms != 0;
    if (!operation.unchanged || read.wait_until_ns <= now_ns_) {
        answer(read.operation);
    } else if (polls_.size() >= limits_.long_polls_max) {
        fail(read, Failure::overloaded);
    } else {
        operation.deadline_ns = read.wait_until_ns;
        polls_.insert(std::move(read.operation));
    }
}

// Fills in the current value; returns whether it is another than the client knows.
bool ReadService::look_up(Operation& operation) const {
    std::optional<fsm::Value> value = state_machine_.get(operation.name);
    operation.output = fsm::Output{};
    operation.output.kind = fsm::Output::Kind::get;
    operation.output.status = value ? fsm::Status::ok : fsm::Status::not_found;
    if (value) {
        operation.output.index = value->index;
        operation.output.value = std::move(value);
    }
    operation.served_index = state_machine_.applied_index();
    operation.utc_offset_ns = state_machine_.utc_offset_ns();
    return operation.output.index != operation.known_index;
}

void ReadService::answer_changed(const std::vector<fsm::Event>& events) {
    if (polls_.empty()) {
        return;
    }
    std::set<std::string_view> names;
    for (const fsm::Event& event : events) {
        if (polls_.find(event.name) != polls_.end()) {
            names.insert(event.name);
        }
    }
    for (const std::string_view name : names) {
        const auto [first, last] = polls_.equal_range(name, std::less<>());
        answer_changed(first, last);
    }
}

void ReadService::answer_changed(LongPolls::iterator first, LongPolls::iterator last) {
    while (first != last) {
        if (look_up(**first)) {
            std::shared_ptr<Operation> poll = *first;
            first = polls_.erase(first);
            poll->unchanged = false;
            answer(poll);
        } else {
            ++first;
        }
    }
}

void ReadService::end_poll(std::shared_ptr<Operation> poll, Failure failure) {
    poll->unchanged = !look_up(*poll);
    answer(poll, failure);
}

void ReadService::end_wait(const Operation& end) {
    auto& polls = polls_.get<by_operation>();
    if (const auto found = polls.find(end.ended); found != polls.end()) {
        polls.erase(found);
        end_poll(end.ended, end.failure);
    } else if (Read* const read = queue_.find(*end.ended)) {
        read->wait_until_ns = 0;
    }
}

void ReadService::serve_open(StreamOpen& open) {
    open.applied_index = state_machine_.applied_index();
    open.utc_offset_ns = state_machine_.utc_offset_ns();
    if (open.after_index) {
        open.gap =
            !state_machine_.history().replay(*open.after_index, open.after_position, open.name,
                                             open.prefix, open.replay, open.items_max);
        // Passing over an event takes a tenth of the time for a value.
        looked_at_ +=
            open.replay.size() +
            state_machine_.history().size_after({*open.after_index, open.after_position}) / 10;
    }
    if (open.gap) {
        open.listed = "";
    }
    if (!open.listed || open.replay.size() >= open.items_max) {
        return;
    }
    if (open.prefix) {
        open.present = fsm::list(
            state_machine_, {.prefix = open.name, .after = *open.listed, .limit = open.items_max});
        looked_at_ += open.present.work;
    } else if (const std::optional<fsm::Value> value = state_machine_.get(open.name)) {
        open.gap = open.gap && !is_unchanged_since(*value, {*open.after_index, open.after_position},
                                                   open.applied_index);
        if (open.gap || !open.after_index) {
            open.present.items.push_back({open.name, *value});
        }
    }
}

void ReadService::fail(Read& read, Failure failure) {
    if (read.open) {
        answer(read.open, failure);
        return;
    }
    Operation& operation = *read.operation;
    if (operation.consistency == Consistency::lease) {
        operation.consistency = Consistency::linearizable;
    }
    operation.served_index = state_machine_.applied_index();
    if (is_of_values(operation)) {
        ++statistics_.failed;
        answer(read.operation, failure);
    } else {
        confirmed_(std::move(read.operation), failure, false);
    }
}

void ReadService::publish(std::vector<fsm::Event>& events, std::int64_t now_ns) {
    if (events.empty() &&
        (listeners_.empty() || now_ns - published_ns_ < quiet_publish_interval_ns)) {
        return;
    }
    published_ns_ = now_ns;
    answer_changed(events);
    if (!listeners_.empty()) {
        const auto batch = std::make_shared<EventBatch>();
        batch->events = std::move(events);
        batch->applied_index = state_machine_.applied_index();
        batch->utc_offset_ns = state_machine_.utc_offset_ns();
        batch->applied_ns = now_ns;
        for (ReplyChannel* listener : listeners_) {
            listener->published(batch);
        }
    }
    events.clear();
}

void ReadService::on_installed(fsm::Index last) {
    answer_changed(polls_.begin(), polls_.end());
    for (ReplyChannel* listener : listeners_) {
        listener->installed(last);
    }
}

void ReadService::sweep(std::int64_t now_ns, std::int64_t leaderless_ns) {
    std::vector<Read> expired;
    queue_.take_expired(now_ns, leaderless_ns, expired);
    for (Read& read : expired) {
        fail(read, leaderless_ns > 0 ? Failure::no_leader : Failure::timeout);
    }
    auto& polls = polls_.get<by_deadline>();
    while (!polls.empty() && (*polls.begin())->deadline_ns <= now_ns) {
        const std::shared_ptr<Operation> poll = *polls.begin();
        polls.erase(polls.begin());
        end_poll(poll, Failure::none);
    }
}

void ReadService::stop() {
    std::vector<Read> all;
    queue_.take_expired(INT64_MAX, 0, all);
    for (Read& read : all) {
        fail(read, Failure::draining);
    }
    LongPolls polls;
    polls.swap(polls_);
    for (const std::shared_ptr<Operation>& poll : polls) {
        end_poll(poll, Failure::draining);
    }
}

// A change would have given the value a later index. Restoring a cluster makes indexes leap, and
// the old cluster may have gone on after the state that the new one started with.
bool is_unchanged_since(const fsm::Value& value, const fsm::Cursor& cursor,
                        fsm::Index applied_index) {
    const bool same_cluster =
        applied_index < cursor.index || applied_index - cursor.index < index_leap / 2;
    return same_cluster && fsm::Cursor{value.index} <= cursor;
}

}  // namespace cairn::server
