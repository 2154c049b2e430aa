// Connects one gateway thread with the replica: requests in one direction, answers and events in
// the other.
//
// If the gateway runs on the Raft thread, questions are plain calls, and the answers come at the
// end of a turn. Otherwise a mailbox in each direction keeps the order and needs one wake-up per
// burst. A gateway thread that falls behind doesn't collect events in its mailbox: it gets them
// from the node's history once it has taken the others, like a slow client. Its streams only get
// them later. Small answers overtake large results and events that take more than one turn to
// deliver. Within both kinds, the stores take turns. Large answers are dropped while their user has
// too many that aren't formatted yet.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <variant>
#include <vector>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include "server/base/mailbox.h"
#include "server/base/round_robin.h"
#include "server/budget/pool.h"
#include "server/node/node_host.h"
#include "server/service/store_windows.h"
#include "server/store/backend.h"

namespace cairn::server {

class GatewayPort final : public Backend, public ReplyChannel {
 public:
    // Of events that the gateway thread hasn't taken yet. The last batch may exceed it.
    static constexpr std::size_t untaken_bytes_max = std::size_t{8} << 20;

    // Request::copied_bytes() counts in the pool until the answer is destroyed.
    GatewayPort(boost::asio::io_context& gateway_context, boost::asio::io_context& raft_context,
                NodeHost& node, const NodeView& view,
                std::shared_ptr<Pool> pool = std::make_shared<Pool>());

    // Backend, on the gateway's thread.
    void submit(AnyRequest request) override;
    void set_listener(fsm::StoreId store, EventListener* listener) override;
    const NodeView& view() const override { return view_; }

    // ReplyChannel, on the Raft thread.
    void finished(std::shared_ptr<Request> request) override;
    void published(const std::shared_ptr<const EventBatch>& batch) override;
    void installed(fsm::StoreId store, fsm::Index last) override;
    void flush() override;

 private:
    using Answer = std::variant<std::shared_ptr<Request>, std::shared_ptr<const EventBatch>>;

    // The next events of a store are in its history.
    struct Behind {
        fsm::Cursor sent;                           // all events up to here
        std::int64_t since_ns = 0;                  // EventBatch::applied_ns
        std::weak_ptr<const void> huge_batch = {};  // expires when the gateway has delivered it
    };

    // A store's events and large results, in order.
    struct Bulk {
        bool empty() const { return answers.empty(); }

        std::deque<Answer> answers;
        std::size_t delivered_events = 0;  // of the first
    };

    void start(AnyRequest request);
    void schedule_tick();
    void take_questions();
    // Serves the next store that is behind. Returns false if that store has to wait.
    bool send_from_history();
    void send_huge(const std::shared_ptr<const EventBatch>& batch);
    void send(std::shared_ptr<const EventBatch> batch);
    void take_answers();
    bool is_delivering() { return !ready_.empty() || !bulk_.empty(); }
    void deliver_some();
    // Delivers an answer or a part of a batch, so that the gateway can do other work between the
    // parts. Returns its size.
    std::size_t deliver_from_bulk();

    boost::asio::io_context& gateway_context_;
    boost::asio::io_context& raft_context_;
    NodeHost& node_;
    const NodeView& view_;
    const bool same_thread_;
    const std::shared_ptr<Pool> pool_;
    std::map<fsm::StoreId, EventListener*> listeners_;  // gateway thread
    StoreWindows windows_;                              // gateway thread
    boost::asio::steady_timer tick_timer_;              // gateway thread: for windows_
    bool is_tick_scheduled_ = false;
    Mailbox<AnyRequest> questions_;
    std::vector<Answer> outgoing_;           // raft thread: this turn's answers
    std::map<fsm::StoreId, Behind> behind_;  // raft thread
    fsm::StoreId last_resent_ = 0;           // raft thread: the stores take turns
    std::atomic<std::size_t> untaken_bytes_{0};
    Mailbox<Answer> answers_;
    RoundRobin<fsm::StoreId, std::deque<Answer>> ready_;  // gateway thread
    RoundRobin<fsm::StoreId, Bulk> bulk_;                 // gateway thread
};

}  // namespace cairn::server
