// What the planner needs from a store, with the caller's rights.
//
// The planner awaits one read at a time, on the thread that runs it. A read that the caller has no
// right to must return Reason::not_permitted, because the planner may have another way.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/values/name_range.h"
#include "server/plan/plan.h"
#include "server/service/problem.h"
#include "server/store/procedure.h"

namespace cairn::plan {

using server::Problem;
using server::Procedure;
using server::Result;

struct ValuesQuery {
    std::string prefix;
    std::string after = {};  // only later names
    Index at = 0;            // the moment
    // Asks for the values that others are tied to now, whatever `at` is. They need no content.
    bool only_leases = false;
    std::string last = {};  // no later names; empty: no such limit. Not with `only_leases`
};

struct ValuesPage {
    std::vector<std::pair<std::string, Value>> values;  // by name, each with its create_index
    std::optional<std::string> next = {};               // beyond the query's `after`
};

// The changes of the readable names with a prefix, after the entry `since` and up to `until`.
struct ChangesQuery {
    std::string prefix;
    Index since = 0;
    Index until = 0;
    bool keys_only = false;  // the values need no content
    std::string after = {};  // `next` of an earlier page, which may have had other names
    std::optional<fsm::NameBounds> bounds = {};  // limits the names further
    std::size_t limit = 1000;
};

struct ChangesPage {
    std::vector<Change> changes;  // newest first
    std::string next = {};        // empty on the last page
    // The changes that the caller can't read, if the query has a single entry and no bounds.
    std::size_t hidden = 0;
};

class Reads {
 public:
    virtual ~Reads() = default;

    virtual Procedure<Result<ValuesPage>> list(ValuesQuery query) = 0;
    // Reads one value with its create_index. Without a moment, it reads the present and also sets
    // Value::is_lease.
    virtual Procedure<Result<std::optional<Value>>> get(std::string name,
                                                        std::optional<Index> at) = 0;
    virtual Procedure<Result<ChangesPage>> changes(ChangesQuery query) = 0;
    virtual bool may_read_under(std::string_view prefix) const = 0;
    virtual bool may_write(std::string_view name) const = 0;
};

}  // namespace cairn::plan
