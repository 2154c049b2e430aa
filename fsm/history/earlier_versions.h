// Keeps the earlier versions of values, and the deleted names, within their budget. Since cluster
// version 5. The versions of a current value are stored with it, in its Past.
//
// Owned by the state machine; deterministic.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/history/deleted_values.h"
#include "fsm/history/version_shares.h"
#include "fsm/state_summary.h"
#include "fsm/values/stored_values.h"

namespace cairn::fsm {

class PinnedState;

class EarlierVersions {
 public:
    // The other parts of the state that a change needs. They are passed in, because the state
    // moves.
    struct Context {
        StoredValues& values;
        Version version;
        std::uint64_t bytes_max;
        PinnedState* pinned;  // null unless a snapshot is in progress
    };

    const DeletedValues& deleted() const { return deleted_; }
    std::uint64_t bytes() const { return bytes_; }
    // The bytes by which the versions exceeded their limit when it was set. This allowance
    // shrinks with each new version, so that a smaller limit, as after an upgrade, deletes
    // nothing by itself.
    std::uint64_t grace_bytes() const { return grace_bytes_; }
    void set_grace_bytes(std::uint64_t bytes) { grace_bytes_ = bytes; }
    bool exceeds(std::uint64_t bytes_max, std::uint64_t margin_bytes = 0) const {
        return bytes_ - std::min(bytes_, grace_bytes_ + margin_bytes) > bytes_max;
    }

    // See StateMachine::versions() and notes_of().
    std::vector<PastValue> of(const StoredValues& values, const WriteTimes& times,
                              std::string_view name) const;
    ValueNotes notes_of(const StoredValues& values, const WriteTimes& times, std::string_view name,
                        Index index) const;

    // The state machine reports each value that it adds, changes or takes out.
    void on_stored(Stored& stored, std::int64_t grown_bytes = 0) {
        shares_.update(stored, grown_bytes);
    }
    void on_extracted(Stored& stored) { shares_.remove(stored); }

    // Moves the replaced value into `past`. Returns the growth of `past` in bytes.
    std::int64_t keep_replaced(const Context& context, StoredValue& old, Past& past);
    void keep_deletion(const Context& context, std::string name, StoredValue&& removed,
                       PastValue deletion);
    // If the name was deleted, moves its versions into the `past` of its new value.
    void revive(const Context& context, std::string_view name, Past& past);

    // Since version 8: forgets at most `count` versions beyond the budget, in the
    // order of VersionShares.
    void trim(const Context& context, std::size_t count);
    // Forgets the versions that had ended by `index`. The time depends on the number of values.
    void forget_until(const Context& context, Index index);

    // The snapshot loader calls these two functions.
    void count_loaded(const PastValue& version) { bytes_ += budget_bytes(version); }
    void add_deleted(DeletedValue deleted);

 private:
    // Calls `use` for each version, newest first, until it returns false.
    template <typename Use>
    void for_each_version(const StoredValues& values, const WriteTimes& times,
                          std::string_view name, Use use) const;
    std::int64_t remember(const Context& context, PastValue old, Past& past);
    // Applies the rule before version 8. Returns false if that wasn't enough.
    bool trim_deleted(const Context& context);
    void forget(const Context& context, DeletedValue& deleted);
    // Drops the versions that had ended by `index`; `next` follows the newest. Returns their bytes.
    std::uint64_t forget_ended(Past& past, Index next, Index index);
    // The caller accounts for the bytes of the deleted value's versions.
    DeletedValue take_deleted(const Context& context, DeletedValue& deleted);

    DeletedValues deleted_;
    VersionShares shares_;
    std::uint64_t bytes_ = 0;
    std::uint64_t grace_bytes_ = 0;
};

}  // namespace cairn::fsm
