// Lists values in the order of their names (by byte), one page at a time, on the thread of the
// state machine. A page of the present takes a few milliseconds at most, whatever the state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/history/past_scan.h"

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

// `delimiter` excludes `search`, and at most one of `delimiter`, `only` and `lease` may be set.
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
    bool details = false;  // fills in ListItem::notes and Page::tied_counts
    Kinds only = {};
    std::string_view lease = {};  // only the values that are tied to this one; empty: all
    bool searches_values = true;  // if false, `search` reads only the names
    std::string_view last = {};   // only for PastList: no later names; empty: no such limit
};

struct Page {
    std::vector<ListItem> items;
    // The `after` of the next page; empty: this is the last. Even an empty page can have one.
    std::string next;
    std::size_t work = 0;  // in units of the time for one value
    // For each item, how many values are tied to it now. Empty for the past.
    std::vector<std::size_t> tied_counts = {};
    std::size_t copied_bytes = 0;  // of the values that were read from the disk
};

Page list(const StateMachine& machine, const ListQuery& query);

// A page of the values right after an entry that has been applied. See PastScan for its steps.
class PastList {
 public:
    // The query has no `search`, `only` or `lease`. With `is_one`, its prefix is a whole name.
    PastList(const ListQuery& query, Index at_index, bool is_one = false);
    PastList(const PastList&) = delete;
    PastList& operator=(const PastList&) = delete;

    ScanProgress step(const StateMachine& machine, std::size_t& work_left);
    EndedValues& ended() { return scan_.ended(); }
    Page& page() { return page_; }

 private:
    // Returns whether the scan can go on with the next name.
    bool add(std::string_view name, Value value, std::size_t copied_bytes);

    const std::size_t prefix_bytes_;
    const std::size_t limit_;
    const char delimiter_;
    const bool has_details_;
    const std::string first_;
    const std::string end_;
    PastScan scan_;
    Page page_;
};

}  // namespace cairn::fsm
