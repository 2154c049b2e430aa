#include "server/gateway/gateway_port.h"

#include <cstddef>
#include <utility>

#include <boost/asio/post.hpp>

namespace cairn::server {
namespace {

// The gateway's event loop does other work after events of this size. An answer counts as much as
// the events that take the same time.
constexpr std::size_t bytes_per_turn = std::size_t{1} << 20;
constexpr std::size_t answer_bytes = 4096;
// Of those that are read from the history at once.
constexpr std::size_t batch_events_max = 1000;

constexpr std::size_t event_overhead_bytes = 512;  // small events count, too

std::size_t size_of(const fsm::Event& event) {
    return event_overhead_bytes + event.name.size() + event.value.bytes.size() +
           (event.prev_value ? event.prev_value->bytes.size() : 0);
}

std::size_t size_of(const EventBatch& batch) {
    std::size_t bytes = event_overhead_bytes;
    for (const fsm::Event& event : batch.events) {
        bytes += size_of(event);
    }
    return bytes;
}

}  // namespace

GatewayPort::GatewayPort(boost::asio::io_context& gateway_context,
                         boost::asio::io_context& raft_context, Replica& replica,
                         const NodeView& view)
    : gateway_context_(gateway_context),
      raft_context_(raft_context),
      replica_(replica),
      view_(view),
      same_thread_(&gateway_context == &raft_context) {}

void GatewayPort::submit(std::shared_ptr<Operation> operation) {
    ask(std::move(operation));
}

void GatewayPort::open_stream(std::shared_ptr<StreamOpen> open) {
    ask(std::move(open));
}

void GatewayPort::ask(Question question) {
    if (same_thread_) {
        take_question(question);
    } else if (questions_.put(std::move(question))) {
        boost::asio::post(raft_context_, [this] { take_questions(); });
    }
}

void GatewayPort::take_question(Question& question) {
    if (auto* operation = std::get_if<std::shared_ptr<Operation>>(&question)) {
        replica_.submit(std::move(*operation), *this);
    } else {
        replica_.open_stream(std::move(std::get<std::shared_ptr<StreamOpen>>(question)), *this);
    }
}

void GatewayPort::take_questions() {
    questions_.take_all(taken_questions_);
    for (Question& question : taken_questions_) {
        take_question(question);
    }
    taken_questions_.clear();
}

void GatewayPort::finished(std::shared_ptr<Request> request) {
    outgoing_.emplace_back(std::move(request));
}

void GatewayPort::published(const std::shared_ptr<const EventBatch>& batch) {
    if (!is_behind_ && untaken_bytes_ > untaken_bytes_max) {
        is_behind_ = true;
        behind_since_ns_ = batch->applied_ns;
    }
    if (!is_behind_) {
        sent_ = {batch->applied_index};
        send(batch);
    }
}

void GatewayPort::installed(fsm::Index last) {
    if (!is_behind_) {
        is_behind_ = true;
        behind_since_ns_ = 0;
        sent_ = {last};
    }
}

void GatewayPort::send_from_history() {
    const std::shared_ptr<EventBatch> batch = replica_.events_after(sent_, batch_events_max);
    batch->applied_ns = behind_since_ns_;
    is_behind_ = batch->events.size() == batch_events_max;
    sent_ =
        is_behind_ ? fsm::Cursor::after(batch->events.back()) : fsm::Cursor{batch->applied_index};
    send(batch);
}

void GatewayPort::send(std::shared_ptr<const EventBatch> batch) {
    const std::size_t bytes = size_of(*batch);
    if (bytes <= bytes_per_turn || batch->events.size() == 1) {
        untaken_bytes_ += bytes;
        outgoing_.emplace_back(std::move(batch));
        return;
    }
    const auto end = batch->events.end();
    for (auto next = batch->events.begin(); next != end;) {
        const auto first = next++;
        std::size_t part_bytes = event_overhead_bytes + size_of(*first);
        for (; next != end && part_bytes + size_of(*next) <= bytes_per_turn; ++next) {
            part_bytes += size_of(*next);
        }
        send(std::make_shared<EventBatch>(
            EventBatch{.events = {first, next},
                       .applied_index = next == end ? batch->applied_index : next->at_index - 1,
                       .utc_offset_ns = batch->utc_offset_ns,
                       .applied_ns = batch->applied_ns,
                       .is_late = batch->is_late,
                       .history_lost = batch->history_lost}));
    }
}

void GatewayPort::flush() {
    while (is_behind_ && untaken_bytes_ <= untaken_bytes_max) {
        send_from_history();
    }
    if (outgoing_.empty()) {
        return;
    }
    if (same_thread_ && !is_delivering()) {
        std::swap(taken_answers_, outgoing_);
        deliver_some();
    } else if (answers_.put_all(outgoing_) && !same_thread_) {  // else deliver_some() takes them
        boost::asio::post(gateway_context_, [this] { take_answers(); });
    }
}

void GatewayPort::take_answers() {
    if (!is_delivering()) {  // otherwise deliver_some() takes them later
        answers_.take_all(taken_answers_);
        deliver_some();
    }
}

void GatewayPort::deliver_some() {
    std::size_t for_streams = 0;
    for (; !postponed_.empty() && for_streams < bytes_per_turn; postponed_.pop_front()) {
        for_streams += deliver(std::move(postponed_.front()));
    }
    std::size_t for_operations = 0;
    while (delivered_ < taken_answers_.size() && for_operations < bytes_per_turn) {
        Answer& next = taken_answers_[delivered_++];
        const auto* const request = std::get_if<std::shared_ptr<Request>>(&next);
        if (request != nullptr && dynamic_cast<Operation*>(request->get()) != nullptr) {
            for_operations += deliver(std::move(next));
        } else if (for_streams < bytes_per_turn) {
            for_streams += deliver(std::move(next));
        } else {
            postponed_.push_back(std::move(next));
        }
    }
    if (delivered_ == taken_answers_.size()) {
        delivered_ = 0;
        taken_answers_.clear();
        answers_.take_all(taken_answers_);
    }
    if (is_delivering()) {
        boost::asio::post(gateway_context_, [this] { deliver_some(); });
    }
}

std::size_t GatewayPort::deliver(Answer answer) {
    if (auto* request = std::get_if<std::shared_ptr<Request>>(&answer)) {
        if ((*request)->on_done) {
            (*request)->on_done();
        }
        return answer_bytes;
    }
    const auto& batch = std::get<std::shared_ptr<const EventBatch>>(answer);
    if (listener_ != nullptr) {
        listener_->on_events(batch);
    }
    const std::size_t bytes = size_of(*batch);
    untaken_bytes_ -= bytes;
    return bytes;
}

}  // namespace cairn::server
