// All watches and event streams of one store on one gateway thread. It puts each event into the
// topics that it concerns.
//
// Used on the gateway thread. A topic (topic.h) exists for each name or prefix that somebody
// follows. Finding the topics of an event takes the same time however many there are. The answers
// that subscriptions catch up with are in order with the batches of events, so nothing is missed or
// repeated. If an account has too many unread events, its slowest readers keep only their cursors.
// The hub has no sockets and no timer.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "fsm/values/name_hash.h"
#include "server/base/clock.h"
#include "server/budget/pool.h"
#include "server/service/subscription.h"
#include "server/service/topic.h"
#include "server/store/backend.h"

namespace cairn::server {

// A stream that ends when the node is cut off from its cluster, with or without subscriptions.
class NeedsLeader : public AutoUnlinkHook {
 public:
    virtual ~NeedsLeader() = default;
    // Called once, from a beat. May destroy subscriptions.
    virtual void end_without_leader(const Problem& problem) = 0;
};

class StreamHub : public EventListener {
 public:
    // Registers itself as the backend's listener until it is stopped or destroyed. The pool and the
    // queue outlive it.
    StreamHub(Backend& backend, const StreamLimits& limits, Pool& pool, ChargeQueue& charges,
              StreamStatistics& statistics, Clock& node_clock,
              std::shared_ptr<const StoreView> store);
    // Subscriptions may outlive the hub, but not be used any more.
    ~StreamHub() override;
    StreamHub(const StreamHub&) = delete;
    StreamHub& operator=(const StreamHub&) = delete;

    // Null if the account has no room for it. If the backend answers at once, the subscription is
    // already open or failed. Subscriptions can share their caller.
    std::unique_ptr<Subscription> subscribe(StreamRequest request, std::shared_ptr<Caller> caller,
                                            const SharedAccount& account);
    // Makes all subscriptions fail. There must be no new ones.
    void stop();

    std::size_t size() const { return size_; }
    bool is_unused() const { return size_ == 0 && needing_leader_.empty() && discarded_.empty(); }

    void on_events(const std::shared_ptr<const EventBatch>& batch) override;

    // Until it unlinks itself or is ended.
    void require_leader(NeedsLeader& stream) { needing_leader_.push_back(stream); }

    // Beats, and frees memory if it is short. To be called a few times per second.
    void tick(std::chrono::steady_clock::time_point now);
    // Sends progress messages, and ends streams if the node is cut off.
    void beat(std::chrono::steady_clock::time_point now);
    // When the streams need the next beat, counted from the last.
    std::chrono::milliseconds beat_interval() const {
        return beat_intervals_.empty() ? Subscription::beat_interval_max
                                       : beat_intervals_.begin()->first;
    }

 private:
    friend class CatchUp;
    friend class Subscription;
    friend class Topic;

    using Subscriptions = boost::intrusive::list<
        Subscription,
        boost::intrusive::member_hook<Subscription, Subscription::Hook, &Subscription::in_hub_>,
        boost::intrusive::constant_time_size<false>>;
    using TopicsByName = std::unordered_map<std::string, Topic, fsm::NameHash, std::equal_to<>>;
    // By the length of the prefix; SIZE_MAX: whole names.
    using Topics = std::map<std::size_t, TopicsByName>;

    template <class Visit>
    void for_each_subscription(Visit visit);
    Topic& topic_of(const StreamRequest& request);
    void erase_topic(const StreamRequest& request);
    void forget(Subscription& subscription);
    void count_open(const Subscription& subscription, int change);
    void schedule_beat(Subscription& subscription, std::chrono::steady_clock::time_point at);
    void put(const EventBatch& batch, const fsm::Event& event);

    std::chrono::steady_clock::time_point now() const {
        return beaten_at_.value_or(UnreadEvents::Time());
    }
    // Its slowest reader has taken something, or it is new.
    void note_active(UnreadEvents& unread);
    // Destroys it now, or in a later tick if this one has destroyed many events.
    void discard(std::unique_ptr<UnreadEvents> unread, std::size_t event_count);
    // After events were added to one. It may drop any of them.
    void review_unread_events();
    void drop_unread_events(const std::optional<Pressure>& pressure);

    Backend* backend_;  // null after stop()
    const NodeView& view_;
    const std::shared_ptr<const StoreView> store_;
    Clock& node_clock_;
    const StreamLimits limits_;
    Pool& pool_;
    ChargeQueue& charges_;
    StreamStatistics& statistics_;
    // By the time of the next beat that they need, rounded down. A subscription that was active
    // meanwhile only moves to a later list then, so a delivery doesn't touch these.
    std::map<std::chrono::steady_clock::time_point, Subscriptions> formatted_;
    // The number of formatted subscriptions for each beat interval.
    std::map<std::chrono::milliseconds, std::size_t> beat_intervals_;
    Subscriptions unformatted_;  // these need no progress messages, so most beats leave them out
    std::size_t size_ = 0;
    std::unordered_set<Subscription*> awaiting_progress_;  // order-free: each is treated alike
    std::array<Topics, 2> topics_;                         // by StreamKind
    fsm::Index applied_index_ = 0;                         // of the newest batch
    MessageCache messages_;
    AutoUnlinkList<NeedsLeader> needing_leader_;
    AutoUnlinkList<UnreadEvents> unread_events_;  // the longest inactive first
    std::size_t reviewed_bytes_ = 0;              // of events, the least since drop_unread_events()
    std::vector<std::pair<std::unique_ptr<UnreadEvents>, std::size_t>> discarded_;
    std::size_t destroyed_events_ = 0;  // since the last tick
    std::uint64_t seen_denials_ = 0;
    std::uint64_t reviewed_tokens_ = 0;  // TokenView::version()
    std::optional<std::chrono::steady_clock::time_point> beaten_at_;
};

}  // namespace cairn::server
