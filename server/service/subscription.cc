#include "server/service/subscription.h"

#include <algorithm>
#include <utility>

#include "server/base/clock.h"
#include "server/service/stream_hub.h"

namespace cairn::server {

Subscription::Subscription(StreamHub& hub, StreamRequest request, std::shared_ptr<Caller> caller,
                           Charge charge)
    : hub_(&hub),
      request_(std::move(request)),
      caller_(std::move(caller)),
      charge_(std::move(charge)),
      cursor_(request_.cursor),
      quiet_since_(hub.now()) {
    ++account()->watches;
    // Only a client that hasn't got all current values has this cursor.
    const bool starts_over = request_.prefix && cursor_ == before_everything;
    const bool lists = request_.kind == StreamKind::watch && (!cursor_ || starts_over);
    catch_up_ = std::make_unique<CatchUp>(
        *this, lists ? CatchUp::Position{std::nullopt, ""} : CatchUp::Position{cursor_});
}

Subscription::~Subscription() {
    --account()->watches;
    if (hub_ != nullptr) {
        leave_topic();
        hub_->forget(*this);
    }
}

// ---- catching up

void Subscription::take_part(StreamOpen& part) {
    if (part.failure != Failure::none) {
        end(State::failed, part.failure);
        return;
    }
    const bool is_first = !std::exchange(was_opened_, true);
    if (is_first) {
        state_ = State::open;
        hub_->count_open(*this, 1);
    }
    if (request_.parameters.cluster && part.founding_id != 0) {
        request_.parameters.cluster = cluster_ = part.founding_id;  // of all cursors from here on
    }
    part.gap = part.gap || (is_first && catch_up_->end().listed && request_.cursor);  // starts over
    hub_->statistics_.gaps.add(part.gap ? 1 : 0);
    if (request_.format != nullptr) {
        add_first_marks(part, is_first);
    } else if (part.gap) {
        end(State::lost, Failure::none);
        return;
    }
    catch_up_->take(part);
    const CatchUp::Position& reached = catch_up_->end();
    if (is_first && request_.format != nullptr && caught_up().empty() && !reached.listed) {
        catch_up_->add_mark(StreamMark::progress, *reached.seen);
    }
    if (catch_up_->is_complete()) {
        seen_ = *reached.seen;
        topic_ = &hub_->topic_of(request_);
        topic_->join(*this, seen_);
        event_number_ = topic_->event_count();
        if (caught_up().empty()) {
            catch_up_.reset();
        }
    }
    check_access();
    signal();
}

// A client that names its cluster learns from the very first message whether its cursor is valid.
void Subscription::add_first_marks(const StreamOpen& part, bool is_first) {
    const bool names_cluster = is_first && request_.parameters.cluster.has_value();
    fsm::Cursor place = request_.cursor.value_or(fsm::Cursor{part.applied_index});
    if (names_cluster && part.gap) {
        catch_up_->add_mark(StreamMark::gap, before_everything);
        place = before_everything;
    } else if (names_cluster) {
        catch_up_->add_mark(StreamMark::progress, request_.cursor.value_or(before_everything));
    }
    if (is_first && request_.kind == StreamKind::events) {
        catch_up_->add_mark(StreamMark::subscribed, place);
    }
    if (part.gap && !names_cluster) {
        catch_up_->add_mark(StreamMark::gap, before_everything);
    }
}

// The client of a new stream waits for its status. All others ask again.
void Subscription::give_up_waiting() {
    if (state_ == State::opening && request_.format != nullptr) {
        account()->count_rejection(ClientLimit::watch_memory);
        end(State::failed, Failure::overloaded);
    } else {
        signal();
    }
}

void Subscription::catch_up_again() {
    if (topic_ != nullptr) {
        const Topic::Entry* const next = topic_->after(seen_);
        fall_behind(next != nullptr ? fsm::Cursor::before(next->queued->event)
                                    : fsm::Cursor{hub_->applied_index_});
    }
}

void Subscription::fall_behind(const fsm::Cursor& place) {
    const fsm::Cursor seen = std::max(seen_, place);
    whole_index_ = std::max(whole_index_, topic_ != nullptr ? topic_->whole_index() : 0);
    leave_topic();
    room_.reset();
    if (catch_up_) {
        catch_up_->continue_after(seen);
    } else {
        catch_up_ = std::make_unique<CatchUp>(*this, CatchUp::Position{seen});
        cursor_ = request_.format == nullptr ? seen : cursor_;
    }
    signal();
}

void Subscription::rewind(const fsm::Cursor& place) {
    catch_up_.reset();
    seen_ = place;
    fall_behind(place);
}

void Subscription::leave_topic() {
    if (topic_ != nullptr && !std::exchange(topic_, nullptr)->leave(*this)) {
        hub_->erase_topic(request_);
    }
}

// ---- reading

bool Subscription::prepare() {
    check_access();
    while (catch_up_ && catch_up_->wants_part()) {
        catch_up_->ask();  // which may be answered at once
    }
    return state_ == State::open;
}

const Topic::Entry* Subscription::next_in_topic() {
    const Topic::Entry* const next = topic_ != nullptr ? topic_->after(seen_) : nullptr;
    if (topic_ != nullptr && next == nullptr) {
        topic_->advance(*this, seen_);  // late events may have moved it, which it had already
    }
    return next;
}

const fsm::Event* Subscription::peek() {
    if (!prepare()) {
        return nullptr;
    }
    if (!caught_up().empty()) {
        // In one expression, Clang 23 takes the event for a part of the temporary span.
        const CatchUp::Unsent& first = caught_up()[0];
        return &std::get<fsm::Event>(first.content);
    }
    const Topic::Entry* const next = next_in_topic();
    return next != nullptr ? &next->queued->event : nullptr;
}

void Subscription::pop() {
    hub_->statistics_.messages.add();
    skip();
}

void Subscription::skip() {
    if (!caught_up().empty()) {
        cursor_ = caught_up().front().cursor;
        catch_up_->pop();
        if (catch_up_->is_complete() && caught_up().empty()) {
            catch_up_.reset();
        }
        return;
    }
    const Topic::Entry& entry = *topic_->after(seen_);
    if (request_.kind == StreamKind::watch) {
        hub_->statistics_.conflated.add(entry.number - event_number_ - 1);
    }
    hub_->statistics_.lag.observe(system_clock().steady_ns() - entry.queued->applied_ns);
    event_number_ = entry.number;
    cursor_ = seen_ = fsm::Cursor::after(entry.queued->event);
    is_drained_ = topic_->advance(*this, seen_);
}

SharedMessage Subscription::next() {
    if (!prepare() || is_drained_) {
        return nullptr;
    }
    SharedMessage message = format_next();
    if (message) {
        room_.reset();
        pop();
    } else if (owes_progress_ && !room_ && (topic_ != nullptr || catch_up_->is_undecided())) {
        // Without a topic it hasn't got the events up to the hub's index.
        seen_ = topic_ != nullptr ? std::max(seen_, {hub_->applied_index_}) : seen_;
        cursor_ = topic_ != nullptr ? seen_ : catch_up_->end().seen;
        message = format_mark(StreamMark::progress, *cursor_);
        hub_->statistics_.messages.add();
    }
    quiet_since_ = message ? hub_->now() : quiet_since_;
    owes_progress_ = false;
    return message;
}

std::optional<bool> Subscription::has_more_after(const Topic::Entry& entry) {
    if (!request_.prefix) {
        return false;
    }
    const fsm::Event& event = entry.queued->event;
    const Topic::Entry* const next = topic_->after(fsm::Cursor::after(event));
    if (next == nullptr && !event.last_of_index && hub_->applied_index_ < event.at_index) {
        signal_progress();
        return std::nullopt;
    }
    if (next != nullptr && next->number != event_number_ + 2) {  // it skips events
        whole_index_ = std::max(whole_index_, topic_->whole_index());
    }
    return next != nullptr &&
           (next->queued->event.at_index == event.at_index || event.at_index < whole_index_);
}

// Messages are made when the client is ready: one client can ask for a large value many times.
SharedMessage Subscription::format_next() {
    if (!caught_up().empty()) {
        return !catch_up_->awaits_next_event() && has_room_for(caught_up().front().content_bytes)
                   ? charged_message(catch_up_->format_first(), account())
                   : nullptr;
    }
    const Topic::Entry* const next = next_in_topic();
    const std::optional<bool> more = next != nullptr ? has_more_after(*next) : std::nullopt;
    if (!more) {
        room_.reset();
        return nullptr;
    }
    QueuedEvent& queued = *next->queued;
    return queued.has_message_for(request_, *more) || has_room_for(content_bytes_of(queued.event))
               ? queued.message_for(request_, *more, account(), hub_->messages_)
               : nullptr;
}

SharedMessage Subscription::format_mark(StreamMark mark, const fsm::Cursor& cursor) const {
    const bool names_cluster = mark == StreamMark::progress || mark == StreamMark::gap;
    return request_.format->mark(mark, cursor, names_cluster ? cluster_ : 0);
}

bool Subscription::has_room_for(std::size_t content_bytes) {
    constexpr std::size_t json_bytes_per_byte_max = 6;
    if (content_bytes <= small_buffer_bytes_max) {
        return true;
    }
    if (!room_) {
        room_ = std::make_unique<WaitingCharge>(hub_->charges_, Use::response, account());
    }
    return !room_->is_waiting() &&
           room_->take_or_wait(json_bytes_per_byte_max * content_bytes, [this] { signal(); });
}

fsm::Index Subscription::received_index() const {
    return topic_ != nullptr ? std::max(last_whole_entry(seen_), hub_->applied_index_)
                             : last_whole_entry(*catch_up_->end().seen);
}

fsm::Index Subscription::complete_index() const {
    if (state_ != State::open || !caught_up().empty() || (catch_up_ && catch_up_->end().listed)) {
        return cursor_ ? last_whole_entry(*cursor_) : 0;
    }
    const Topic::Entry* const next = topic_ != nullptr ? topic_->after(seen_) : nullptr;
    return next != nullptr ? next->queued->event.at_index - 1 : received_index();
}

void Subscription::signal_progress() {
    hub_->awaiting_progress_.insert(this);
}

void Subscription::signal() {
    quiet_since_ = hub_->now();
    is_drained_ = false;
    if (on_ready) {
        on_ready();
    }
}

// ---- progress, and the end

std::chrono::milliseconds Subscription::heartbeat() const {
    const int chosen_ms = request_.parameters.heartbeat_ms;
    return std::chrono::milliseconds(chosen_ms != 0 ? chosen_ms
                                                    : hub_->limits_.progress_interval_ms);
}

std::chrono::milliseconds Subscription::beat_interval() const {
    return std::clamp(heartbeat() / 10, std::chrono::milliseconds(50), beat_interval_max);
}

std::chrono::steady_clock::time_point Subscription::next_beat_at() const {
    const bool awaits_cluster = request_.parameters.cluster && cluster_ == 0;
    return state_ != State::open || awaits_cluster ? hub_->now()
                                                   : quiet_since_ + heartbeat() - beat_interval();
}

void Subscription::beat(const Beat& beat) {
    const bool is_local = request_.parameters.is_local;
    quiet_since_ = beat.is_first ? beat.now : quiet_since_;
    check_access();
    // A visitor's rights are in `default`, whose changes a node can miss while it gets this
    // store's.
    const bool is_cut_off = beat.is_cut_off || (hub_->view_.is_cut_off && caller_->is_visitor());
    // etcd's clients don't ask for a local stream. They only accept one while there is no leader.
    if (state_ == State::open && beat.is_stuck &&
        (!is_local || request_.transport == StreamTransport::etcd)) {
        end(State::failed, Failure::stuck);
    } else if (state_ == State::open && is_cut_off && !is_local) {
        end(State::failed, Failure::no_leader);
    }
    if (state_ != State::open || request_.format == nullptr) {
        return;
    }
    if (request_.parameters.cluster && cluster_ == 0 && beat.founding_id != 0) {
        catch_up_again();  // the node has learned its id, which the next part compares
    }
    const bool is_due = beat.now + beat_interval() - quiet_since_ >= heartbeat();
    if (is_due && (beat.is_current || is_local) && !is_catching_up()) {
        owes_progress_ = true;
        signal();
    }
}

void Subscription::check_access() {
    // With thousands of subscribers, reading the caller is a cache miss in each delivery.
    const std::uint64_t tokens = hub_->view_.tokens.version();
    if (state_ == State::open && std::exchange(checked_tokens_, tokens) == tokens) {
        return;
    }
    caller_->refresh(hub_->view_.tokens);
    if (!caller_->allows(request_.needed_right()) &&
        (state_ != State::failed || failure_ != Failure::none)) {
        has_lost_right_ = caller_->is_admitted();
        end(State::failed, Failure::none);
    } else if (state_ == State::open && caller_->store().is_suspended) {
        end(State::failed, Failure::suspended);
    }
}

void Subscription::end(State state, Failure failure) {
    leave_topic();
    catch_up_.reset();
    room_.reset();
    state_ = state;
    failure_ = failure;
    signal();
}

Problem Subscription::problem() const {
    if (failure_ == Failure::none) {
        if (has_lost_right_) {
            return {Reason::not_permitted, "Your roles no longer allow reading this."};
        }
        // The node may have learned the tokens since it ended the subscription.
        return caller_->refusal().value_or(unknown_store_tokens());
    }
    return problem_of(failure_, {}, hub_->store_->leader.load(), false);
}

}  // namespace cairn::server
