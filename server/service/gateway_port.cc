#include "server/service/gateway_port.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <span>
#include <utility>

#include <boost/asio/post.hpp>

#include "server/base/clock.h"
#include "server/base/worker.h"
#include "server/service/queued_event.h"

namespace cairn::server {
namespace {

// The gateway's event loop does other work after events or results of this size. Small answers
// go out in portions, so that the next requests are under way while the rest is sent.
constexpr std::size_t bytes_per_turn = std::size_t{1} << 20;
constexpr std::size_t answer_cost_bytes_min = bytes_per_turn / 64;
constexpr std::size_t overtaking_bytes_max = 16U << 10;  // of a small result
// Delivered in one step. An event can concern hundreds of prefixes.
constexpr std::size_t part_events_max = 8;
// The most events that are read from the history at once.
constexpr std::size_t batch_events_max = 1000;

constexpr std::size_t event_overhead_bytes = 512;  // small events count, too
static_assert(batch_events_max <= GatewayPort::untaken_bytes_max / event_overhead_bytes,
              "a batch from the history must not be huge, because it bypasses send_huge()");

std::size_t size_of(const fsm::Event& event) {
    return event_overhead_bytes + content_bytes_of(event);
}

// Such a batch would fill the mailbox for all stores. Instead, only its own store's events wait.
bool is_huge(const EventBatch& batch) {
    return batch.events.size() > GatewayPort::untaken_bytes_max / event_overhead_bytes;
}

std::size_t size_of(const EventBatch& batch) {
    if (is_huge(batch)) {
        return 0;
    }
    std::size_t bytes = event_overhead_bytes;
    for (const fsm::Event& event : batch.events) {
        bytes += size_of(event);
    }
    return bytes;
}

// The next events that are delivered in one step, from `begin` on.
std::shared_ptr<const EventBatch> part_of(const std::shared_ptr<const EventBatch>& batch,
                                          std::size_t begin) {
    const std::span<const fsm::Event> rest = std::span(batch->events).subspan(begin);
    std::size_t count = 0;
    for (std::size_t bytes = 0;
         count < std::min(rest.size(), part_events_max) && bytes < bytes_per_turn; ++count) {
        bytes += size_of(rest[count]);
    }
    if (count == batch->events.size()) {
        return batch;
    }
    const std::span<const fsm::Event> events = rest.first(count);
    return std::make_shared<EventBatch>(EventBatch{
        .events = {events.begin(), events.end()},
        .applied_index = count == rest.size() ? batch->applied_index : rest[count].at_index - 1,
        .utc_offset_ns = batch->utc_offset_ns,
        .applied_ns = batch->applied_ns,
        .is_late = batch->is_late,
        .history_lost = batch->history_lost && begin == 0});
}

// False for answers to streams, which must stay in order with the events.
bool is_small_result(const Request& request) {
    return request.answer_bytes() <= overtaking_bytes_max;
}

// Returns how many bytes the event loop may have to format for it. A byte has up to six in JSON,
// and the worker formats the largest results.
std::size_t deliver(const Request& request) {
    const std::size_t answered = request.answer_bytes();
    const std::size_t bytes = answered == SIZE_MAX ? 0 : answered;  // streams format theirs later
    if (request.on_done) {
        request.on_done();
    }
    return std::max(answer_cost_bytes_min, 6 * std::min(bytes, Worker::small_result_bytes_max));
}

}  // namespace

GatewayPort::GatewayPort(boost::asio::io_context& gateway_context,
                         boost::asio::io_context& raft_context, NodeHost& node,
                         const NodeView& view, std::shared_ptr<Pool> pool)
    : gateway_context_(gateway_context),
      raft_context_(raft_context),
      node_(node),
      view_(view),
      same_thread_(&gateway_context == &raft_context),
      pool_(std::move(pool)),
      windows_(system_clock(), [this](AnyRequest request) { start(std::move(request)); }),
      tick_timer_(gateway_context) {}

void GatewayPort::submit(AnyRequest request) {
    windows_.submit(std::move(request));
    schedule_tick();
}

void GatewayPort::schedule_tick() {
    if (!windows_.has_waiting() || std::exchange(is_tick_scheduled_, true)) {
        return;
    }
    tick_timer_.expires_after(std::chrono::nanoseconds(StoreWindows::interval_ns));
    tick_timer_.async_wait([this](const boost::system::error_code& cancelled) {
        if (!cancelled) {
            is_tick_scheduled_ = false;
            windows_.tick();
            schedule_tick();
        }
    });
}

void GatewayPort::start(AnyRequest request) {
    if (same_thread_) {
        node_.submit(std::move(request), *this);
    } else if (questions_.put(std::move(request))) {
        boost::asio::post(raft_context_, [this] { take_questions(); });
    }
}

void GatewayPort::take_questions() {
    for (AnyRequest& question : questions_.take_all()) {
        node_.submit(std::move(question), *this);
    }
}

void GatewayPort::finished(std::shared_ptr<Request> request) {
    if (const std::size_t bytes = request->copied_bytes(); bytes > overtaking_bytes_max) {
        Charge charge(Use::call, pool_->account_of(request->user, request->store));
        if (charge.try_set(bytes)) {
            request->memory = std::make_shared<Charge>(std::move(charge));
        } else {
            request->clear_answer();
            request->is_dropped = true;
        }
    }
    outgoing_.emplace_back(std::move(request));
}

void GatewayPort::set_listener(fsm::StoreId store, EventListener* listener) {
    if (listener != nullptr) {
        listeners_[store] = listener;
    } else if (listeners_.erase(store) > 0) {
        submit(EndStreams{store});
    }
}

void GatewayPort::published(const std::shared_ptr<const EventBatch>& batch) {
    if (untaken_bytes_ > untaken_bytes_max) {
        const fsm::Index sent =
            batch->events.empty() ? batch->applied_index : batch->events.front().at_index - 1;
        behind_.try_emplace(batch->store, Behind{{sent}, batch->applied_ns});
    } else if (!behind_.contains(batch->store)) {
        if (is_huge(*batch)) {
            send_huge(batch);
        } else {
            send(batch);
        }
    }
}

void GatewayPort::send_huge(const std::shared_ptr<const EventBatch>& batch) {
    const auto owner = std::make_shared<std::shared_ptr<const EventBatch>>(batch);
    behind_[batch->store] = {{batch->applied_index}, batch->applied_ns, owner};
    send({owner, batch.get()});
}

void GatewayPort::installed(fsm::StoreId store, fsm::Index last) {
    behind_.try_emplace(store, Behind{{last}});
}

bool GatewayPort::send_from_history() {
    auto next = behind_.upper_bound(last_resent_);
    next = next == behind_.end() ? behind_.begin() : next;
    last_resent_ = next->first;
    const Replica* const replica = node_.stores().replica_of(next->first);
    if (replica == nullptr) {
        behind_.erase(next);
        return true;
    }
    const std::shared_ptr<EventBatch> batch =
        next->second.huge_batch.expired()
            ? replica->events_after(next->second.sent, batch_events_max)
            : nullptr;
    if (!batch) {
        return false;
    }
    batch->applied_ns = next->second.since_ns;
    if (batch->events.size() == batch_events_max) {
        next->second.sent = fsm::Cursor::after(batch->events.back());
    } else {
        behind_.erase(next);
    }
    send(batch);
    return true;
}

void GatewayPort::send(std::shared_ptr<const EventBatch> batch) {
    untaken_bytes_ += size_of(*batch);
    outgoing_.emplace_back(std::move(batch));
}

void GatewayPort::flush() {
    for (std::size_t skipped = 0;
         skipped < behind_.size() && untaken_bytes_ <= untaken_bytes_max;) {
        skipped = send_from_history() ? 0 : skipped + 1;
    }
    if (outgoing_.empty()) {
        return;
    }
    const bool was_empty = answers_.put_all(std::exchange(outgoing_, {}));
    if (same_thread_) {
        take_answers();
    } else if (was_empty) {
        boost::asio::post(gateway_context_, [this] { take_answers(); });
    }
}

void GatewayPort::take_answers() {
    if (!is_delivering()) {  // otherwise deliver_some() takes them later
        deliver_some();
    }
}

void GatewayPort::deliver_some() {
    std::size_t bulk_bytes = 0;
    std::int64_t bulk_ns = 0;
    const auto deliver_bulk = [&] {
        while (!bulk_.empty() && bulk_bytes < bytes_per_turn && bulk_ns < turn_ns_max) {
            const std::int64_t began_ns = system_clock().steady_ns();
            bulk_bytes += deliver_from_bulk();
            bulk_ns += system_clock().steady_ns() - began_ns;
        }
    };
    deliver_bulk();
    for (Answer& answer : answers_.take_all()) {
        const fsm::StoreId store = std::visit([](auto& some) { return some->store; }, answer);
        ready_[store].push_back(std::move(answer));
    }
    for (std::size_t bytes = 0; bytes < bytes_per_turn && !ready_.empty();) {
        std::deque<Answer>& queue = ready_.next();
        Answer next = std::move(queue.front());
        queue.pop_front();
        const auto* const request = std::get_if<std::shared_ptr<Request>>(&next);
        if (request != nullptr && is_small_result(**request)) {
            windows_.finish(**request);
            bytes += deliver(**request);
        } else {
            const fsm::StoreId store = std::visit([](auto& some) { return some->store; }, next);
            bulk_[store].answers.push_back(std::move(next));
            deliver_bulk();
        }
    }
    if (is_delivering()) {
        boost::asio::post(gateway_context_, [this] { deliver_some(); });
    }
}

std::size_t GatewayPort::deliver_from_bulk() {
    Bulk& bulk = bulk_.next();
    if (const auto* request = std::get_if<std::shared_ptr<Request>>(&bulk.answers.front())) {
        windows_.finish(**request);
        const std::size_t bytes = deliver(**request);
        bulk.answers.pop_front();
        return bytes;
    }
    const auto& batch = std::get<std::shared_ptr<const EventBatch>>(bulk.answers.front());
    const std::shared_ptr<const EventBatch> part = part_of(batch, bulk.delivered_events);
    if (const auto listener = listeners_.find(batch->store); listener != listeners_.end()) {
        listener->second->on_events(part);
    }
    bulk.delivered_events += part->events.size();
    if (bulk.delivered_events == batch->events.size()) {
        bulk.delivered_events = 0;
        untaken_bytes_ -= size_of(*batch);
        bulk.answers.pop_front();
    }
    return size_of(*part);
}

}  // namespace cairn::server
