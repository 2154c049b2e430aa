#include "server/store/wait/wait_service.h"

#include <algorithm>
#include <utility>

#include "server/store/next_turn.h"

namespace cairn::server {

namespace {

// Notes of this size overtake large messages between the nodes.
constexpr std::size_t wait_note_bytes = std::size_t{16} << 10U;
constexpr int wait_notes_per_turn_max = 16;  // to each node
constexpr int wait_replies_per_note_max = 512;
constexpr std::size_t waiter_lists_max = 1024;

void take_counts(const v1::WaitNote::CountReply& reply, ListWaiters::Answer& answer) {
    for (const v1::WaitNote::CountReply::Count& count : reply.counts()) {
        answer.counts.push_back({count.name(), count.waiters()});
    }
    answer.has_more = reply.has_more() && !answer.counts.empty();
}

}  // namespace

WaitService::WaitService(const Dependencies& dependencies,
                         std::function<void(AskedPointer<Write>)> start, std::uint64_t first_id)
    : store_(dependencies),
      self_(dependencies.core.id()),
      writes_(std::move(start), first_id),
      queue_(self_),
      last_list_id_(first_id) {}

void WaitService::submit(AskedPointer<Write> asked) {
    is_used_ = true;
    writes_.submit(std::move(asked), store_.clock.steady_ns());
}

void WaitService::submit(AskedPointer<ListWaiters> asked) {
    is_used_ = true;
    if (lists_.size() == waiter_lists_max) {
        return answer(asked, Failure::overloaded);
    }
    lists_.emplace(++last_list_id_, std::move(asked));
}

bool WaitService::end_wait(const EndWait& end) {
    return writes_.end(*end.request, end.failure == Failure::none ? Failure::dropped : end.failure);
}

// ---- events

void WaitService::on_note(raft::NodeId from, const v1::PeerNote& note) {
    is_used_ = is_used_ || note.has_wait();
    if (!is_used_) {
        return;
    }
    const std::int64_t now_ns = store_.clock.steady_ns();
    follow_leader(now_ns);
    queue_.on_heard(from, now_ns);
    if (note.has_wait() && note.wait().term() == term_) {
        receive(from, note.wait(), now_ns);
    }
}

void WaitService::receive(raft::NodeId from, const v1::WaitNote& note, std::int64_t now_ns) {
    if (queue_node_ == self_) {
        queue_.on_note(from, note, now_ns);
    }
    if (from != queue_node_) {
        return;
    }
    if (note.has_dropped_all()) {
        send_again();
    }
    for (const v1::WaitNote::Reply& reply : note.replies()) {
        writes_.on_reply(reply, now_ns);
    }
    for (const v1::WaitNote::CountReply& reply : note.count_replies()) {
        if (auto found = lists_.extract(reply.id())) {
            take_counts(reply, found.mapped()->answer);
            found.mapped()->served.index = store_.state.summary().applied_index();
            answer(found.mapped());
        }
    }
}

// Each side may notice a lost connection first, so both start over.
void WaitService::on_peer_disconnected(raft::NodeId peer) {
    if (!is_used_) {
        return;
    }
    if (peer == queue_node_) {
        send_again();
    } else if (queue_node_ == self_) {
        queue_.drop(peer, store_.clock.steady_ns());
    }
}

void WaitService::follow_leader(std::int64_t now_ns) {
    const raft::NodeId node = store_.core.leader_id();
    if (term_ == store_.core.term() && queue_node_ == node) {
        return;
    }
    term_ = store_.core.term();
    queue_node_ = node;
    const bool has_peers = store_.core.configuration().members().size() > 1;
    serves_from_ns_ = store_.core.is_leader() && has_peers ? now_ns + new_leader_pause_ns : 0;
    queue_.clear(now_ns);
    send_again();
}

void WaitService::send_again() {
    writes_.enqueue_all();
    unsent_list_id_ = lists_.empty() ? last_list_id_ + 1 : lists_.begin()->first;
}

// ---- turns

void WaitService::turn() {
    const raft::Core& core = store_.core;
    if (!is_used_ && term_ == core.term() && queue_node_ == core.leader_id()) {
        return;
    }
    const std::int64_t now_ns = store_.clock.steady_ns();
    follow_leader(now_ns);
    writes_.turn(now_ns);
    end_hopeless_waits(now_ns);
    send_requests(now_ns);
    if (can_serve() && now_ns >= serves_from_ns_) {
        queue_.serve(*store_.state.data(), now_ns);
    }
    send_replies(now_ns);
}

// A client that repeats its key on another node keeps its position.
void WaitService::end_hopeless_waits(std::int64_t now_ns) {
    const Failure failure = store_.state.summary().is_suspended() ? Failure::suspended
                            : store_.view.is_stuck                ? Failure::stuck
                            : store_.view.is_cut_off              ? Failure::no_leader
                                                                  : Failure::none;
    if (failure != Failure::none) {
        writes_.end_all(failure);
    }
    std::erase_if(lists_, [&](auto& list) {
        const bool is_over = failure != Failure::none || now_ns >= list.second->deadline_ns;
        if (is_over) {
            AskedPointer<ListWaiters> asked = list.second;
            answer(asked, failure == Failure::none ? Failure::timeout : failure);
        }
        return is_over;
    });
}

// The state must show what earlier leaders have applied, and what this node's attempts have done.
bool WaitService::can_serve() const {
    const raft::Index applied_index = store_.state.summary().applied_index();
    return queue_node_ == self_ && store_.state.data() != nullptr &&
           store_.core.log().matches(applied_index, term_) &&
           applied_index >= writes_.attempted_index();
}

void WaitService::send_requests(std::int64_t now_ns) {
    for (int count = 0; count < wait_notes_per_turn_max && has_requests() && queue_node_ != 0 &&
                        has_room(queue_node_);
         ++count) {
        v1::PeerNote note;
        writes_.take_output(*note.mutable_wait(), wait_note_bytes, now_ns);
        const auto list = lists_.lower_bound(unsent_list_id_);
        unsent_list_id_ = (list == lists_.end() ? last_list_id_ : list->first) + 1;
        if (list != lists_.end()) {
            v1::WaitNote::CountRequest& request = *note.mutable_wait()->add_count_requests();
            request.set_id(list->first);
            request.set_prefix(list->second->query.prefix);
            request.set_after(list->second->query.after);
        }
        if (!send(queue_node_, note, now_ns)) {
            return send_again();
        }
    }
}

void WaitService::send_replies(std::int64_t now_ns) {
    auto& outboxes = queue_.outboxes();
    for (auto next = outboxes.begin(); next != outboxes.end();) {
        auto& [node, outbox] = *next;
        for (int count = 0; count < wait_notes_per_turn_max && !outbox.empty() && has_room(node);
             ++count) {
            v1::PeerNote note;
            v1::WaitNote& wait = *note.mutable_wait();
            wait.set_has_dropped_all(std::exchange(outbox.has_dropped_all, false));
            for (; !outbox.replies.empty() && wait.replies_size() < wait_replies_per_note_max;
                 outbox.replies.pop_front()) {
                *wait.add_replies() = std::move(outbox.replies.front());
            }
            if (!outbox.count_replies.empty()) {
                *wait.add_count_replies() = std::move(outbox.count_replies.front());
                outbox.count_replies.pop_front();
            }
            if (!send(node, note, now_ns)) {
                queue_.drop(node, now_ns);
                break;
            }
        }
        next = outbox.empty() ? outboxes.erase(next) : std::next(next);
    }
}

bool WaitService::has_room(raft::NodeId node) {
    return node == self_ || store_.transport.has_room(node, 2 * wait_note_bytes);
}

bool WaitService::send(raft::NodeId node, v1::PeerNote& note, std::int64_t now_ns) {
    note.mutable_wait()->set_term(term_);
    if (node != self_) {
        return store_.transport.send_application(node, note.SerializeAsString());
    }
    receive(self_, note.wait(), now_ns);
    return true;
}

std::int64_t WaitService::next_turn_ns() const {
    if (!is_used_) {
        return next_turn::never;
    }
    const std::int64_t queue_ns = can_serve() ? queue_.next_turn_ns() : next_turn::never;
    const bool is_pausing = serves_from_ns_ != 0 && store_.clock.steady_ns() < serves_from_ns_;
    const bool has_own_requests = has_requests() && queue_node_ == self_;
    return std::min(
        {writes_.next_turn_ns(), is_pausing ? std::max(queue_ns, serves_from_ns_) : queue_ns,
         has_own_requests
             ? next_turn::at_once
             : next_turn::each_tick_if(has_requests() || !lists_.empty() || queue_.has_replies())});
}

void WaitService::stop() {
    writes_.stop();
    for (auto& [id, asked] : std::exchange(lists_, {})) {
        answer(asked, Failure::draining);
    }
    // The leader needn't wait until it notices that the connection has ended.
    send_requests(store_.clock.steady_ns());
}

}  // namespace cairn::server
