// Runs the reads of the past, in steps: on the Raft thread as far as memory has the events, and
// on the history thread for the rest.
//
// Owned by the replica, on the Raft thread. A few reads take turns. The others wait without memory,
// in one line for each user. A read that needs history which this node is still copying from the
// other members waits for that.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "server/budget/fair_queue.h"
#include "server/history/archive_reads.h"
#include "server/store/backend.h"
#include "server/store/history/history_keeper.h"
#include "server/store/procedure.h"
#include "server/store/semaphore.h"
#include "server/store/store_state.h"
#include "server/store/write/shared_limit.h"

namespace cairn::server {

class HistoryRead {
 public:
    HistoryRead(User asker, std::int64_t due_ns) : user(asker), deadline_ns(due_ns) {}
    virtual ~HistoryRead() = default;

    // Comes first, and after the disk is done. It has given its answer when it returns `done`.
    virtual fsm::ScanProgress step(const fsm::StateMachine& state_machine,
                                   std::size_t& work_left) = 0;
    // On the history thread.
    virtual history::Progress read_disk(history::Archive& archive) = 0;
    // Instead of step(), if the disk doesn't have what it needs. `oldest` is what this node has.
    virtual fsm::ScanProgress on_too_old(const fsm::StateMachine& state_machine,
                                         const fsm::TimedCursor& oldest) = 0;
    // It may give an answer instead of waiting for history that is being copied.
    virtual bool ends_early() { return false; }
    // Answers it. read_disk() may be running if `is_reading`.
    virtual void fail(Failure failure, bool is_reading) = 0;

    const User user;
    const std::int64_t deadline_ns;  // steady time
};

class HistoryReads {
 public:
    HistoryReads(const StoreState& state, HistoryKeeper& keeper, Procedures& /*procedures*/,
                 const NodePermits& permits = {})
        : state_(state), keeper_(keeper), permits_(permits.history_reads) {}

    // Its first step is in the next turn(). The pool for clients limits the number of reads.
    void start(std::shared_ptr<HistoryRead> read);
    // Call this after the turn's events were published. Returns whether it needs another turn.
    bool turn(std::int64_t now_ns, bool is_copying);
    void stop();

    bool is_idle() const { return waiting_.empty() && active_.empty() && parked_.empty(); }
    const HistoryKeeper& keeper() const { return keeper_; }
    bool has_disk() const { return keeper_.is_on(); }
    // The entry after which the disk has all events, or may soon have them. None without a disk.
    std::optional<fsm::Index> oldest_on_disk() const;
    // The oldest moment that can be read now.
    fsm::TimedCursor oldest() const;

 private:
    enum class NextAction : std::uint8_t { step, disk, too_old, running, done };
    struct ScheduledRead {
        std::shared_ptr<HistoryRead> read;
        NextAction next = NextAction::step;
        Semaphore::Permit permit = {};  // in active_
    };

    void expire(std::int64_t now_ns);
    void admit();
    void advance(const fsm::StateMachine& data, ScheduledRead& active, std::size_t& work_left);
    void read_disk();
    void on_disk_read(const std::shared_ptr<HistoryRead>& read, history::Progress progress);

    const StoreState& state_;
    HistoryKeeper& keeper_;
    Semaphore permits_;
    Semaphore::Permit next_permit_;  // one request at a time, so that the stores take turns
    FairQueue<User, ScheduledRead> waiting_;
    std::deque<ScheduledRead> active_;
    std::vector<ScheduledRead> parked_;  // for history that is being copied
    fsm::Cursor parked_at_;              // the oldest place on the disk at the last turn
    std::int64_t expired_ns_ = 0;
    bool is_reading_ = false;
    bool is_copying_ = true;
};

}  // namespace cairn::server
