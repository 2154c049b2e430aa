#include "server/service/stream_hub.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace cairn::server {
namespace {

constexpr std::size_t whole_name = SIZE_MAX;
// Each takes a few milliseconds to free.
constexpr std::size_t trimmed_messages_max = 20'000;
constexpr std::size_t relieved_bytes_max = std::size_t{4} << 20;
constexpr std::uint64_t stalled_ticks = 4;

}  // namespace

StreamHub::StreamHub(Backend& backend, const StreamLimits& limits, StreamStatistics& statistics,
                     Clock& node_clock)
    : backend_(&backend),
      view_(backend.view()),
      node_clock_(node_clock),
      limits_(limits),
      statistics_(statistics),
      relieve_above_(limits.queued_bytes_max) {
    statistics_.queued_bytes_max.set(limits_.queued_bytes_max);
    backend.set_listener(this);
}

StreamHub::~StreamHub() {
    for (Subscription* subscription : subscriptions_) {
        subscription->on_ready = nullptr;
        subscription->hub_ = nullptr;
    }
    stop();
}

void StreamHub::stop() {
    if (backend_ == nullptr) {
        return;
    }
    std::exchange(backend_, nullptr)->set_listener(nullptr);
    for (Subscription* subscription : subscriptions_) {
        subscription->fail(Failure::draining);
    }
}

std::unique_ptr<Subscription> StreamHub::subscribe(StreamRequest request, Caller caller,
                                                   User user) {
    SharedCount::Hold hold = limits_.subscriptions.take(user, 1, limits_.subscriptions_max);
    if (!hold) {
        return nullptr;
    }
    std::unique_ptr<Subscription> subscription(
        new Subscription(*this, std::move(request), std::move(caller), user, std::move(hold)));
    subscriptions_.insert(subscription.get());
    subscription->ask();
    return subscription;
}

std::shared_ptr<Topic> StreamHub::topic_of(const StreamRequest& request) {
    const std::size_t length = request.prefix ? request.name.size() : whole_name;
    std::shared_ptr<Topic>& topic = topics_[{request.kind, request.format}][length][request.name];
    if (!topic) {
        topic = std::make_shared<Topic>(request.kind == StreamKind::watch, limits_,
                                        statistics_.queued_bytes);
    }
    return topic;
}

void StreamHub::forget(Subscription& subscription) {
    if (subscription.was_opened_) {
        count_open(subscription, -1);
    }
    subscriptions_.erase(&subscription);
    awaiting_progress_.erase(&subscription);
}

SharedMessage StreamHub::counted(SharedMessage message) {
    raft::Counter& bytes = statistics_.queued_bytes;
    const std::string* plain = message.get();
    bytes.add(plain->size() + message_overhead_bytes);
    return SharedMessage(plain, [message = std::move(message), &bytes](const std::string*) {
        bytes.set(bytes.value() - message->size() - message_overhead_bytes);
    });
}

std::size_t StreamHub::part_bytes_max() const {
    const bool has_room = statistics_.queued_bytes.value() < limits_.queued_bytes_max / 2;
    return has_room ? limits_.part_bytes_max : 0;
}

void StreamHub::on_events(const std::shared_ptr<const EventBatch>& batch) {
    applied_index_ = std::max(applied_index_, batch->applied_index);
    if (subscriptions_.empty()) {
        return;
    }
    if (batch->is_late) {
        statistics_.late_events.add(batch->events.size());
    }
    if (batch->history_lost) {
        for (Subscription* subscription : subscriptions_) {
            subscription->lose_history();
        }
    }
    for (const fsm::Event& event : batch->events) {
        for (auto& [style, topics] : topics_) {
            put(*batch, event, style, topics);
        }
    }
    if (!batch->events.empty()) {
        newest_ = fsm::Cursor::after(batch->events.front());
    }
    if (!awaiting_progress_.empty()) {
        std::ranges::for_each(std::exchange(awaiting_progress_, {}), &Subscription::signal);
    }
    relieve_if_grown();
}

void StreamHub::note_blocked(BlockedReader& reader) {
    blocked_.push_back(reader);
    relieve_if_grown();
}

void StreamHub::put(const EventBatch& batch, const fsm::Event& event, const Style& style,
                    Topics& topics) {
    const fsm::Cursor place = fsm::Cursor::after(event);
    SharedMessage message;
    for (auto& [length, by_name] : topics) {
        const std::string_view name = event.name;
        if (length > name.size() && length != whole_name) {
            continue;
        }
        const auto topic = by_name.find(name.substr(0, length));
        if (topic == by_name.end() || topic->second.use_count() == 1) {  // or without readers
            continue;
        }
        if (!message) {
            message = counted(style.second->event(event, style.first, batch.utc_offset_ns, place));
        }
        topic->second->put(name, place, message, batch.applied_ns);
    }
}

void StreamHub::tick(std::chrono::steady_clock::time_point now) {
    ++ticks_;
    relieve_above_ = limits_.queued_bytes_max;
    review();
    if (statistics_.queued_bytes.value() > limits_.queued_bytes_max) {
        relieve();
    }
    beat(now);
}

void StreamHub::beat(std::chrono::steady_clock::time_point now) {
    const Subscription::Beat beat{.now = now,
                                  .before = std::exchange(beaten_at_, now).value_or(now),
                                  .newest = {applied_index_},
                                  .founding_id = view_.founding_id,
                                  .is_current = node_clock_.steady_ns() < view_.current_until_ns,
                                  .is_cut_off = view_.is_cut_off};
    beat_interval_ = Subscription::beat_interval_max;
    for (Subscription* subscription : subscriptions_) {
        subscription->beat(beat);
        beat_interval_ = std::min(beat_interval_, subscription->beat_interval());
    }
    while (beat.is_cut_off && !needing_leader_.empty()) {
        NeedsLeader& stream = needing_leader_.front();
        needing_leader_.pop_front();
        stream.end_without_leader(problem_of(Failure::no_leader, {}, view_.leader.load(), false));
    }
}

// Frees what no client needs any more, and ends the streams of those who need more than is kept.
// Unless memory is short, it leaves some for the next review: freeing all could take seconds.
void StreamHub::review() {
    std::size_t trims_left = trimmed_messages_max;
    const std::size_t target = relieved_bytes();
    for (Subscription* subscription : subscriptions_) {
        subscription->review();
    }
    for (auto& [style, topics] : topics_) {
        for (auto& [length, by_name] : topics) {
            for (auto& [name, topic] : by_name) {
                topic->end_review();
                while ((trims_left > 0 || statistics_.queued_bytes.value() > target) &&
                       topic->trim_one()) {
                    trims_left -= trims_left > 0 ? 1 : 0;
                }
            }
            std::erase_if(by_name, [](const auto& entry) {
                return entry.second.use_count() == 1 && entry.second->empty();
            });
        }
        std::erase_if(topics, [](const auto& entry) { return entry.second.empty(); });
    }
}

void StreamHub::relieve_if_grown() {
    if (statistics_.queued_bytes.value() - owed_bytes_ > relieve_above_) {
        review();
        relieve();
    }
}

void StreamHub::relieve() {
    const raft::Counter& queued = statistics_.queued_bytes;
    const std::size_t excused = excused_bytes();
    if (queued.value() > limits_.queued_bytes_max + excused) {
        drop_largest(relieved_bytes() + excused);
        review();
    }
    const std::size_t margin = limits_.queued_bytes_max - relieved_bytes();
    relieve_above_ = std::max(limits_.queued_bytes_max, queued.value() - owed_bytes_ + margin);
}

std::size_t StreamHub::relieved_bytes() const {
    return limits_.queued_bytes_max - std::min(limits_.queued_bytes_max / 8, relieved_bytes_max);
}

bool StreamHub::is_stalled(const Subscription& subscription) const {
    return subscription.owed_bytes_ > 0 && subscription.owed_tick_ + stalled_ticks <= ticks_;
}

// One message can be larger than the limit, and has to get through.
std::size_t StreamHub::excused_bytes() const {
    std::size_t bytes = 0;
    for (const BlockedReader& reader : blocked_) {
        bytes = std::max(bytes, reader.message_bytes());
    }
    for (const Subscription* subscription : subscriptions_) {
        bytes += is_stalled(*subscription) ? 0 : subscription->owed_bytes_;
    }
    return bytes;
}

std::vector<StreamHub::Backlog> StreamHub::backlogs() {
    std::vector<Backlog> all;
    std::map<std::pair<User, Topic*>, std::size_t> unread;  // by the user's slowest reader
    for (Subscription* subscription : subscriptions_) {
        if (is_stalled(*subscription)) {
            all.push_back({subscription->user_, subscription->owed_bytes_, nullptr, subscription});
        }
        Topic* const topic = subscription->topic_.get();
        if (topic != nullptr && subscription->state() == Subscription::State::open) {
            if (const std::size_t bytes = topic->bytes_after(*subscription->seen_); bytes > 0) {
                std::size_t& most = unread[{subscription->user_, topic}];
                most = std::max(most, bytes);
            }
        }
    }
    for (const auto& [key, bytes] : unread) {
        all.push_back({key.first, bytes, key.second});
    }
    for (BlockedReader& reader : blocked_) {
        if (const std::size_t bytes = reader.own_message_bytes(); bytes > 0) {
            all.push_back({.user = reader.user(), .bytes = bytes, .blocked = &reader});
        }
    }
    // Each ranks by what its user still keeps when the larger ones are gone.
    std::ranges::sort(all, {}, &Backlog::bytes);
    FairCount kept;
    for (Backlog& backlog : all) {
        kept.add(backlog.user, backlog.bytes);
        backlog.bytes = kept.of(backlog.user);
    }
    std::ranges::sort(all, std::greater<>(), &Backlog::bytes);
    return all;
}

// Nobody has had a chance to take the newest messages, so they stay.
void StreamHub::drop_largest(std::size_t target) {
    const raft::Counter& queued = statistics_.queued_bytes;
    for (const Backlog& backlog : backlogs()) {
        if (queued.value() <= target) {
            break;
        }
        if (backlog.owing != nullptr) {
            backlog.owing->give_up();
        } else if (backlog.blocked != nullptr) {
            backlog.blocked->give_up();
        } else {
            while (queued.value() > target && backlog.topic->drop_before(newest_)) {
            }
        }
    }
}

void StreamHub::count_open(const Subscription& subscription, int change) {
    const StreamRequest& request = subscription.request();
    raft::Counter& open = statistics_.open[static_cast<std::size_t>(request.kind)]
                                          [static_cast<std::size_t>(request.transport)];
    open.set(open.value() + static_cast<std::uint64_t>(change));
}

}  // namespace cairn::server
