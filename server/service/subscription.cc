#include "server/service/subscription.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <string>
#include <unordered_set>
#include <utility>

#include "fsm/name_hash.h"
#include "server/base/clock.h"
#include "server/service/stream_hub.h"
#include "server/service/topic.h"

namespace cairn::server {
namespace {

// Before everything. No node can continue from here, unless it has all events there ever were.
constexpr fsm::Cursor before_everything{0};

// Keeps the last event of each name, in order: all that a watch needs.
void keep_newest_per_name(std::vector<fsm::Event>& replay) {
    std::unordered_set<std::string, fsm::NameHash, std::equal_to<>> names;
    std::vector<fsm::Event> newest;
    for (auto event = replay.rbegin(); event != replay.rend(); ++event) {
        if (names.insert(event->name).second) {
            newest.push_back(std::move(*event));
        }
    }
    std::reverse(newest.begin(), newest.end());
    replay = std::move(newest);
}

}  // namespace

Subscription::Subscription(StreamHub& hub, StreamRequest request, Caller caller, User user,
                           SharedCount::Hold hold)
    : hub_(&hub),
      request_(std::move(request)),
      caller_(std::move(caller)),
      user_(user),
      hold_(std::move(hold)),
      cursor_(request_.cursor),
      seen_(request_.cursor) {
    // Only a client that hasn't got all current values has this cursor.
    const bool starts_over = request_.prefix && seen_ == before_everything;
    if (request_.kind == StreamKind::watch && (!seen_ || starts_over)) {
        seen_.reset();
        listed_ = "";
    }
}

Subscription::~Subscription() {
    cancel_question();
    if (hub_ != nullptr) {
        release_owed(owed_bytes_);
        hub_->forget(*this);
    }
}

Subscription::State Subscription::state() const {
    const bool has_missed = state_ == State::open && topic_ && !topic_->is_complete_after(*seen_);
    return has_missed ? State::overflowed : state_;
}

bool Subscription::has_next() const {
    return !owed_.empty() || (topic_ && state() == State::open && topic_->after(*seen_) != nullptr);
}

fsm::Index Subscription::complete_index() const {
    const auto last_whole = [](const fsm::Cursor& place) {
        return place.position == fsm::Cursor::whole_entry ? place.index : place.index - 1;
    };
    if (!owed_.empty() || state() != State::open || listed_) {
        return cursor_ ? last_whole(*cursor_) : 0;
    }
    if (!topic_) {
        return last_whole(*seen_);
    }
    const auto* const next = topic_->after(*seen_);
    return next != nullptr ? next->first.index - 1
                           : std::max(last_whole(*seen_), hub_->applied_index_);
}

void Subscription::signal_progress() {
    hub_->awaiting_progress_.insert(this);
}

void Subscription::ask() {
    question_ = std::make_shared<StreamOpen>();
    question_->user = user_;
    question_->name = request_.name;
    question_->prefix = request_.prefix;
    question_->listed = listed_;
    question_->cluster = request_.parameters.cluster.value_or(0);
    question_->is_first = !was_opened_ && !request_.is_continued;
    question_->is_local = request_.parameters.is_local;
    question_->items_max = hub_->limits_.part_items_max;
    if (seen_) {
        question_->after_index = seen_->index;
        question_->after_position = seen_->position;
    }
    question_->on_done = [this] {
        const std::shared_ptr<StreamOpen> part = std::exchange(question_, nullptr);
        if (part->is_dropped) {
            ask();
        } else if (part->failure == Failure::none) {
            take_part(*part);
        } else {
            fail(part->failure);
        }
    };
    hub_->backend_->submit(question_);
}

void Subscription::cancel_question() {
    if (const std::shared_ptr<StreamOpen> question = std::exchange(question_, nullptr)) {
        question->on_done = nullptr;
        question->is_cancelled = true;
    }
}

void Subscription::take_part(StreamOpen& part) {
    const bool is_first = !std::exchange(was_opened_, true);
    if (is_first) {
        state_ = State::open;
        hub_->count_open(*this, 1);
    }
    if (request_.parameters.cluster && part.founding_id != 0) {
        request_.parameters.cluster = cluster_ = part.founding_id;  // of all cursors from here on
    }
    part.gap = part.gap || (is_first && listed_ && request_.cursor);  // it starts over
    owe_beginning(part, is_first && !request_.is_continued);
    if (part.gap) {
        hub_->statistics_.gaps.add();
        listed_ = "";
        seen_.reset();  // the cursor of another cluster can be ahead
    }
    is_undecided_ = part.is_undecided;
    if (owe_events(part) && owe_values(part)) {
        if (!is_undecided_) {
            topic_ = hub_->topic_of(request_);
            message_number_ = topic_->message_count();
        }
    }
    if (is_first && owed_.empty() && !request_.is_continued && !listed_) {
        owe_mark(StreamMark::progress, *seen_);
    }
    check_access();
    signal();
}

// A client that names its cluster learns from the very first message whether its cursor is valid.
void Subscription::owe_beginning(const StreamOpen& part, bool is_first) {
    const bool names_cluster = is_first && request_.parameters.cluster.has_value();
    fsm::Cursor place = request_.cursor.value_or(fsm::Cursor{part.applied_index});
    if (names_cluster && part.gap) {
        owe_mark(StreamMark::gap, before_everything);
        place = before_everything;
    } else if (names_cluster) {
        owe_mark(StreamMark::progress, request_.cursor.value_or(before_everything));
    }
    if (is_first && request_.kind == StreamKind::events) {
        owe_mark(StreamMark::subscribed, place);
    }
    if (part.gap && !names_cluster) {
        owe_mark(StreamMark::gap, before_everything);
    }
}

void Subscription::owe_mark(StreamMark mark, const fsm::Cursor& place) {
    const bool names_cluster = mark == StreamMark::progress || mark == StreamMark::gap;
    SharedMessage message = request_.format->mark(mark, place, names_cluster ? cluster_ : 0);
    const std::size_t bytes = message->size();
    owe({[message = std::move(message)] { return message; }, bytes, place});
}

bool Subscription::owe_events(StreamOpen& part) {
    const bool has_all = part.replay.size() < part.items_max && !part.replayed_to;
    const StreamKind kind = listed_ ? StreamKind::watch : request_.kind;
    if (kind == StreamKind::watch) {
        keep_newest_per_name(part.replay);
    }
    for (const fsm::Event& event : part.replay) {
        const fsm::Cursor place = fsm::Cursor::after(event);
        // Names that come later will come with their current values.
        if (!listed_ || event.name <= *listed_) {
            if (owed_bytes_ > hub_->part_bytes_max()) {
                return false;
            }
            const fsm::Cursor& cursor = listed_ ? before_everything : place;
            const std::size_t bytes = event.name.size() + event.value.bytes.size() +
                                      (event.prev_value ? event.prev_value->bytes.size() : 0);
            owe({std::bind_front(&StreamFormat::event, request_.format, event, kind,
                                 part.utc_offset_ns, cursor),
                 bytes, cursor});
        }
        seen_ = place;
    }
    if (part.replayed_to) {
        seen_ = part.replayed_to;
    } else if (has_all) {
        seen_ = std::max(seen_.value_or(before_everything), fsm::Cursor{part.applied_index});
    }
    return has_all;
}

bool Subscription::owe_values(StreamOpen& part) {
    if (!listed_) {
        return true;
    }
    const fsm::Cursor applied{part.applied_index};
    if (!request_.prefix && part.present.items.empty()) {
        part.present.items.push_back({request_.name, {}});
    }
    const fsm::Cursor& cursor = request_.prefix ? before_everything : applied;
    for (fsm::ListItem& item : part.present.items) {
        if (owed_bytes_ > hub_->part_bytes_max()) {
            return false;
        }
        listed_ = item.name;
        const std::size_t bytes =
            item.name.size() + (item.value.bytes ? item.value.bytes.size() : 0);
        owe({std::bind_front(&StreamFormat::present, request_.format, std::move(item),
                             part.utc_offset_ns, cursor),
             bytes, cursor});
    }
    if (!part.present.next.empty()) {
        listed_ = std::move(part.present.next);
        return false;
    }
    if (request_.prefix) {
        owe_mark(StreamMark::synced, applied);
    }
    listed_.reset();
    return true;
}

void Subscription::owe(Owed owed) {
    owed.bytes += StreamHub::message_overhead_bytes;
    owed_bytes_ += owed.bytes;
    owed_tick_ = hub_->ticks_;
    hub_->owed_bytes_ += owed.bytes;
    hub_->statistics_.queued_bytes.add(owed.bytes);
    owed_.push_back(std::move(owed));
}

void Subscription::release_owed(std::size_t bytes) {
    raft::Counter& queued = hub_->statistics_.queued_bytes;
    queued.set(queued.value() - bytes);
    owed_bytes_ -= bytes;
    owed_tick_ = hub_->ticks_;
    hub_->owed_bytes_ -= bytes;
}

void Subscription::fail(Failure failure) {
    cancel_question();
    state_ = State::failed;
    failure_ = failure;
    signal();
}

void Subscription::check_access() {
    caller_.refresh(hub_->view_.tokens);
    if (caller_.allows(fsm::Access::read, request_.name)) {
        return;
    }
    release_owed(owed_bytes_);
    owed_.clear();
    if (state_ != State::failed || failure_ != Failure::none) {
        fail(Failure::none);
    }
}

Problem Subscription::problem() const {
    if (state_ != State::failed) {
        return {Cause::overloaded,
                history_lost_ ? "This node received a snapshot and missed changes; subscribe again "
                                "with the cursor."
                              : "The client reads too slowly; subscribe again with the cursor.",
                Reason::fell_behind};
    }
    if (failure_ == Failure::none) {
        return caller_.refusal().value_or(invalid_token());
    }
    return problem_of(failure_, {}, hub_->view_.leader.load(), false);
}

SharedMessage Subscription::next() {
    check_access();
    while (owed_.empty() && state_ == State::open && !topic_ && !question_) {
        ask();  // which may be answered at once
    }
    SharedMessage message = owed_.empty() ? take_new() : take_owed();
    if (message) {
        hub_->statistics_.messages.add();
        is_active_ = true;
    }
    return message;
}

SharedMessage Subscription::take_owed() {
    Owed owed = std::move(owed_[owed_taken_++]);
    if (owed_taken_ == owed_.size()) {
        // Gives the memory back, too: most streams have nothing to send most of the time.
        std::vector<Owed>().swap(owed_);
        owed_taken_ = 0;
    }
    cursor_ = owed.place;
    release_owed(owed.bytes);
    return hub_->counted(owed.format());
}

SharedMessage Subscription::take_new() {
    if (state_ != state()) {
        overflow();
    }
    if (state_ != State::open || !topic_) {
        return nullptr;
    }
    const auto* next = topic_->after(*seen_);
    if (next == nullptr) {
        if (!is_linked()) {
            topic_->wait(*this);
        }
        return nullptr;
    }
    const auto& [place, entry] = *next;
    if (request_.kind == StreamKind::watch) {
        hub_->statistics_.conflated.add(entry.number - message_number_ - 1);
    }
    hub_->statistics_.lag.observe(system_clock().steady_ns() - entry.applied_ns);
    message_number_ = entry.number;
    cursor_ = seen_ = place;
    return entry.message;
}

void Subscription::review() {
    if (state_ != State::open || !topic_) {
        return;
    }
    if (topic_->is_complete_after(*seen_)) {
        topic_->need_after(*seen_);
    } else {
        overflow();
    }
}

std::chrono::milliseconds Subscription::heartbeat() const {
    const int chosen_ms = request_.parameters.heartbeat_ms;
    return std::chrono::milliseconds(chosen_ms != 0 ? chosen_ms
                                                    : hub_->limits_.progress_interval_ms);
}

std::chrono::milliseconds Subscription::beat_interval() const {
    return std::clamp(heartbeat() / 10, std::chrono::milliseconds(50), beat_interval_max);
}

void Subscription::beat(const Beat& beat) {
    const bool is_local = request_.parameters.is_local;
    check_access();
    if (state_ != State::open) {
        return;
    }
    if (beat.is_cut_off && !is_local) {
        fail(Failure::no_leader);
        return;
    }
    if (request_.parameters.cluster && cluster_ == 0 && beat.founding_id != 0 && topic_) {
        // The node has learned its id. The next part compares it with the client's.
        unlink();
        topic_.reset();
        signal();
    }
    if (std::exchange(is_active_, false)) {
        quiet_since_ = beat.before;
    }
    const bool is_due = beat.now + beat_interval() - quiet_since_ >= heartbeat();
    const bool has_all = (topic_ || is_undecided_) && state() == State::open && !has_next();
    if (is_due && has_all && (beat.is_current || is_local)) {
        // Without a topic it hasn't got the events up to there.
        seen_ = topic_ ? std::max(*seen_, beat.newest) : seen_;
        owe_mark(StreamMark::progress, *seen_);
        signal();
    }
}

// One that still catches up learns it from its next part.
void Subscription::lose_history() {
    if (state_ == State::open && topic_) {
        history_lost_ = true;
        overflow();
    }
}

void Subscription::overflow() {
    hub_->statistics_.overflowed.add();
    state_ = State::overflowed;
    signal();
}

void Subscription::give_up() {
    release_owed(owed_bytes_);
    owed_ = std::vector<Owed>();
    owed_taken_ = 0;
    if (state_ == State::open) {
        overflow();
    }
}

void Subscription::signal() {
    is_active_ = true;
    if (on_ready) {
        on_ready();
    }
}

}  // namespace cairn::server
