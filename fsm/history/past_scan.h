// Reads a range of names as it was after one entry, in as many steps as that takes. Entries can be
// applied between the steps. Lists, single values and the ranges of the etcd API all use it.
//
// It needs no copy of the past: each value that has ended or got a TTL since is in the event that
// did so, and all others with an older index are unchanged. Where memory no longer has those
// events, the caller lets the history on disk go on with ended(), on any thread, and then makes the
// next step.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/state_machine.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

// What a scan says after a step. Work is counted in units of the time for one value.
enum class ScanProgress : std::uint8_t { more, done, needs_disk };

struct PastQuery {
    NameRange names;  // its views outlive the scan
    Index at_index = 0;
    std::size_t values_max = SIZE_MAX;  // the caller is not expected to take more; 0: only count
    bool keys_only = false;             // values may lack their bytes
    bool hides_overdue = false;         // as lists do. Ranges have them, to match the events
};

// The values that were there at the entry and are gone, for a window of the next names.
class EndedValues {
 public:
    explicit EndedValues(const PastQuery& query);

    const NameRange& names() const { return query_.names; }
    std::string_view first_name() const { return first_name_; }  // of the window
    bool is_after_window(std::string_view name) const {
        return query_.values_max == 0 || !names().ends_after(name) || (end_ && name >= *end_);
    }
    // Whether it lacks the value of this name that entry `index` wrote.
    bool wants(std::string_view name, Index index) const;
    bool needs_bytes() const { return !query_.keys_only; }
    // Keeps the value that the event ended, which it wants. A copy shares no memory with the state.
    void keep(const Event& event, bool is_copy);
    // Call this for the events of names() in their order. Those that filter() omits may be missing.
    void count(bool had_value, int created_count);
    // Whether later events no longer matter. For a single name, the first event decides the result.
    bool is_settled() const { return had_value_.has_value(); }
    // Whether `created` is still needed.
    bool is_counting() const { return !count_ && !names().has_reserved; }
    // Returns the filter for the events that the scan still needs. Valid until the next call.
    ChangeFilter filter();

    Cursor disk_until;  // memory had the events from here on when the scan asked for the disk
    Cursor followed;    // it knows of all events up to here
    std::int64_t created = 0;  // of those in the whole range: creations minus deletions

 private:
    friend class PastScan;
    struct Ended {
        Value value;
        std::size_t copied_bytes = 0;
    };

    void begin_window(std::string first_name);
    Ended take_first(std::string& name);

    const PastQuery query_;
    std::string first_name_;
    std::optional<std::string> end_;  // the first name after the window
    std::map<std::string, Ended, std::less<>> values_;
    std::size_t copied_bytes_ = 0;
    std::optional<bool> had_value_;  // only for a single name
    std::optional<std::uint64_t> count_;
    std::string filter_end_;  // a copy, because keep() moves end_
    NameRange filter_names_;
};

// On the thread of the state machine.
class PastScan {
 public:
    // Gets a name, its value, and how many of its bytes are a copy. Returns whether to go on.
    using Use = std::function<bool(std::string_view, Value, std::size_t)>;

    // The entry `query.at_index` has been applied.
    explicit PastScan(const PastQuery& query) : ended_(query) {}

    // Passes the next values to `use`, in order. It is `done` at the end of the range, or when
    // `use` says so; in that case it can go on.
    ScanProgress step(const StateMachine& machine, std::size_t& work_left, const Use& use);
    bool is_at_end() const { return is_at_end_; }
    // Goes on at a later name.
    void skip_to(std::string name);
    // The values in the whole range, with overdue ones. Known from the first value on, and when it
    // is done. Not for ranges with reserved names.
    std::uint64_t count() const { return ended_.count_.value_or(0); }
    EndedValues& ended() { return ended_; }

 private:
    ScanProgress follow(const StateMachine& machine, std::size_t& work_left);
    // None: the window is used up.
    std::optional<ScanProgress> merge(const StateMachine& machine, std::size_t& work_left,
                                      const Use& use);

    EndedValues ended_;
    bool is_at_end_ = false;
};

}  // namespace cairn::fsm
