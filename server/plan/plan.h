// The requests for an undo, a revert, a copy, a rename and a sync, and the items of their plans.
//
// Plain values, for any thread. All times are UTC on the cluster's clock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "fsm/attribution.h"
#include "fsm/types.h"

namespace cairn::plan {

using fsm::Index;

struct Value {
    fsm::Bytes bytes;            // null only in a read without content
    Index index = 0;             // of the write
    std::int64_t expire_ns = 0;  // 0: it has no TTL
    fsm::Bytes lease = {};       // null: none
    Index create_index = 0;      // 0: unknown
    bool is_lease = false;       // other values are tied to it; see Reads::get()
    bool is_lock = false;
    fsm::ValueType type = fsm::ValueType::unknown;

    bool is_temporary() const { return expire_ns != 0 || lease; }
};

inline std::size_t content_bytes(const std::optional<Value>& value) {
    return value ? value->bytes.or_empty().size() : 0;
}

// One event of the history.
struct Change {
    std::string name;
    Index index = 0;
    std::int64_t time_ns = 0;
    fsm::Attribution attribution = {};
    bool is_expiry = false;
    std::optional<Value> before = {};  // none: it creates the value
    std::optional<Value> after = {};   // none: it deletes the value
    std::string moved_to = {};         // the name that has got `before`; empty: none
    std::string moved_from = {};       // the name that had `after`
    bool may_be_move = false;          // it is from before the history recorded moves
};

// Both ends are included.
struct IndexRange {
    Index first = 0;
    Index last = 0;
};

// Takes back the writes at these indexes, unless another write has changed one of their names.
struct Undo {
    std::vector<IndexRange> ranges;  // at least one; they ascend, begin above 0 and don't overlap
};

// Makes values what they were right after the entry `to`. It has a prefix, a name or both.
struct Revert {
    std::optional<std::string> prefix;  // empty: all values
    std::optional<std::string> name;
    Index to = 0;
};

// `from` and `to` are two names, or two folders with their slashes.
struct Copy {
    bool is_folder() const { return from.ends_with('/'); }

    std::string from;
    std::string to;
    bool is_rename = false;   // it also deletes the sources
    bool overwrites = false;  // targets that differ
    bool prunes = false;      // it deletes the targets that have no source
};

// Makes a folder have these values. The empty prefix is the whole store.
struct Sync {
    // By their names without the prefix, which would multiply the memory of a request.
    using Values = std::map<std::string, Value, std::less<>>;

    std::string prefix;
    std::shared_ptr<const Values> values;  // never null
    bool overwrites = true;                // values that differ
    bool prunes = false;                   // it deletes the other values of the folder
    bool allows_empty = false;             // `prunes` without any values
    // The plan ends with this name, and another request has the later values. Empty: it doesn't.
    // Values outside of the part count only as the leases of others.
    std::string until = {};
};

using Names = std::set<std::string, std::less<>>;

struct Request {
    bool selects(std::string_view name) const { return !names || names->contains(name); }

    std::variant<Undo, Revert, Copy, Sync> action;
    std::optional<Names> names = {};  // none: all. Either name of a copy or a move selects it
    bool skips_conflicts = false;
    bool restores_ttls = true;  // otherwise it leaves values with a TTL or a lease alone
    // These three cut a page out of the plan.
    std::string after = {};               // Summary::next of the page before
    std::size_t items_max = SIZE_MAX;     // at least 1
    std::size_t examined_max = SIZE_MAX;  // names, with those that get no item
};

// What a plan does about one name, and about its source.
struct Item {
    enum class Kind : std::uint8_t { change, skipped, conflict };
    // The API has the same names; see name_of().
    enum class Reason : std::uint8_t {
        none,
        unchanged,  // it already has the wanted content
        temporary,  // because of Request::restores_ttls
        lock,
        lease,     // other values are tied to it, or its own lease has ended
        expired,   // the wanted value's time is over, and the name has none
        exists,    // the target of a copy differs
        conflict,  // it is skipped because of Request::skips_conflicts
        changed,   // by a write that isn't undone
        inside_source,
        name_too_long,
        only_copy,  // see UnrecordedMoves; such a conflict is never skipped
    };

    // Whether it stays whatever it contains, so that a change of it doesn't outdate the plan.
    bool is_left_alone() const {
        return reason == Reason::temporary || reason == Reason::lock || reason == Reason::lease;
    }
    // The source also moves onto an equal target, so that the history records the move.
    bool deletes_source() const {
        return is_rename && (kind == Kind::change || reason == Reason::unchanged);
    }
    // The number of values that it changes or deletes.
    std::size_t change_count() const {
        return (kind == Kind::change ? 1U : 0U) + (deletes_source() ? 1U : 0U);
    }

    std::string name;
    std::optional<Value> now = {};     // at the plan's moment; none: there is no value
    std::optional<Value> wanted = {};  // a change writes it with its expiry, lease and type
    Kind kind = Kind::change;
    Reason reason = Reason::none;
    std::string detail = {};  // the reason as a phrase that follows the name: "is a lock"
    std::string source = {};  // the name that has `wanted`, in a copy or rename; empty: none
    bool is_rename = false;   // only with a source
    // For a conflict of an undo, also a skipped one: the newest other write, without its values.
    std::optional<Change> changed_by = {};
    // An undo moves `wanted` back from one name, and `now` back to another. Empty: it doesn't. The
    // other name has a change too, which must be in the same transaction.
    std::string moved_from = {};
    std::string moved_to = {};
    // The next item must be in the same transaction. Only the first of such items is in the order
    // of the names.
    bool joins_next = false;
};

std::string_view name_of(Item::Reason reason);

struct Summary {
    // The names that already have the wanted content. A revert has no items for those that nobody
    // has written since.
    std::size_t unchanged_count = 0;
    std::optional<std::string> next = {};  // none: the plan is complete
    // The values without a TTL or a lease, if the plan of a sync has looked at its whole folder.
    std::optional<std::size_t> permanent_count = {};
};

}  // namespace cairn::plan
