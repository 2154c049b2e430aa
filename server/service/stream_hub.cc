#include "server/service/stream_hub.h"

#include <algorithm>
#include <string_view>
#include <utility>

namespace cairn::server {
namespace {

constexpr std::size_t whole_name = SIZE_MAX;

std::size_t topic_length_of(const StreamRequest& request) {
    return request.prefix ? request.name.size() : whole_name;
}

}  // namespace

StreamHub::StreamHub(Backend& backend, const StreamLimits& limits, Pool& pool, ChargeQueue& charges,
                     StreamStatistics& statistics, Clock& node_clock,
                     std::shared_ptr<const StoreView> store)
    : backend_(&backend),
      view_(backend.view()),
      store_(std::move(store)),
      node_clock_(node_clock),
      limits_(limits),
      pool_(pool),
      charges_(charges),
      statistics_(statistics) {
    backend.set_listener(store_->id, this);
}

template <class Visit>
void StreamHub::for_each_subscription(Visit visit) {
    for (auto& [at, subscriptions] : formatted_) {
        std::ranges::for_each(subscriptions, visit);
    }
    std::ranges::for_each(unformatted_, visit);
}

StreamHub::~StreamHub() {
    for_each_subscription([](Subscription& subscription) { subscription.on_ready = nullptr; });
    stop();
    for_each_subscription([](Subscription& subscription) { subscription.hub_ = nullptr; });
}

void StreamHub::stop() {
    if (backend_ != nullptr) {
        std::exchange(backend_, nullptr)->set_listener(store_->id, nullptr);
        for_each_subscription([](Subscription& subscription) {
            subscription.end(Subscription::State::failed, Failure::draining);
        });
    }
}

std::unique_ptr<Subscription> StreamHub::subscribe(StreamRequest request,
                                                   std::shared_ptr<Caller> caller,
                                                   const SharedAccount& account) {
    // With its topic, and what a front end keeps beside it. Each of the three has the name.
    constexpr std::size_t subscription_bytes = 800;
    Charge charge(Use::watch, account);
    if (!charge.try_set(subscription_bytes + 3 * request.name.size())) {
        return nullptr;
    }
    std::unique_ptr<Subscription> subscription(
        new Subscription(*this, std::move(request), std::move(caller), std::move(charge)));
    if (subscription->request().format != nullptr) {
        ++beat_intervals_[subscription->beat_interval()];
        schedule_beat(*subscription, now());
    } else {
        unformatted_.push_back(*subscription);
    }
    ++size_;
    subscription->catch_up_->ask();
    return subscription;
}

Topic& StreamHub::topic_of(const StreamRequest& request) {
    TopicsByName& topics =
        topics_[static_cast<std::size_t>(request.kind)][topic_length_of(request)];
    return topics.try_emplace(request.name, *this, request.kind == StreamKind::watch).first->second;
}

void StreamHub::erase_topic(const StreamRequest& request) {
    Topics& topics = topics_[static_cast<std::size_t>(request.kind)];
    const auto of_length = topics.find(topic_length_of(request));
    of_length->second.erase(request.name);
    if (of_length->second.empty()) {
        topics.erase(of_length);
    }
}

void StreamHub::forget(Subscription& subscription) {
    if (subscription.was_opened_) {
        count_open(subscription, -1);
    }
    if (subscription.request().format != nullptr &&
        --beat_intervals_.at(subscription.beat_interval()) == 0) {
        beat_intervals_.erase(subscription.beat_interval());
    }
    --size_;
    awaiting_progress_.erase(&subscription);
}

void StreamHub::count_open(const Subscription& subscription, int change) {
    const StreamRequest& request = subscription.request();
    raft::Counter& open = statistics_.open[static_cast<std::size_t>(request.kind)]
                                          [static_cast<std::size_t>(request.transport)];
    open.set(open.value() + static_cast<std::uint64_t>(change));
}

void StreamHub::on_events(const std::shared_ptr<const EventBatch>& batch) {
    if (batch->history_lost) {
        for_each_subscription([this](Subscription& subscription) {
            statistics_.overflowed.add(subscription.topic_ != nullptr ? 1 : 0);
            subscription.catch_up_again();
        });
    }
    applied_index_ = std::max(applied_index_, batch->applied_index);
    if (size_ == 0) {
        return;
    }
    statistics_.late_events.add(batch->is_late ? batch->events.size() : 0);
    for (const fsm::Event& event : batch->events) {
        if (!event.only_adds_ttl()) {
            put(*batch, event);
        }
    }
    if (!awaiting_progress_.empty()) {
        std::ranges::for_each(std::exchange(awaiting_progress_, {}), &Subscription::signal);
    }
    review_unread_events();
}

// Looking at all unread events is too slow for every batch.
void StreamHub::review_unread_events() {
    const std::size_t queued_bytes = pool_.balance().of(Use::events);
    reviewed_bytes_ = std::min(reviewed_bytes_, queued_bytes);
    if (queued_bytes > reviewed_bytes_ + pool_.limits().events_bytes_max / 32) {
        drop_unread_events(std::nullopt);
    }
}

void StreamHub::put(const EventBatch& batch, const fsm::Event& event) {
    const std::string_view name = event.name;
    std::shared_ptr<QueuedEvent> queued;
    for (Topics& of_kind : topics_) {
        for (auto& [length, by_name] : of_kind) {
            if (length > name.size() && length != whole_name) {
                continue;
            }
            const auto topic = by_name.find(name.substr(0, length));
            if (topic == by_name.end()) {
                continue;
            }
            if (!queued) {
                queued =
                    std::make_shared<QueuedEvent>(event, batch.utc_offset_ns, batch.applied_ns);
            }
            topic->second.put(queued);
        }
    }
}

void StreamHub::note_active(UnreadEvents& unread) {
    unread.active_at = now();
    unread.unlink();
    unread_events_.push_back(unread);
}

void StreamHub::discard(std::unique_ptr<UnreadEvents> unread, std::size_t event_count) {
    constexpr std::size_t events_per_tick = 30'000;
    unread->unlink();
    if (destroyed_events_ < events_per_tick) {
        destroyed_events_ += event_count;
    } else {
        discarded_.emplace_back(std::move(unread), event_count);
    }
}

void StreamHub::drop_unread_events(const std::optional<Pressure>& pressure) {
    pool_.set_freed_bytes(view_.freed_bytes);
    // A reader that keeps up has this much now and then.
    const std::size_t usual_bytes_max = pool_.limits().events_bytes_max / 256;
    // When the pool is overdrawn, all accounts are over their share, but not all have caused it.
    const Ranking ranking(pool_.accounts(), [](const PoolState& /*pool*/, const Balance& of) {
        return of.transient();
    });
    AutoUnlinkList<UnreadEvents> kept;
    while (!unread_events_.empty()) {
        UnreadEvents& unread = unread_events_.front();
        const Account& account = *unread.charge().account();
        const bool is_excess =
            (unread.charge().bytes() > usual_bytes_max || pool_.is_overdrawn()) &&
            account.is_over(Use::events) &&
            (!account.is_light() || ranking.is_of_large_tenant(account)) &&
            (!account.pool->is_light(account.balance) || ranking.is_large_in_tenant(account));
        const bool is_cut = pressure && pressure->cuts(account, unread.active_at);
        if (is_excess || is_cut) {
            unread.drop();
        } else {
            unread_events_.pop_front();
            kept.push_back(unread);
        }
    }
    unread_events_.swap(kept);
    reviewed_bytes_ = pool_.balance().of(Use::events);
}

void StreamHub::tick(std::chrono::steady_clock::time_point now) {
    destroyed_events_ = 0;
    for (auto& [unread, event_count] : std::exchange(discarded_, {})) {
        discard(std::move(unread), event_count);
    }
    beat(now);
    if (unread_events_.empty()) {  // so that hundreds of idle stores don't each rank all accounts
        seen_denials_ = pool_.denials();
        pool_.set_freed_bytes(view_.freed_bytes);
    } else if (const std::optional<Pressure> pressure = pool_.pressure(seen_denials_, now)) {
        drop_unread_events(pressure);
    }
}

void StreamHub::schedule_beat(Subscription& subscription,
                              std::chrono::steady_clock::time_point at) {
    constexpr std::chrono::milliseconds granularity(50);
    formatted_[at - at.time_since_epoch() % granularity].push_back(subscription);
}

void StreamHub::beat(std::chrono::steady_clock::time_point now) {
    const Subscription::Beat beat{
        .now = now,
        .is_first = !std::exchange(beaten_at_, now),
        .founding_id = store_->founding_id,
        .is_current = node_clock_.steady_ns() < view_.current_until_ns_of(*store_),
        .is_cut_off = store_->is_cut_off,
        .is_stuck = store_->is_stuck};
    const std::uint64_t tokens = view_.tokens.version();
    const bool concerns_all = std::exchange(reviewed_tokens_, tokens) != tokens ||
                              beat.is_cut_off || beat.is_stuck || view_.is_cut_off;
    Subscriptions due;
    while (!formatted_.empty() && (concerns_all || formatted_.begin()->first <= now)) {
        due.splice(due.end(), formatted_.begin()->second);
        formatted_.erase(formatted_.begin());
    }
    while (!due.empty()) {
        Subscription& subscription = due.front();
        subscription.beat(beat);
        due.pop_front();
        schedule_beat(subscription, std::max(now, subscription.next_beat_at()));
    }
    if (concerns_all) {
        for (Subscription& subscription : unformatted_) {
            subscription.beat(beat);
        }
    }
    // A stuck node has a leader, and etcd's clients give up a stream that reports none.
    while (beat.is_cut_off && !beat.is_stuck && !needing_leader_.empty()) {
        NeedsLeader& stream = needing_leader_.front();
        needing_leader_.pop_front();
        stream.end_without_leader(problem_of(Failure::no_leader, {}, store_->leader.load(), false));
    }
}

}  // namespace cairn::server
