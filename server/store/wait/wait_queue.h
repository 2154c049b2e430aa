// The order in which waiting writes may try to create their names. It only decides who tries next;
// the write's condition keeps a lock safe. So it isn't replicated, and may be lost at any time.
//
// Owned by the wait service, on the Raft thread. All times are steady. Notes of other nodes are
// unchecked input. No step depends on the length of a queue, except those that drop many waiters.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include <boost/multi_index/key.hpp>
#include <boost/multi_index/ordered_index.hpp>
#include <boost/multi_index_container.hpp>

#include "cairn/server/v1/peer.pb.h"
#include "fsm/create_command.h"
#include "raft/core/types.h"
#include "server/base/duration.h"
#include "server/store/wait/saved_positions.h"

namespace cairn::server {

class WaitQueue {
 public:
    // One token can have this many waiters. All tokens together can have nearly twice as many, so
    // that one can't lock the others out.
    static constexpr std::size_t waiters_max = 65'536;
    // The next waiter tries if the write of a granted one hasn't been applied after this time.
    static constexpr std::int64_t grant_ns = 1000 * ns_per_ms;
    // A client needs a few seconds to notice that its node has failed.
    static constexpr std::int64_t position_retention_ns = 10 * ns_per_s;
    static constexpr int counts_max = 1000;  // in one CountReply

    // What a node has yet to be sent.
    struct Outbox {
        bool empty() const { return !has_dropped_all && replies.empty() && count_replies.empty(); }

        bool has_dropped_all = false;
        std::deque<v1::WaitNote::Reply> replies;
        std::deque<v1::WaitNote::CountReply> count_replies;
    };

    explicit WaitQueue(raft::NodeId self) : self_(self) {}

    // Handles the fields that are for the leader.
    void on_note(raft::NodeId from, const v1::WaitNote& note, std::int64_t now_ns);
    // Any note shows that the node runs.
    void on_heard(raft::NodeId from, std::int64_t now_ns);
    // Removes the node's waiters, and asks it to enqueue them again.
    void drop(raft::NodeId node, std::int64_t now_ns);
    // Removes all waiters without a message. Their keys keep their positions.
    void clear(std::int64_t now_ns);

    // An entry with this command has succeeded, and was not a replay.
    void on_succeeded(std::string_view command);
    void on_events(std::span<const fsm::Event> events);
    // Any name may have changed without an event.
    void on_state_replaced();
    // Grants free names and ends waits. `data` must have every result that a client can have got.
    void serve(const fsm::StateMachine& data, std::int64_t now_ns);

    // It applies only while serve() can be called.
    std::int64_t next_turn_ns() const;
    // The caller removes what it has sent, and the outboxes that become empty.
    std::map<raft::NodeId, Outbox>& outboxes() { return outboxes_; }
    // `has_dropped_all` doesn't count, because its node may be away for long.
    bool has_replies() const {
        return std::ranges::any_of(outboxes_, [](const auto& each) {
            return !each.second.replies.empty() || !each.second.count_replies.empty();
        });
    }
    std::size_t size() const { return waiters_.size(); }
    // For tests: both are 0 without waiters, the second only after serve().
    std::size_t sender_count() const { return counts_by_sender_.size(); }
    std::size_t name_count() const { return queues_.size(); }

 private:
    // The queue of one name.
    struct Queue {
        std::size_t waiter_count = 0;
        std::size_t granted_count = 0;  // several only if they have the same key
        std::uint64_t key_number = 0;   // of that grant
        fsm::Index holder_index = 0;    // the last value that it has seen; 0: none
        bool was_created = false;       // since that grant
    };
    using Queues = std::map<std::string, Queue, std::less<>>;
    using Id = std::pair<raft::NodeId, std::uint64_t>;

    struct Waiter {
        using Order = std::tuple<std::string_view, bool, std::int64_t, std::uint64_t>;
        using Key = std::tuple<std::string_view, std::uint64_t, std::uint64_t, std::string_view>;
        // Granted waiters come first.
        Order order() const { return {queue->first, !is_granted, arrived_ns, sequence}; }
        Key key() const { return {queue->first, key_hash, fingerprint, idempotency_key}; }
        fsm::Idempotency idempotency() const { return {idempotency_key, fingerprint}; }

        Id id;
        Queues::iterator queue;
        std::string idempotency_key;
        std::uint64_t fingerprint = 0;
        std::uint64_t key_hash = 0;  // fsm::client_key_hash()
        fsm::TokenId sender = 0;
        std::int64_t arrived_ns = 0;
        std::uint64_t sequence = 0;
        std::int64_t deadline_ns = 0;  // of its wait, or of its grant
        bool is_granted = false;
        bool gives_up = false;
    };
    using Waiters = boost::multi_index_container<
        Waiter,
        boost::multi_index::indexed_by<
            boost::multi_index::ordered_unique<boost::multi_index::key<&Waiter::id>>,
            boost::multi_index::ordered_unique<boost::multi_index::key<&Waiter::order>>,
            boost::multi_index::ordered_non_unique<boost::multi_index::key<&Waiter::key>>,
            boost::multi_index::ordered_non_unique<boost::multi_index::key<&Waiter::deadline_ns>>>>;
    enum Index : std::uint8_t { by_id, by_order, by_key, by_deadline };

    void enqueue(raft::NodeId from, const v1::WaitNote::Enqueue& request, std::int64_t now_ns);
    bool has_capacity(fsm::TokenId sender) const;
    void count(raft::NodeId from, const v1::WaitNote::CountRequest& request);
    void cancel_all(raft::NodeId node, std::int64_t now_ns);
    // Removes the waiter, and saves its position for its key.
    void cancel(const Waiter& waiter, std::int64_t now_ns);
    void remove(const Waiter& waiter);
    // Returns whether it has removed the waiter, because its key has a final outcome or is given
    // up. It can also remove others with that key.
    bool settle(const Waiter& waiter, const fsm::StateMachine& data);
    // Ends the waits with this waiter's key, which the log records as given up.
    void dismiss_all(const Waiter& waiter, const fsm::StateMachine& data);
    void advance_changed(const fsm::StateMachine& data, std::int64_t now_ns);
    void advance(Queues::iterator named, const fsm::StateMachine& data, std::int64_t now_ns);
    const Waiter* first_of(std::string_view name) const;
    void grant_first(const Waiter& first, const fsm::StateMachine& data, std::int64_t now_ns);
    void grant(const Waiter& waiter, std::int64_t now_ns);
    void expire(const Waiter& waiter, const fsm::StateMachine& data, std::int64_t now_ns);
    v1::WaitNote::Reply& add_reply(const Id& id, v1::WaitNote::Reply::Kind kind);

    const raft::NodeId self_;
    Queues queues_;
    Waiters waiters_;
    std::set<std::string, std::less<>> changed_;            // the names to advance
    std::vector<Id> new_waiters_;                           // their keys have to be looked up
    std::map<fsm::TokenId, std::size_t> counts_by_sender_;  // none is 0
    SavedPositions saved_positions_{position_retention_ns};
    std::map<raft::NodeId, std::int64_t> heard_ns_;
    std::map<raft::NodeId, Outbox> outboxes_;
    std::uint64_t last_sequence_ = 0;
};

}  // namespace cairn::server
