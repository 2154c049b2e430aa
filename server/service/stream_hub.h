// All watches and event streams of one gateway thread. It renders each event once for all clients
// and puts it into the topics that it concerns.
//
// Used on the gateway thread. A topic (topic.h) exists for each name or prefix that somebody
// follows. Finding the topics of an event takes the same time however many there are. The answers
// that subscriptions catch up with are in order with the batches of events, so nothing is missed or
// repeated. If slow clients keep too much memory, the user who keeps most gives it up first. The
// hub has no sockets and no timer.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "fsm/name_hash.h"
#include "server/base/clock.h"
#include "server/node/backend.h"
#include "server/service/subscription.h"
#include "server/service/topic.h"

namespace cairn::server {

// A connection whose socket takes no more, with the messages that it has begun to send.
class BlockedReader : public AutoUnlinkHook {
 public:
    virtual ~BlockedReader() = default;
    virtual User user() const = 0;
    // Their size, and its part of that if others have the same messages.
    virtual std::size_t message_bytes() const = 0;
    virtual std::size_t own_message_bytes() const = 0;
    // Lets go of them, and disconnects. Destroys no subscription.
    virtual void give_up() = 0;
};

// A stream that ends when the node is cut off from its cluster, with or without subscriptions.
class NeedsLeader : public AutoUnlinkHook {
 public:
    virtual ~NeedsLeader() = default;
    // Called once, from a beat. May destroy subscriptions.
    virtual void end_without_leader(const Problem& problem) = 0;
};

class StreamHub : public EventListener {
 public:
    // Registers itself as the backend's listener until it is stopped or destroyed.
    StreamHub(Backend& backend, const StreamLimits& limits, StreamStatistics& statistics,
              Clock& node_clock = system_clock());
    // Subscriptions may outlive the hub, but not be used any more.
    ~StreamHub() override;
    StreamHub(const StreamHub&) = delete;
    StreamHub& operator=(const StreamHub&) = delete;

    // Null if the user has too many streams. If the backend answers at once, the subscription is
    // already open or failed.
    std::unique_ptr<Subscription> subscribe(StreamRequest request, Caller caller, User user = 0);
    // Makes all subscriptions fail. There must be no new ones.
    void stop();

    std::size_t size() const { return subscriptions_.size(); }

    void on_events(const std::shared_ptr<const EventBatch>& batch) override;

    // Until it unlinks itself. It may have to give up, also at once.
    void note_blocked(BlockedReader& reader);
    // Until it unlinks itself or is ended.
    void require_leader(NeedsLeader& stream) { needing_leader_.push_back(stream); }

    // Frees memory, then beats. To be called a few times per second.
    void tick(std::chrono::steady_clock::time_point now);
    // Sends progress messages, and ends streams if the node is cut off.
    void beat(std::chrono::steady_clock::time_point now);
    // When the streams need the next beat, counted from the last.
    std::chrono::milliseconds beat_interval() const { return beat_interval_; }

 private:
    static constexpr std::size_t message_overhead_bytes = Topic::message_overhead_bytes;

    // Memory that a user keeps in one of three places.
    struct Backlog {
        User user = 0;
        std::size_t bytes = 0;
        Topic* topic = nullptr;
        Subscription* owing = nullptr;
        BlockedReader* blocked = nullptr;
    };

    friend class Subscription;

    using TopicsByName =
        std::unordered_map<std::string, std::shared_ptr<Topic>, fsm::NameHash, std::equal_to<>>;
    // By the length of the prefix; SIZE_MAX: whole names.
    using Topics = std::map<std::size_t, TopicsByName>;

    // Subscriptions with the same one share their messages.
    using Style = std::pair<StreamKind, const StreamFormat*>;

    std::shared_ptr<Topic> topic_of(const StreamRequest& request);
    void forget(Subscription& subscription);
    void count_open(const Subscription& subscription, int change);
    // The same message. It counts as queued until the last client has it.
    SharedMessage counted(SharedMessage message);
    // Subscriptions that catch up leave half of the memory to the topics, then get one message a
    // time.
    std::size_t part_bytes_max() const;
    void put(const EventBatch& batch, const fsm::Event& event, const Style& style, Topics& topics);
    void review();
    // If all clients together leave too much unread, frees more than necessary, so that this is
    // rare.
    void relieve();
    void relieve_if_grown();
    std::size_t relieved_bytes() const;  // the queued bytes that relieve() aims for
    // A client that reads takes what is owed to it soon. Until then it is part of the state.
    bool is_stalled(const Subscription& subscription) const;
    // The queued bytes that aren't held against anybody.
    std::size_t excused_bytes() const;
    // In the order in which they are given up.
    std::vector<Backlog> backlogs();
    void drop_largest(std::size_t target);

    Backend* backend_;  // null after stop()
    const NodeView& view_;
    Clock& node_clock_;
    const StreamLimits limits_;
    StreamStatistics& statistics_;
    std::unordered_set<Subscription*> subscriptions_;      // order-free: each is treated alike
    std::unordered_set<Subscription*> awaiting_progress_;  // order-free, too
    std::map<Style, Topics> topics_;
    fsm::Index applied_index_ = 0;  // of the newest batch
    fsm::Cursor newest_{0, 0};      // of the first event in the newest batch that had any
    AutoUnlinkList<BlockedReader> blocked_;
    AutoUnlinkList<NeedsLeader> needing_leader_;
    std::size_t owed_bytes_ = 0;  // of all subscriptions
    std::size_t relieve_above_;   // queued bytes, without those
    std::uint64_t ticks_ = 0;
    std::optional<std::chrono::steady_clock::time_point> beaten_at_;
    std::chrono::milliseconds beat_interval_ = Subscription::beat_interval_max;
};

}  // namespace cairn::server
