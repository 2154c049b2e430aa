// Reads a range of the etcd API with a PastScan: filters, sorts, limits and counts.
//
// On the thread of the state machine. Unlike a list, a range has overdue values, so that it always
// matches the events up to its revision.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "etcdserverpb/keys.pb.h"
#include "fsm/history/past_scan.h"

namespace cairn::fsm {

struct RangeItem {
    std::string name;
    Value value;  // without bytes if the request doesn't need them
};

struct RangeResult {
    // Until arrange(): in no certain order, and there may be more than the limit.
    std::vector<RangeItem> items;
    std::uint64_t count = 0;  // of the whole range
    std::size_t bytes = 0;    // of the names and values in `items`
    std::size_t name_bytes = 0;
    std::size_t copied_bytes = 0;  // of the values that were read from the disk
};

class RangeScan {
 public:
    // `request` outlives it; its revision is ignored. `at_index` has been applied. A page may end
    // before its limit, when it has read much from the disk.
    RangeScan(const etcdserverpb::RangeRequest& request, Index at_index, bool is_page = false);

    // Makes it look into the history even for one unchanged value. Call this before the first step
    // if the history may not reach back to `at_index`, which is then perhaps from before a restore.
    void require_history() { requires_history_ = true; }
    // Takes from `work_left` what it does. It isn't called again once it is `done`.
    ScanProgress step(const StateMachine& machine, std::size_t& work_left);
    // After ScanProgress::needs_disk.
    EndedValues& ended() { return scan_->ended(); }
    RangeResult& result() { return result_; }
    // The memory of the result so far. The bytes that it shares with the state don't count.
    std::size_t held_bytes() const;

 private:
    // Returns whether it wants more.
    bool add(std::string_view name, Value value, std::size_t copied_bytes, std::size_t& work_left);

    const etcdserverpb::RangeRequest& request_;
    const Index at_index_;
    const bool is_page_;
    const std::size_t items_max_;  // it can end with so many
    bool requires_history_ = false;
    std::optional<PastScan> scan_;
    RangeResult result_;
};

// Whether it asks for another order than ascending names; whether it leaves some values out.
bool is_sorted(const etcdserverpb::RangeRequest& request);
bool is_filtered(const etcdserverpb::RangeRequest& request);

// These three are for any thread.

// Sorts and limits the items. Returns whether there were more.
bool arrange(const etcdserverpb::RangeRequest& request, std::vector<RangeItem>& items);
// Sets all fields. `value` may lack its bytes.
void encode_key_value(std::string_view name, const Value& value, mvccpb::KeyValue& message);
// All but the header.
void encode_range(const etcdserverpb::RangeRequest& request, RangeResult result,
                  etcdserverpb::RangeResponse& response);

}  // namespace cairn::fsm
