// Answers a transaction that only reads, without an entry, in as many steps as that takes. All its
// parts see the state of the first step, or the revision that they ask for.
//
// On the thread of the state machine, whose cluster version is at least 10.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "fsm/etcd/range_scan.h"
#include "fsm/etcd/txn.h"

namespace cairn::fsm {

struct TxnReading {
    Refusal refusal = Refusal::none;
    Index revision = 0;
    Index first_watchable = 0;        // a watch can start at this revision or later
    Index restart_revision = 0;       // a watch can still start here after a client's retry delay
    std::vector<bool> successes;      // see TxnPath
    std::vector<RangeResult> ranges;  // for each operation on the way
    std::size_t bytes = 0;            // of the names and values in them
};

// How far the history on disk reaches back.
struct DiskReach {
    Index oldest = 0;        // the disk has all events after this entry
    bool is_certain = true;  // otherwise it may get them soon, or never
};

class TxnReader {
 public:
    // `txn` has no fault, and outlives it. `disk` is none without a history on disk. For `is_page`,
    // see RangeScan.
    TxnReader(const etcdserverpb::TxnRequest& txn, const StateMachine& machine,
              std::optional<DiskReach> disk = std::nullopt, bool is_page = false);

    // Returns whether it is finished. See RangeScan::step().
    bool step(const StateMachine& machine, std::size_t& work_left);
    // What the disk has to go on with before the next step (past_scan.h); mostly null.
    EndedValues* for_disk() { return needs_disk_ ? &scan_->ended() : nullptr; }
    std::size_t range_count() const { return path_.operations.size(); }
    TxnReading& reading() { return reading_; }
    // See RangeScan::held_bytes().
    std::size_t held_bytes() const { return held_bytes_ + (scan_ ? scan_->held_bytes() : 0); }
    // Ends it. Returns true.
    bool refuse(Refusal refusal);
    // Whether it was refused only because the history has lost the writes since the first step.
    // A new reader doesn't need those.
    bool needs_restart() const { return reading_.refusal == Refusal::compacted && scans_present_; }

 private:
    TxnPath path_;
    Index applied_index_;
    const std::optional<DiskReach> disk_;
    const bool is_page_;
    bool needs_disk_ = false;
    bool scans_present_ = false;  // the last scan reads the state of the first step
    std::uint64_t bytes_left_;    // for the results, with their overhead
    std::size_t held_bytes_ = 0;  // of the finished ranges
    std::optional<RangeScan> scan_;
    TxnReading reading_;
};

// Refusal::future_revision, compacted or none, by the replicated state alone.
Refusal revision_fault(const etcdserverpb::RangeRequest& range, const StateMachine& machine);

}  // namespace cairn::fsm
