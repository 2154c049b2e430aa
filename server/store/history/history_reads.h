// Runs the reads of the past as procedures: on the Raft thread as far as memory has the events, and
// on the history thread for the rest.
//
// Owned by the replica, on the Raft thread. A few reads take turns. The others wait without memory,
// in one line for each user. A read that needs history which this node is still copying from the
// other members waits for that.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <vector>

#include "fsm/etcd/txn_reader.h"
#include "server/budget/fair_queue.h"
#include "server/history/archive_reads.h"
#include "server/store/backend.h"
#include "server/store/history/history_keeper.h"
#include "server/store/procedure.h"
#include "server/store/semaphore.h"
#include "server/store/store_state.h"

namespace cairn::server {

class HistoryReader;
class HistoryReads;

struct HistoryRead {
    UserId user = 0;
    std::int64_t deadline_ns = 0;  // steady time
    // If it results in too_old for history that is being copied, it runs again later.
    std::function<Procedure<Failure>(HistoryReader&)> run;
    // Called once: with the result of `run`, or with timeout or draining instead.
    std::function<void(Failure)> finish;
};

// What a running read can await. The results are none, too_old, timeout, or overloaded if a file
// can't be read.
class HistoryReader {
 public:
    using MemoryStep =
        std::function<fsm::ScanProgress(const fsm::StateMachine&, std::size_t& work_left)>;
    // Runs on the history thread, perhaps after the read has ended, so it must own what it uses.
    using DiskStep = std::function<history::Progress(history::Archive&)>;

    HistoryReader(HistoryReads& reads, HistoryRead read, Semaphore::Permit permit)
        : reads_(reads), read_(std::move(read)), permit_(std::move(permit)) {}

    // Repeats `in_memory` until it is done, with read_disk() whenever it needs the disk.
    Procedure<Failure> scan(MemoryStep in_memory, DiskStep on_disk);
    // Repeats `step` while it has more to do.
    Procedure<Failure> read_disk(DiskStep step);
    // Whether the last result is too_old, and no other member is about to supply that history.
    bool is_lost(Failure failure) const { return failure == Failure::too_old && !awaits_copies_; }
    // After a timeout: whether the history thread may still use the data of the last step.
    bool is_reading() const { return is_reading_; }
    const HistoryReads& reads() const { return reads_; }

 private:
    friend class HistoryReads;

    HistoryReads& reads_;
    HistoryRead read_;
    Semaphore::Permit permit_;
    bool awaits_copies_ = false;
    bool is_reading_ = false;
};

class HistoryReads {
 public:
    HistoryReads(const StoreState& state, HistoryKeeper& keeper, Procedures& procedures,
                 const NodePermits& permits = {})
        : state_(state),
          keeper_(keeper),
          procedures_(procedures),
          permits_(permits.history_reads) {}

    // It begins in the next turn() or later. The pool for clients limits the number of reads.
    void start(HistoryRead read);
    // Call this after the turn's events were published.
    void turn(std::int64_t now_ns, bool is_copying);
    // Fails the reads that wait. Those that run end with Procedures::stop().
    void stop();

    std::int64_t next_turn_ns() const {
        return has_more_work_ ? next_turn::at_once
                              : next_turn::each_tick_if(!waiting_.empty() || !active_.empty() ||
                                                        !parked_.empty());
    }
    const StoreState& state() const { return state_; }
    const HistoryKeeper& keeper() const { return keeper_; }
    HistoryKeeper& keeper() { return keeper_; }
    bool has_disk() const { return keeper_.is_on(); }
    // None without a disk. It is uncertain while history is being copied, or a hole is reported.
    std::optional<fsm::DiskReach> disk_reach() const;
    // The oldest moment that can be read now.
    fsm::TimedCursor oldest() const;

 private:
    friend class HistoryReader;

    // Limits the jobs, because those of reads that have timed out pile up behind a stuck disk.
    struct DiskRunner {
        bool run(std::function<void(history::Archive&)> work, std::function<void()> done);

        HistoryKeeper& keeper;
        std::size_t jobs = 0;
    };

    void fail_waiting(std::int64_t due_ns, Failure failure);
    void admit();
    Procedure<> run(std::list<HistoryReader>::iterator reader);

    const StoreState& state_;
    HistoryKeeper& keeper_;
    Procedures& procedures_;
    DiskRunner disk_{keeper_};
    Semaphore permits_;
    Semaphore::Permit next_permit_;  // one request at a time, so that the stores take turns
    FairQueue<UserId, HistoryRead> waiting_;
    std::list<HistoryReader> active_;
    std::vector<HistoryRead> parked_;  // reads that wait for history that is being copied
    fsm::Cursor parked_at_;            // the oldest place on the disk at the last turn
    std::int64_t expired_ns_ = 0;
    std::size_t work_left_ = 0;   // for all reads, until the end of the next turn()
    bool has_more_work_ = false;  // the last turn ended at its limit
    bool is_copying_ = true;
};

}  // namespace cairn::server
