// Which values a plan leaves alone, and which it takes for equal. Internal to the planner. Pure
// functions for any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/plan/plan.h"
#include "server/plan/reads.h"

namespace cairn::plan {

struct Omission {
    Item::Reason reason = Item::Reason::none;
    std::string_view detail;  // as in an Item
};

constexpr Omission expired_omission{Item::Reason::expired, "would have expired by now"};
constexpr Omission ended_lease_omission{Item::Reason::lease, "was tied to a lease that has ended"};

// Whether they expire at about the same time, or never.
bool has_same_expiry(const Value& a, const Value& b);
// Whether they have the same bytes, lease and expiry.
bool has_same_content(const Value& a, const Value& b);
// The same, but a type that isn't known is no difference, and two others are.
bool is_equal(const Value& a, const Value& b);
// Whether both are missing, or have the same content and type.
bool is_same(const std::optional<Value>& a, const std::optional<Value>& b);

inline bool has_expired(const std::optional<Value>& value, std::int64_t now_ns) {
    return value && value->expire_ns != 0 && value->expire_ns <= now_ns;
}
// Returns what a name that has `now` gets instead of its earlier value `then`. An expired one stays
// gone, unless somebody has kept it alive by writing it again, as with a heartbeat.
std::optional<Value> value_to_restore(const std::optional<Value>& now,
                                      const std::optional<Value>& then, std::int64_t now_ns);
// Returns why the caller can't tie `wanted` to its lease. A caller who can't write the name either
// only previews the plan for somebody else.
std::optional<Omission> tie_omission(const Reads& reads, std::string_view name,
                                     const std::optional<Value>& wanted);

// Returns why a plan neither writes, deletes nor copies the name that has this value.
std::optional<Omission> omission_of(const Request& request, std::string_view name,
                                    const std::optional<Value>& value);
// Returns why the name, which has `now`, can't get its earlier value `then` again.
std::optional<Omission> restore_omission(const Request& request, std::string_view name,
                                         const std::optional<Value>& now,
                                         const std::optional<Value>& then);

// Whether it only creates, renews or ends a value that the request leaves alone.
bool is_left_alone(const Request& request, const Change& change);

}  // namespace cairn::plan
