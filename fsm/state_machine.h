// The state machine: named values with indexes and deadlines, and who may use them. Only apply()
// changes it.
//
// For one thread at a time. Pure and deterministic: state and outputs depend only on the entries
// applied, so they are the same on every node; digest() shows it. It uses no clock, randomness,
// threads or files, and knows nothing of Raft but the index and timestamp of an entry.
//
// Time is the timestamp of the last applied entry. Before the command of an entry, all values whose
// deadline has passed expire in the order of deadline and name, but only so many at once
// (expiry_limits). The rest can't be read any more; it expires at the next entries, or as soon as a
// command names it. A command that can't be parsed or breaks a limit (fsm/text.h, fsm/types.h) is
// applied as Status::invalid. A command of the etcd API expires no value (etcd/commands.h): at its
// entry, time stops before the next deadline. So it does in a suspended store.
//
// The output of a command with an idempotency key is kept for a while (fsm/idempotency.h), except
// Status::invalid. Another command with that key gets the same output, or
// Status::idempotency_mismatch if its fingerprint differs, and changes nothing. From version 7
// on, a different request of another token is no mismatch: it has a key of its own.
//
// A value can have a lease, which is another value: it is removed at the same index. So it can't be
// read any more once the lease is overdue.
//
// Once there are access tokens (fsm/access/tokens.h), a command for a value needs one that allows
// it, also when its idempotency key is known. Tokens expire before the command of an entry.
//
// A write that would grow the data beyond a limit (fsm/quota.h) changes nothing, and its output
// isn't kept: a retry with the same idempotency key works once there is room.
//
// All nodes need the same constants: changing one changes the outcome of entries.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/access/sender.h"
#include "fsm/history/earlier_versions.h"
#include "fsm/history/history.h"
#include "fsm/idempotency.h"
#include "fsm/state_summary.h"
#include "fsm/types.h"
#include "fsm/values/lease_index.h"
#include "fsm/values/stored_values.h"

namespace cairn::fsm {

// How many values and idempotency results expire with one entry. Each entry adds at most one, so
// any number above that catches up.
struct ExpiryLimits {
    std::size_t values;
    std::size_t outcomes;
};
constexpr ExpiryLimits expiry_limits(Version version) {
    return version >= 3   ? ExpiryLimits{100, 10}
           : version == 2 ? ExpiryLimits{1'000, 1'000}
                          : ExpiryLimits{10'000, 10'000};
}

// From version 6 on, while earlier entries have left overdue values: a write expires only a few,
// or many writes at once would wait for all of them. The leader's clock commands do the rest, one
// at a time. A transaction expires another value for each operation, since it can add as many.
constexpr std::size_t backlog_values_per_entry = 2;
constexpr std::size_t backlog_values_per_clock = 250;

// From version 8 on: how many earlier versions are forgotten with one entry, besides two for each
// of its events. The next entries do the rest.
constexpr std::size_t forgotten_versions_per_entry = 4'000;
// From version 12 on: with this many bytes beyond their limit, a deletion doesn't leave that to the
// end of its entry. A million deleted names would need 300 MB until then.
constexpr std::uint64_t versions_excess_bytes_max = std::uint64_t{1} << 20;

struct Reading;

class StateMachine : public StateSummary {
 public:
    StateMachine();
    ~StateMachine();
    StateMachine(StateMachine&&) noexcept;  // a moved-from one can only be assigned or destroyed
    StateMachine& operator=(StateMachine&&) noexcept;

    // Applies the entry at `index`. `command` is a serialized cairn.server.v1.Command; empty, it
    // only moves time. Indexes must grow. Time never goes back, even if a timestamp does. Appends
    // to `events`. Unless the output `is_awaited`, it may have only its status and kind.
    Output apply(Index index, std::int64_t stamp_ns, std::string_view command,
                 std::vector<Event>& events, bool is_awaited = true);

    // Call it right before apply() of a leader's first entry, with its timestamp. From version 11
    // on, it gives the holders of etcd's leases time to reach the new leader (etcd/leases.h).
    void restart_leases(std::int64_t stamp_ns);

    std::optional<Value> get(std::string_view name) const;

    // The versions of a name, newest first; the first can be a deletion. Their times are UTC.
    std::vector<PastValue> versions(std::string_view name) const {
        return earlier_.of(values_, write_times_, name);
    }
    // Of the version that entry `index` wrote, with its time in UTC. Empty if it is no longer kept.
    ValueNotes notes_of(std::string_view name, Index index) const {
        return earlier_.notes_of(values_, write_times_, name, index);
    }

    // Including those that are overdue. Readers use list() in list.h.
    const StoredValues& values() const { return values_; }
    // Such a value is past its deadline, or its lease is, but no entry has ended it yet.
    bool is_overdue(const Stored& stored) const;
    // The first entry after which it was; 0: it isn't.
    Index overdue_index(const Stored& stored) const;

    // Whether the last entry changed more than its events say; see redo.h.
    bool has_side_effects() const { return side_effects_ != SideEffects::none; }
    // The indexes that list() selects values from. They include overdue ones.
    const LeaseIndex& leases() const { return leases_; }
    const auto& deadlines() const { return deadlines_; }
    // The next deadline, or 0 when nothing expires. Not after time_ns() if has_overdue(): then the
    // next entry is due at once.
    std::int64_t next_deadline_ns() const;
    // The same, but also with the values of a suspended store, which expire when it resumes.
    std::int64_t earliest_deadline_ns() const;
    // Whether the limit for one entry left values to expire.
    bool has_overdue() const {
        return !deadlines_.empty() && deadlines_.begin()->at_ns <= time_ns_;
    }
    // How many values expire at most before the command of the next entry.
    std::size_t expiring_per_entry() const {
        return version_ >= short_turns_version && has_overdue() ? backlog_values_per_entry
                                                                : expiry_limits(version_).values;
    }
    // The number of values, including overdue ones.
    std::size_t size() const { return usage().values; }
    Usage usage() const { return values_.usage(); }
    // The size of their names and values.
    std::uint64_t bytes() const { return bytes_; }
    const IdempotencyTable& kept() const { return kept_; }
    StateSizes sizes() const;
    // The recent events. They aren't in digest().
    const History& history() const { return history_; }
    void limit_history(const HistoryOptions& options) { history_.limit(options); }
    void drop_events_until(Index last) { history_.forget(last); }

    // Copies the next `count` values after the name `after` to new memory, so that the allocator
    // can close its holes. Changes nothing else. Returns the next `after`; empty: that was all.
    // A large value counts as several. The last two arguments are those of RelocationFilter.
    std::string relocate(std::string_view after, std::size_t count,
                         std::size_t allocation_bytes_max,
                         bool (*is_beside_hole)(const void*) = nullptr);

    // Hash of the whole state. O(n).
    std::uint64_t digest() const;

    // Writes the state at this moment as bytes (fsm/snapshot/snapshot_format.h), one snapshot at a
    // time. apply() can go on between the parts. Nothing is copied at the beginning; a value that
    // changes before it is read is kept until then.
    void begin_snapshot(std::size_t event_bytes_max = StateSizes::snapshot_event_bytes_max);
    // Begins a snapshot without events, or returns to its beginning. It then gives the same bytes
    // again, for which it keeps all changed values until end_snapshot().
    void rewind_snapshot();
    // Appends the next part, of up to about `bytes_max` bytes, to `out`. False if it was the last.
    // The time it takes depends only on `bytes_max`.
    bool read_snapshot(std::size_t bytes_max, std::string& out);
    // Also before all parts are read.
    void end_snapshot();
    bool snapshot_in_progress() const { return pinned_ != nullptr; }

 private:
    friend class PinnedState;
    friend class Redo;
    friend class SnapshotLoader;
    friend class StateEditor;
    friend Reading read_transaction(const StateMachine& machine, std::string_view command);
    friend Reading try_transaction(const StateMachine& machine, std::string_view command);
    class EtcdCommands;
    class Interpreter;  // parses commands and carries them out; keeps protobuf out of this header
    class Quota;        // whether a write may grow the data
    class WriteEngine;  // the conditions and effects of writes

    // `attributes`: deadlines or the UTC offset. `command`: whatever the entry's command does.
    enum class SideEffects : std::uint8_t { none, attributes, command };
    struct Deadline {
        std::int64_t at_ns = 0;
        const Stored* stored = nullptr;
    };
    struct DeadlineOrder {
        bool operator()(const Deadline& a, const Deadline& b) const {
            return a.at_ns != b.at_ns ? a.at_ns < b.at_ns : a.stored->name() < b.stored->name();
        }
    };

    static std::uint64_t size_of(const Stored& stored) {
        return stored.name().size() + stored.bytes().size();
    }
    void advance_history();
    void expire_overdue(std::size_t count, std::vector<Event>& events);
    // Does nothing before version 6.
    void reduce_backlog(std::size_t count, std::vector<Event>& events);
    void expire_tokens(std::int64_t now_ns);
    void set_limits(const Limits& limits);
    void evict(const Limits& sizes);
    // Null if there is none, or it is overdue.
    const Stored* find_readable(std::string_view name) const;
    // The value for a command on `name`, or null; an overdue one expires here.
    Stored* find_for_command(std::string_view name, std::vector<Event>& events);
    // Records the size, deadline, lease and past of a new value.
    void track(Stored& stored);
    // The opposite; takes the value out of the state.
    std::unique_ptr<Stored> extract(const Stored& stored);
    void create(std::string_view name, StoredValue&& value, std::vector<Event>& events);
    void replace(Stored& stored, StoredValue&& value, std::vector<Event>& events);
    // Returns what was removed.
    Value remove(const Stored& stored, bool expired, std::vector<Event>& events);
    // Growing step by step would hold the events of a large delete twice.
    static void reserve_events(std::size_t count, std::vector<Event>& events);
    void remove_tied(std::string_view lease, bool expired, std::vector<Event>& events);
    void move_deadline(const Stored& stored, std::int64_t from_ns, std::int64_t to_ns);
    // Nothing else changes, and there is no event.
    void set_deadline(Stored& stored, std::int64_t deadline_ns);
    // Sets the deadline, with an event if the value had none.
    void touch(Stored& stored, std::int64_t deadline_ns, std::vector<Event>& events);
    void note_change(std::string_view name);

    // ---- earlier versions, from cluster version 5 on
    bool keeps_versions() const { return version_ >= transactions_version; }
    // Of what the current entry writes.
    ValueNotes notes() const;
    EarlierVersions::Context versions_context() {
        return {values_, version_, limits_.versions_bytes_max, pinned_.get()};
    }
    // Raises forgotten_index(). The time depends on the number of values.
    void forget_until(Index index);
    PinnedOutcomes* pinned_outcomes();

    StoredValues values_;
    std::set<Deadline, DeadlineOrder> deadlines_;  // those of values_ that aren't permanent
    LeaseIndex leases_;
    EarlierVersions earlier_;
    Attribution attribution_;  // of the current command
    Attribution last_author_;  // shared by the values that one token writes without a comment
    SenderCache last_identity_;
    bool is_cluster_full_ = false;  // according to the current command
    History history_;
    IdempotencyTable kept_;
    std::uint64_t bytes_ = 0;
    // What the last entry did besides its events.
    SideEffects side_effects_ = SideEffects::none;
    std::vector<std::string> renewed_;     // without etcd's leases
    std::unique_ptr<PinnedState> pinned_;  // null while no snapshot is taken
};

}  // namespace cairn::fsm
