#include "server/store/wait/wait_queue.h"

#include <algorithm>
#include <optional>

#include "fsm/text.h"
#include "server/store/next_turn.h"

namespace cairn::server {

namespace {

using WaitReply = v1::WaitNote::Reply;

// A duration from another node is unchecked input, and must not overflow a deadline.
std::int64_t bounded_wait_ns(std::int64_t duration_ns) {
    return std::clamp<std::int64_t>(duration_ns, 0, fsm::ttl_ns_max / 100);
}

// A waiter that has lost very many races goes on with keys that a repetition doesn't find.
std::uint64_t next_key_number(const fsm::Idempotency& idempotency, fsm::TokenId sender,
                              const fsm::StateMachine& data) {
    return fsm::find_key(data, idempotency, sender)
        .number.value_or(fsm::key_numbers_max + data.applied_index());
}

}  // namespace

// ---- other nodes

void WaitQueue::on_note(raft::NodeId from, const v1::WaitNote& note, std::int64_t now_ns) {
    if (note.cancels_all()) {
        cancel_all(from, now_ns);
    }
    for (const std::uint64_t id : note.cancels()) {
        if (const auto found = waiters_.find(Id(from, id)); found != waiters_.end()) {
            cancel(*found, now_ns);
        }
    }
    for (const v1::WaitNote::Enqueue& request : note.enqueues()) {
        enqueue(from, request, now_ns);
    }
    for (const v1::WaitNote::CountRequest& request : note.count_requests()) {
        count(from, request);
    }
    // A node that sends but doesn't receive must not fill the memory.
    const auto outbox = outboxes_.find(from);
    if (outbox != outboxes_.end() && outbox->second.replies.size() > 4 * waiters_max) {
        drop(from, now_ns);
    }
}

void WaitQueue::on_heard(raft::NodeId from, std::int64_t now_ns) {
    if (!waiters_.empty()) {
        heard_ns_[from] = now_ns;
    }
}

void WaitQueue::enqueue(raft::NodeId from, const v1::WaitNote::Enqueue& request,
                        std::int64_t now_ns) {
    const Id id(from, request.id());
    if (waiters_.count(id) != 0) {
        return;
    }
    if ((!has_capacity(request.sender()) && !request.gives_up()) ||
        new_waiters_.size() >= 4 * waiters_max || !fsm::is_storable_prefix(request.name()) ||
        request.idempotency_key().size() > fsm::idempotency_key_bytes_max) {
        add_reply(id, WaitReply::OVERLOADED);
        return;
    }
    Waiter waiter{.id = id,
                  .queue = queues_.try_emplace(request.name()).first,
                  .idempotency_key = request.idempotency_key(),
                  .fingerprint = request.idempotency_fingerprint(),
                  .sender = request.sender(),
                  .arrived_ns = now_ns - bounded_wait_ns(request.waited_ns()),
                  .sequence = ++last_sequence_,
                  .deadline_ns = now_ns + bounded_wait_ns(request.left_ns()),
                  .gives_up = request.gives_up()};
    waiter.key_hash = fsm::client_key_hash(waiter.idempotency());
    const auto same_key = waiters_.get<by_key>().find(waiter.key());
    const std::optional<std::int64_t> earlier_ns =
        same_key != waiters_.get<by_key>().end()
            ? same_key->arrived_ns
            : saved_positions_.take(waiter.idempotency(), now_ns);
    if (earlier_ns && *earlier_ns < waiter.arrived_ns) {
        waiter.arrived_ns = *earlier_ns;
        // The node needs this to keep the position under the next leader.
        add_reply(id, WaitReply::RESUMED).set_waited_ns(now_ns - *earlier_ns);
    }
    ++waiter.queue->second.waiter_count;
    ++counts_by_sender_[waiter.sender];
    changed_.insert(request.name());
    new_waiters_.push_back(id);
    waiters_.insert(std::move(waiter));
}

// A token may have as many waiters as still fit.
bool WaitQueue::has_capacity(fsm::TokenId sender) const {
    const auto own = counts_by_sender_.find(sender);
    return waiters_.size() + (own == counts_by_sender_.end() ? 0 : own->second) < 2 * waiters_max;
}

void WaitQueue::count(raft::NodeId from, const v1::WaitNote::CountRequest& request) {
    constexpr std::size_t unsent_max = 64;
    constexpr std::size_t name_bytes_max = std::size_t{48} << 10U;
    std::deque<v1::WaitNote::CountReply>& unsent = outboxes_[from].count_replies;
    if (unsent.size() == unsent_max) {
        unsent.pop_front();  // its request times out
    }
    v1::WaitNote::CountReply& reply = unsent.emplace_back();
    reply.set_id(request.id());
    std::size_t name_bytes = 0;
    for (auto next = request.after() < request.prefix() ? queues_.lower_bound(request.prefix())
                                                        : queues_.upper_bound(request.after());
         next != queues_.end() && next->first.starts_with(request.prefix()); ++next) {
        if (next->second.waiter_count == 0) {
            continue;
        }
        if (reply.counts_size() == counts_max || name_bytes > name_bytes_max) {
            reply.set_has_more(true);
            return;
        }
        name_bytes += next->first.size();
        v1::WaitNote::CountReply::Count& added = *reply.add_counts();
        added.set_name(next->first);
        added.set_waiters(next->second.waiter_count);
    }
}

void WaitQueue::drop(raft::NodeId node, std::int64_t now_ns) {
    cancel_all(node, now_ns);
    outboxes_[node] = {.has_dropped_all = true};
}

void WaitQueue::cancel_all(raft::NodeId node, std::int64_t now_ns) {
    for (auto next = waiters_.lower_bound(Id(node, 0));
         next != waiters_.end() && next->id.first == node;) {
        cancel(*next++, now_ns);
    }
}

void WaitQueue::clear(std::int64_t now_ns) {
    while (!waiters_.empty()) {
        cancel(*waiters_.begin(), now_ns);
    }
    queues_.clear();
    changed_.clear();
    new_waiters_.clear();
    heard_ns_.clear();
    outboxes_.clear();
}

void WaitQueue::cancel(const Waiter& waiter, std::int64_t now_ns) {
    saved_positions_.save(waiter.idempotency(), waiter.arrived_ns, now_ns);
    remove(waiter);
}

// The queue stays until advance_changed(), so callers may go on using it.
void WaitQueue::remove(const Waiter& waiter) {
    auto& [name, queue] = *waiter.queue;
    --queue.waiter_count;
    queue.granted_count -= waiter.is_granted ? 1 : 0;
    changed_.insert(name);
    if (--counts_by_sender_[waiter.sender] == 0) {
        counts_by_sender_.erase(waiter.sender);
    }
    waiters_.erase(waiters_.iterator_to(waiter));
}

WaitReply& WaitQueue::add_reply(const Id& id, WaitReply::Kind kind) {
    WaitReply& reply = outboxes_[id.first].replies.emplace_back();
    reply.set_id(id.second);
    reply.set_kind(kind);
    return reply;
}

// ---- the state

// The write of an earlier request can arrive after its grant has ended. Its repetition must not go
// on waiting for a name that it holds.
void WaitQueue::on_succeeded(std::string_view command) {
    const std::optional<fsm::CreateCommand> create = fsm::read_create(command);
    if (!create) {
        return;
    }
    const std::uint64_t key_hash = fsm::client_key_hash(create->idempotency);
    const auto& keys = waiters_.get<by_key>();
    for (auto next = keys.lower_bound(Waiter::Key(create->name, key_hash, 0, {}));
         next != keys.end() && next->queue->first == create->name && next->key_hash == key_hash;
         ++next) {
        if (!next->is_granted) {
            new_waiters_.push_back(next->id);
        }
    }
}

void WaitQueue::on_events(std::span<const fsm::Event> events) {
    constexpr std::size_t events_looked_up_min = 4096;
    if (queues_.empty()) {
        return;
    }
    if (events.size() > std::max(events_looked_up_min, queues_.size())) {
        return on_state_replaced();
    }
    for (const fsm::Event& event : events) {
        const auto named = queues_.find(event.name);
        if (named == queues_.end()) {
            continue;
        }
        named->second.holder_index = event.value.index;
        named->second.was_created |= event.kind == fsm::Event::Kind::created;
        changed_.insert(event.name);
    }
}

void WaitQueue::on_state_replaced() {
    for (const auto& [name, queue] : queues_) {
        changed_.insert(changed_.end(), name);
    }
}

// ---- grants

void WaitQueue::serve(const fsm::StateMachine& data, std::int64_t now_ns) {
    for (const Id& id : std::exchange(new_waiters_, {})) {
        const auto found = waiters_.find(id);
        if (found == waiters_.end() || found->is_granted || settle(*found, data)) {
            continue;
        }
        const Waiter* const first = first_of(found->queue->first);
        if (first->is_granted && first->key() == found->key() &&
            !found->queue->second.was_created) {
            grant(*found, now_ns);
        }
    }
    // Even the shortest wait gets a free name, so the queues advance before waits end.
    advance_changed(data, now_ns);
    const auto& deadlines = waiters_.get<by_deadline>();
    while (!deadlines.empty() && deadlines.begin()->deadline_ns <= now_ns) {
        expire(*deadlines.begin(), data, now_ns);
    }
    advance_changed(data, now_ns);
    saved_positions_.expire(now_ns);
}

// A give-up goes into the log before its attempt. A slow proxy or a frozen node can deliver the
// earlier request at any time, and every later leader must refuse that request.
bool WaitQueue::settle(const Waiter& waiter, const fsm::StateMachine& data) {
    const fsm::FoundKey key = fsm::find_key(data, waiter.idempotency(), waiter.sender);
    if (key.is_given_up) {
        dismiss_all(waiter, data);
    } else if (key.is_final || waiter.gives_up) {
        add_reply(waiter.id, WaitReply::GRANTED)
            .set_key_number(key.is_final ? key.number.value_or(0) : fsm::give_up_key_number);
        remove(waiter);
    } else {
        return false;
    }
    return true;
}

// A waiter that has a grant goes on with its attempt.
void WaitQueue::dismiss_all(const Waiter& waiter, const fsm::StateMachine& data) {
    for (auto [next, end] = waiters_.get<by_key>().equal_range(waiter.key()); next != end;) {
        const Waiter& each = *next++;
        if (each.is_granted) {
            continue;
        }
        if (each.gives_up) {
            // An attempt that is still on its way has the same number, so only one is applied.
            add_reply(each.id, WaitReply::GRANTED)
                .set_key_number(next_key_number(each.idempotency(), each.sender, data));
        } else {
            add_reply(each.id, WaitReply::TIMED_OUT)
                .set_holder_index(each.queue->second.holder_index);
        }
        remove(each);
    }
}

void WaitQueue::advance_changed(const fsm::StateMachine& data, std::int64_t now_ns) {
    while (!changed_.empty()) {
        const auto name = changed_.begin();
        if (const auto named = queues_.find(*name); named != queues_.end()) {
            advance(named, data, now_ns);  // it changes no other name
            if (named->second.waiter_count == 0) {
                queues_.erase(named);
            }
        }
        changed_.erase(name);
    }
}

void WaitQueue::advance(Queues::iterator named, const fsm::StateMachine& data,
                        std::int64_t now_ns) {
    auto& [name, queue] = *named;
    const std::optional<fsm::Value> holder = data.get(name);
    queue.was_created |= holder.has_value();
    // A grant ends here only if its key has a final outcome. A waiter that has lost the race stays
    // first until its node enqueues it again, or the next one could pass it in between.
    if (const Waiter* const granted = queue.granted_count > 0 ? first_of(name) : nullptr;
        granted != nullptr && queue.was_created &&
        fsm::find_key(data, granted->idempotency(), granted->sender).is_final) {
        while (queue.granted_count > 0) {
            remove(*first_of(name));
        }
    }
    if (holder) {
        queue.holder_index = holder->index;
        return;
    }
    if (queue.granted_count > 0) {
        return;
    }
    const Waiter* first = first_of(name);
    while (first != nullptr && settle(*first, data)) {
        first = first_of(name);
    }
    if (first != nullptr) {
        grant_first(*first, data, now_ns);
    }
}

const WaitQueue::Waiter* WaitQueue::first_of(std::string_view name) const {
    const auto& ordered = waiters_.get<by_order>();
    const auto first = ordered.lower_bound(Waiter::Order(name, false, INT64_MIN, 0));
    return first != ordered.end() && first->queue->first == name ? &*first : nullptr;
}

// All requests with its key may try, because the state machine applies only one of them.
void WaitQueue::grant_first(const Waiter& first, const fsm::StateMachine& data,
                            std::int64_t now_ns) {
    first.queue->second.was_created = false;
    first.queue->second.key_number = next_key_number(first.idempotency(), first.sender, data);
    std::vector<const Waiter*> same_key;
    for (auto [next, end] = waiters_.get<by_key>().equal_range(first.key()); next != end; ++next) {
        same_key.push_back(&*next);
    }
    for (const Waiter* const waiter : same_key) {
        grant(*waiter, now_ns);
    }
}

void WaitQueue::grant(const Waiter& waiter, std::int64_t now_ns) {
    Queue& queue = waiter.queue->second;
    ++queue.granted_count;
    add_reply(waiter.id, WaitReply::GRANTED).set_key_number(queue.key_number);
    waiters_.modify(waiters_.iterator_to(waiter), [now_ns](Waiter& changed) {
        changed.is_granted = true;
        changed.deadline_ns = now_ns + grant_ns;
    });
}

void WaitQueue::expire(const Waiter& waiter, const fsm::StateMachine& data, std::int64_t now_ns) {
    const raft::NodeId node = waiter.id.first;
    const fsm::Index holder_index = waiter.queue->second.holder_index;
    if (waiter.is_granted) {
        // Otherwise, each waiter of a frozen node would keep its name free for as long.
        const bool is_silent = node != self_ && heard_ns_[node] <= waiter.deadline_ns - grant_ns;
        return is_silent ? drop(node, now_ns) : cancel(waiter, now_ns);
    }
    if (holder_index == 0) {
        // A refusal names a holder. Soon there is one, or the waiter gets its turn.
        constexpr std::int64_t extension_ns = 10 * ns_per_ms;
        waiters_.modify(waiters_.iterator_to(waiter),
                        [now_ns](Waiter& changed) { changed.deadline_ns = now_ns + extension_ns; });
    } else if (!settle(waiter, data)) {
        add_reply(waiter.id, WaitReply::TIMED_OUT).set_holder_index(holder_index);
        cancel(waiter, now_ns);
    }
}

std::int64_t WaitQueue::next_turn_ns() const {
    if (!changed_.empty() || !new_waiters_.empty()) {
        return next_turn::at_once;
    }
    return std::min(
        waiters_.empty() ? next_turn::never : waiters_.get<by_deadline>().begin()->deadline_ns,
        saved_positions_.next_expiry_ns());
}

}  // namespace cairn::server
