// The line of connections that have something to send on streams. A broadcast to ten thousand
// sockets takes many turns, and the event loop does its other work between them. The stores take
// turns, so that a response doesn't wait behind the broadcast of another store.
//
// A turn first prepares the output of many sockets, and then writes to them all. If the two
// alternated, the kernel would displace the code and data of each preparation from the CPU's cache.
//
// Owned by the gateway, on its thread.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

#include "fsm/stores/catalog.h"
#include "server/base/auto_unlink_hook.h"
#include "server/base/round_robin.h"
#include "server/connections/streams/send_ring.h"

namespace cairn::server {

// Leaves the line when it is destroyed.
class Sender : public AutoUnlinkHook {
 public:
    virtual ~Sender() = default;
    // Sends a bounded amount, or passes it to SendTurns::add(). It may line up again, or end.
    virtual void take_turn() = 0;
    // Whether it uses SendTurns::add(). Prepared writes don't wait for the work of other senders.
    virtual bool prepares_writes() const { return false; }
    // Its turn comes next. Thousands of connections don't fit into the CPU's cache, so it may start
    // to load its state.
    virtual void prefetch() const {}
};

// Output that is ready for its socket. It leaves the turn when it is destroyed.
class PreparedWrite {
 public:
    virtual ~PreparedWrite() = default;
    // Passes the output to `ring`, or makes the system call itself, and does as little else as
    // possible. `ring` may be null. It must not destroy or add a PreparedWrite.
    virtual void write(SendRing* ring) = 0;
    // The ring has made its sends. It must not destroy or add a PreparedWrite either.
    virtual void on_submitted() = 0;
    // All writes of the turn are made.
    virtual void after_write() = 0;

    bool is_prepared() const { return in_turn_.is_linked(); }

 private:
    friend class SendTurns;
    using Hook = boost::intrusive::list_member_hook<
        boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;
    Hook in_turn_;
};

class SendTurns {
 public:
    static constexpr std::size_t sends_per_turn = 8;
    // A turn can make this many prepared writes of a few small messages instead.
    static constexpr std::size_t small_writes_per_turn = SendRing::sends_max;
    static constexpr fsm::StoreId no_store = ~fsm::StoreId{0};

    // `schedule` makes the event loop call run() once, later.
    explicit SendTurns(std::function<void()> schedule) : schedule_(std::move(schedule)) {}

    // A sender that is in the line already keeps its place.
    void line_up(Sender& sender, fsm::StoreId store) {
        if (!sender.is_linked()) {
            queues_[store].push_back(sender);
            schedule();
        }
    }
    // Call this at most once from Sender::take_turn(). The write must not be prepared yet.
    void add(PreparedWrite& write, std::size_t bytes);

    void run();

 private:
    using Writes = boost::intrusive::list<
        PreparedWrite,
        boost::intrusive::member_hook<PreparedWrite, PreparedWrite::Hook, &PreparedWrite::in_turn_>,
        boost::intrusive::constant_time_size<false>>;

    void write_prepared();
    void schedule() {
        if (!is_scheduled_ && !queues_.empty()) {
            is_scheduled_ = true;
            schedule_();
        }
    }

    std::function<void()> schedule_;
    RoundRobin<fsm::StoreId, AutoUnlinkList<Sender>> queues_;
    Writes prepared_;
    SendRing ring_;
    // The current sender counts as this many small writes.
    std::size_t sender_cost_ = 0;
    bool is_scheduled_ = false;
};

}  // namespace cairn::server
