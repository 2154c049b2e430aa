// Reads a range as it was after one entry, in as many steps as that takes. Entries can be applied
// between the steps.
//
// On the thread of the state machine. It needs no copy of the past: a value with an older index is
// unchanged, and each value that is gone since is in the event that ended it. Unlike a list, a
// range has overdue values, so that it always matches the events up to its revision.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "etcdserverpb/keys.pb.h"
#include "fsm/name_range.h"
#include "fsm/state_machine.h"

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
};

class RangeScan {
 public:
    enum class Progress : std::uint8_t { more, done, compacted };

    // `request` outlives it; its revision is ignored. `at_index` has been applied.
    RangeScan(const etcdserverpb::RangeRequest& request, Index at_index);

    // Takes from `work_left` what it does, in units of the time for one value. Only after `more`
    // may it be called again.
    Progress step(const StateMachine& machine, std::size_t& work_left);
    RangeResult& result() { return result_; }
    // The memory of the result so far. The bytes of the values are shared, and don't count.
    std::size_t held_bytes() const;

 private:
    // `done` once it knows of all changes since at_index_.
    Progress follow_history(const StateMachine& machine, std::size_t& work_left);
    void undo(const Event& event);
    Progress merge(const StoredValues& values, std::size_t& work_left);
    // False if the history has dropped its bytes.
    bool add(std::string_view name, Value value, std::size_t& work_left);

    const etcdserverpb::RangeRequest& request_;
    const NameRange names_;
    const Index at_index_;
    const std::size_t items_max_;  // it can end with so many
    Cursor followed_;              // the events up to here are undone
    // The values at at_index_ that are gone, after last_name_.
    std::map<std::string, Value, std::less<>> ended_;
    std::int64_t more_names_then_ = 0;  // than after followed_
    bool is_counted_ = false;
    std::optional<std::string> last_name_;  // that merge() has passed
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
