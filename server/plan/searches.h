// The planner's longer reads: pairs of values, leases, and the changes of many names. Internal to
// the planner, whose contract they share.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "server/plan/reads.h"

namespace cairn::plan {

// Sorted, and without repetitions.
using SortedNames = std::span<const std::string_view>;

// Walks through a list, with one page in memory.
class ValueCursor {
 public:
    ValueCursor(Reads& reads, ValuesQuery query) : reads_(reads), query_(std::move(query)) {}

    // Moves to the first value whose name isn't before `name`, or to the end. With `last`, it
    // needn't look beyond that name, and can seem to be at the end. That saves passing all later
    // changes, if the moment is in the past.
    Procedure<std::optional<Problem>> seek(std::string_view name, std::string_view last = {});
    // These require a seek() since the last take().
    bool is_at_end() const { return position_ == page_.values.size(); }
    const std::string& name() const { return page_.values[position_].first; }
    const std::string& last_read_name() const { return page_.values.back().first; }
    Value take() { return std::move(page_.values[position_++].second); }

    // Whether the list has this name. The names of all calls must ascend.
    Procedure<Result<bool>> contains(std::string_view name);
    const std::string& prefix() const { return query_.prefix; }

 private:
    Reads& reads_;
    ValuesQuery query_;
    ValuesPage page_;
    std::size_t position_ = 0;
    bool has_more_ = true;
};

// The values of two lists whose names are the same after their prefixes.
struct ValuePair {
    std::string rest;
    std::optional<Value> left;
    std::optional<Value> right;
};

// Takes the next pair whose rest isn't before `first_rest`. Returns nullopt at the end of both
// cursors. `left` leads, so it should be the one that has values.
Procedure<Result<std::optional<ValuePair>>> take_pair(ValueCursor& left, ValueCursor& right,
                                                      std::string_view first_rest);

// Sets Value::is_lease, if there is a value, from a list of leases. The names of all calls ascend.
Procedure<std::optional<Problem>> mark_lease(ValueCursor& leases, std::string_view name,
                                             std::optional<Value>& value);

// Returns those of the names that other values are tied to now.
Procedure<Result<Names>> find_leases(Reads& reads, SortedNames names);

// Finds out whether earlier values can be tied to their leases again.
class LeaseLookup {
 public:
    explicit LeaseLookup(Reads& reads) : reads_(reads) {}

    // Returns whether `then` has a lease that is gone, was created again, or can't be read. Unless
    // the plan restores that lease too, it must not have a lease itself.
    Procedure<Result<bool>> has_ended(const Value& then, bool is_restored = false);

 private:
    Reads& reads_;
    std::string name_;        // of the lease that was read last
    Index create_index_ = 0;  // 0: it is gone
    bool is_tied_ = false;
};

// Takes a change, and returns whether to go on.
using ChangeSink = std::function<bool(Change&)>;

// Passes on all pages of the query. Returns ChangesPage::hidden of the first page that has any.
Procedure<Result<std::size_t>> read_changes(Reads& reads, ChangesQuery query, ChangeSink sink);

// Passes on the query's changes of these names. Those of one name come newest first.
Procedure<std::optional<Problem>> find_changes(Reads& reads, SortedNames names, ChangesQuery query,
                                               ChangeSink sink);

// The longest that all names start with. There is at least one.
std::string common_prefix(SortedNames names);

}  // namespace cairn::plan
