// Lists values in the order of their names (by byte), one page at a time. A plain function over the
// state machine, on its thread. A page takes a few milliseconds at most, whatever the state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/state_machine.h"

namespace cairn::fsm {

// A page ends early after this many values that don't belong in it.
constexpr std::size_t skipped_values_max = 10'000;
// Or after a search has examined this many bytes. They count once for each word.
constexpr std::size_t search_bytes_max = 1 << 20;
// The beginning of a value that is searched.
constexpr std::size_t searched_part_bytes = 16 << 10;

// Values of a kind are found without looking at the others while there are at most this many.
constexpr std::size_t gathered_values_max = 2'500;

// Selects the values that are of at least one of these kinds. None: all values.
struct Kinds {
    bool expiring = false;  // it has a deadline of its own
    bool leases = false;    // other values are tied to it
    bool tied = false;      // it has a lease

    bool any() const { return expiring || leases || tied; }
};

// At most one of `delimiter`, `search` and `at_index` may be set, and at most one of `delimiter`,
// `at_index`, `only` and `lease`.
struct ListQuery {
    std::string_view prefix;
    std::string_view after;        // only later names
    std::size_t limit = SIZE_MAX;  // at least 1
    // An ASCII character. Names that have it after the prefix become one folder: an item without
    // bytes, whose name ends with the first delimiter. `after` can be a folder.
    char delimiter = 0;
    // Only values whose name or bytes contain each of these words, which spaces separate. ASCII
    // letters match in both cases.
    std::string_view search = {};
    // The values right after this entry, which has been applied; 0: the current ones.
    Index at_index = 0;
    bool details = false;  // fills in ListItem::notes and Page::tied_counts
    Kinds only = {};
    std::string_view lease = {};  // only the values that are tied to this one; empty: all
};

struct Page {
    std::vector<ListItem> items;
    // The `after` of the next page; empty: this is the last. Even an empty page can have one.
    std::string next;
    bool too_old = false;  // the history doesn't reach back to at_index
    std::size_t work = 0;  // in units of the time for one value
    // For each item, how many values are tied to it now. Empty with at_index.
    std::vector<std::size_t> tied_counts = {};
};

Page list(const StateMachine& machine, const ListQuery& query);

}  // namespace cairn::fsm
