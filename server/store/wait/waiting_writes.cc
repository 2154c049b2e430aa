#include "server/store/wait/waiting_writes.h"

#include <algorithm>
#include <memory>

#include "raft/core/invariant.h"
#include "server/base/duration.h"
#include "server/store/next_turn.h"

namespace cairn::server {

namespace {

// Beyond this, one message that replaces all waiters takes less memory.
constexpr std::size_t unsent_cancels_max = 16'384;

constexpr std::string_view connection_is_closing =
    "The wait has ended, because its connection is closing.";

bool has_lost_leader(const Request& attempt) {
    return attempt.failure == Failure::interrupted || attempt.failure == Failure::no_leader ||
           (attempt.failure == Failure::dropped && attempt.error.empty());
}

}  // namespace

void WaitingWrites::submit(AskedPointer<Write> asked, std::int64_t now_ns) {
    const std::optional<fsm::CreateCommand> create = fsm::read_create(asked->query.command);
    RAFT_ASSERT(create && !create->idempotency.key.empty());
    if (asked->is_abandoned) {  // its EndWait may have overtaken it
        asked->error = connection_is_closing;
        return answer(asked, Failure::dropped);
    }
    const std::int64_t until_ns = now_ns + asked->query.wait_ms * ns_per_ms;
    asked->deadline_ns = until_ns + asked->timeout_ms * ns_per_ms;
    ids_.emplace(asked.get(), ++last_id_);
    Waiting waiting{std::move(asked), *create, now_ns, until_ns};
    waiting.is_last_attempt = waiting.asked->query.gives_up;
    enqueue(writes_.emplace(last_id_, std::move(waiting)).first);
}

void WaitingWrites::enqueue(Writes::iterator write) {
    deadlines_.emplace(write->second.asked->deadline_ns, write->first);
    unsent_.insert(write->first);
}

void WaitingWrites::enqueue_all() {
    cancels_all_ = last_id_ != first_id_;
    cancels_.clear();
    granted_.clear();
    for (const auto& [id, write] : writes_) {
        if (!write.attempt) {
            unsent_.insert(unsent_.end(), id);
        }
    }
}

void WaitingWrites::take_output(v1::WaitNote& note, std::size_t bytes_max, std::int64_t now_ns) {
    // Below this, the order of the messages is more exact than the times of two nodes.
    constexpr std::int64_t waited_ns_min = 10 * ns_per_ms;
    constexpr std::size_t number_bytes = 12;
    note.set_cancels_all(std::exchange(cancels_all_, false));
    std::size_t bytes = 0;
    for (; !cancels_.empty() && bytes < bytes_max; bytes += number_bytes) {
        note.add_cancels(cancels_.back());
        cancels_.pop_back();
    }
    for (; !unsent_.empty() && bytes < bytes_max; unsent_.erase(unsent_.begin())) {
        Waiting& write = writes_.at(*unsent_.begin());
        ++write.enqueue_count;
        const std::int64_t waited_ns = now_ns - write.arrived_ns;
        v1::WaitNote::Enqueue& request = *note.add_enqueues();
        request.set_id(*unsent_.begin());
        *request.mutable_name() = write.create.name;
        *request.mutable_idempotency_key() = write.create.idempotency.key;
        request.set_idempotency_fingerprint(write.create.idempotency.fingerprint);
        request.set_sender(write.create.sender);
        request.set_waited_ns(waited_ns < waited_ns_min ? 0 : waited_ns);
        request.set_left_ns(std::max<std::int64_t>(write.until_ns - now_ns, 0));
        request.set_gives_up(write.asked->query.gives_up);
        bytes += request.ByteSizeLong();
    }
}

void WaitingWrites::on_reply(const v1::WaitNote::Reply& reply, std::int64_t now_ns) {
    using Reply = v1::WaitNote::Reply;
    const auto found = writes_.find(reply.id());
    // The leader gets a cancel for each write that has ended, and after each attempt.
    if (found == writes_.end() || found->second.attempt) {
        return;
    }
    Waiting& write = found->second;
    write.waited_ns = now_ns - (write.until_ns - write.asked->query.wait_ms * ns_per_ms);
    if (reply.kind() == Reply::RESUMED) {
        const std::int64_t waited_ns =
            std::clamp<std::int64_t>(reply.waited_ns(), 0, fsm::ttl_ns_max);
        write.arrived_ns = std::min(write.arrived_ns, now_ns - waited_ns);
        // After a later enqueue, the position may be one that this very request has left.
        write.is_resumed |= write.enqueue_count == 1;
    } else if (reply.kind() == Reply::GRANTED) {
        granted_[reply.id()] = reply.key_number();
    } else if (reply.kind() != Reply::TIMED_OUT) {
        fail(found, Failure::overloaded);
    } else if (write.asked->query.gives_up) {
        fail(found, Failure::unknown);  // during an upgrade, the leader may have ignored it
    } else if (write.may_be_applied) {
        // Only the state machine can tell. It also refuses a copy that is still on its way.
        write.is_last_attempt = true;
        attempt(found, write.key_number, now_ns);
    } else {
        write.asked->answer.output = fsm::name_taken_output(write.create, reply.holder_index());
        write.asked->answer.has_only_waited = write.is_resumed;
        finish(found, Failure::none);
    }
}

void WaitingWrites::attempt(Writes::iterator write, std::uint64_t key_number, std::int64_t now_ns) {
    const Asked<Write>& asked = *write->second.asked;
    deadlines_.erase({asked.deadline_ns, write->first});
    unsent_.erase(write->first);
    granted_.erase(write->first);
    const auto attempt = std::make_shared<Asked<Write>>(
        Write{.command = fsm::with_key_number(asked.query.command, key_number),
              .needed_version = asked.query.needed_version,
              .request_id = asked.query.request_id,
              .trace_id = asked.query.trace_id});
    attempt->store = asked.store;
    attempt->user = asked.user;
    attempt->timeout_ms = asked.timeout_ms;
    attempt->on_done = [this, id = write->first] { attempted_.push_back(id); };
    attempt->accept(channel_, now_ns);
    write->second.attempt = attempt;
    write->second.key_number = key_number;
    start_(attempt);
}

void WaitingWrites::turn(std::int64_t now_ns) {
    while (!granted_.empty()) {
        attempt(writes_.find(granted_.begin()->first), granted_.begin()->second, now_ns);
    }
    for (const std::uint64_t id : std::exchange(attempted_, {})) {
        conclude_attempt(writes_.find(id));
    }
    while (!deadlines_.empty() && deadlines_.begin()->first <= now_ns) {
        fail(writes_.find(deadlines_.begin()->second), Failure::no_leader);
    }
}

void WaitingWrites::conclude_attempt(Writes::iterator write) {
    Waiting& waiting = write->second;
    const AskedPointer<Write> attempt = std::exchange(waiting.attempt, nullptr);
    fsm::Output& output = attempt->answer.output;
    attempted_index_ = std::max(attempted_index_, attempt->served.index);
    // Only the results that the state machine keeps also hold for earlier attempts.
    const bool has_result = attempt->failure == Failure::none;
    waiting.may_be_applied =
        attempt->failure == Failure::interrupted ||
        (waiting.may_be_applied && !(has_result && output.status <= fsm::Status::already_exists));
    const bool has_lost_race = has_result && fsm::is_name_taken(output);
    // The record of a give-up fails like a lost race, and the last attempt only follows it.
    const bool is_record = waiting.key_number == fsm::give_up_key_number;
    const bool tries_again =
        (has_lost_race || has_lost_leader(*attempt)) && (is_record || !waiting.is_last_attempt);
    if (tries_again && waiting.ending) {
        fail(write, *waiting.ending);
    } else if (tries_again) {
        cancels_.push_back(write->first);
        enqueue(write);
    } else if (waiting.may_be_applied) {
        fail(write, Failure::interrupted);
    } else {
        output.replayed = output.replayed && !has_lost_race;
        if (is_record && !waiting.create.is_transaction) {
            output.kind = fsm::Output::Kind::set;  // of a refusal, such as a lack of rights
        }
        waiting.asked->answer = std::move(attempt->answer);
        waiting.asked->served = attempt->served;
        waiting.asked->error = std::move(attempt->error);
        finish(write, attempt->failure);
    }
}

bool WaitingWrites::end(const Request& request, Failure failure) {
    const auto id = ids_.find(&request);
    if (id == ids_.end()) {
        return false;
    }
    end(writes_.find(id->second), failure);
    return true;
}

void WaitingWrites::end_all(Failure failure) {
    for (auto next = writes_.begin(); next != writes_.end();) {
        end(next++, failure);
    }
}

void WaitingWrites::end(Writes::iterator write, Failure failure) {
    if (write->second.attempt) {
        write->second.ending = failure;
    } else {
        fail(write, failure);
    }
}

void WaitingWrites::stop() {
    end_all(Failure::draining);
    turn(0);
    while (!writes_.empty()) {
        writes_.begin()->second.attempt->on_done = nullptr;
        finish(writes_.begin(), Failure::interrupted);
    }
}

void WaitingWrites::fail(Writes::iterator write, Failure failure) {
    if (failure == Failure::dropped) {
        write->second.asked->error = connection_is_closing;
    }
    finish(write, write->second.may_be_applied ? Failure::interrupted : failure);
}

void WaitingWrites::finish(Writes::iterator write, Failure failure) {
    const std::uint64_t id = write->first;
    AskedPointer<Write> asked = std::move(write->second.asked);
    asked->answer.timing.waited_ns = write->second.waited_ns;
    writes_.erase(write);
    ids_.erase(asked.get());
    deadlines_.erase({asked->deadline_ns, id});
    unsent_.erase(id);
    granted_.erase(id);
    cancels_.push_back(id);
    if (cancels_.size() > unsent_cancels_max + writes_.size()) {
        enqueue_all();
    }
    answer(asked, failure);
}

std::int64_t WaitingWrites::next_turn_ns() const {
    if (!granted_.empty() || !attempted_.empty()) {
        return next_turn::at_once;
    }
    return deadlines_.empty() ? next_turn::never : deadlines_.begin()->first;
}

}  // namespace cairn::server
