// Readers of streams. Each follows a name or a prefix through the real hub of streams at some node,
// now quickly, now slowly. It moves on to another node with its cursor when that goes down, or for
// no reason. Readers of events sometimes take them without a format, as the etcd API does. What all
// were told is judged at the end.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "fsm/history/history.h"
#include "server/budget/charge_queue.h"
#include "server/budget/pool.h"
#include "server/service/stream_hub.h"
#include "server/store/backend.h"
#include "tests/sim/clients.h"
#include "tests/sim/judge.h"

namespace cairn::sim {

class Watchers {
 public:
    Watchers(Surroundings surroundings, Nodes& nodes);

    void start();
    void on_batch(raft::NodeId node, const std::shared_ptr<const server::EventBatch>& batch);
    void on_down(raft::NodeId node);
    // Until finish(), they keep their streams as long as they can.
    void rest() { is_resting_ = !finishing_; }
    // From now on they look for nodes that are ready.
    void finish();
    // They disconnect for good: the store is deleted.
    void stop();
    // Everybody has come up to here.
    bool have_seen(raft::Index index) const;
    // What each was told, as it came.
    const std::vector<StreamRecord>& records() const { return records_; }

 private:
    // The streams of one process.
    class Gateway final : public server::Backend {
     public:
        Gateway(SimNode& node, fsm::StoreId store, Trace& trace, Random random);

        void submit(server::AnyRequest request) override { node_.submit(std::move(request)); }
        void set_listener(fsm::StoreId /*store*/, server::EventListener* /*hub*/) override {}
        const server::NodeView& view() const override { return view_; }
        void tick(std::chrono::steady_clock::time_point now);
        void on_events(const std::shared_ptr<const server::EventBatch>& batch);
        std::unique_ptr<server::Subscription> subscribe(server::StreamRequest request,
                                                        server::UserId user);

     private:
        // Notes the readers that have had to go back to the history since the last call.
        void note_overflows(const char* reason);

        SimNode& node_;
        Trace& trace_;
        server::NodeView
            view_;  // the node's as of the last tick, but open to readers without tokens
        server::StreamStatistics statistics_;
        std::uint64_t noted_overflows_ = 0;
        server::Pool pool_;
        server::ChargeQueue charges_;
        server::StreamHub hub_;
    };
    struct Watcher {
        Random random{0};
        std::size_t number = 0;
        raft::NodeId at = 0;  // 0: nowhere
        std::unique_ptr<server::Subscription> stream;
        bool is_open = false;  // something has come
        bool will_read = false;
        std::uint64_t attempt = 0;
        std::optional<fsm::Cursor> cursor;
        bool expects_more = false;  // the last change on this stream had `more`
    };

    bool is_worth_a_try(const SimNode& node) const;
    void connect(Watcher& watcher);
    void connect_later(Watcher& watcher);
    void read_later(Watcher& watcher);
    void read(Watcher& watcher);
    // These return whether there was something to take.
    bool take_message(Watcher& watcher);
    bool take_event(Watcher& watcher);
    void take(Watcher& watcher, const std::string& message);
    void check_more(Watcher& watcher, const checker::Received& told, bool more) const;
    void check_unread_events(const Watcher& watcher) const;
    void check_complete_index(const Watcher& watcher) const;
    Gateway& gateway_of(raft::NodeId node);
    void tick();

    Surroundings world_;
    Nodes& nodes_;
    std::map<raft::NodeId, std::unique_ptr<Gateway>> gateways_;
    std::vector<Watcher> watchers_;
    std::vector<StreamRecord> records_;  // of watchers_
    bool is_resting_ = false;
    bool finishing_ = false;
    bool stopped_ = false;
};

}  // namespace cairn::sim
