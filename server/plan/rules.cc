#include "server/plan/rules.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <string>

#include "fsm/values/name_range.h"
#include "server/base/duration.h"
#include "server/plan/planner.h"

namespace cairn::plan {
namespace {

// Holders renew their locks, so those have short TTLs.
constexpr std::int64_t lock_ttl_ns_max = 300 * server::ns_per_s;
// A copy expires later than its source, by the time that its request has taken.
constexpr std::int64_t expiry_tolerance_ns = 2 * server::ns_per_s;

constexpr Omission etcd_lease{.detail = "is a lease of the etcd API"};
// Deleting a lease would also delete the values that are tied to it.
constexpr Omission lease_of_others{Item::Reason::lease, "is the lease of other values"};

// Whether a part of the name ends with a word such as "lock", as in "jobs/backup.lock".
bool is_named_like_lock(std::string_view name) {
    constexpr auto words = std::to_array<std::string_view>(
        {"lock", "locks", "leader", "leaders", "election", "elections", "mutex"});
    for (std::size_t begin = 0, end = 0; begin < name.size(); begin = end + 1) {
        end = std::min(name.find_first_of("/:", begin), name.size());
        const std::string_view part = name.substr(begin, end - begin);
        std::string word(part.substr(part.find_last_of("._-") + 1));
        for (char& letter : word) {
            letter =
                letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter - 'A' + 'a') : letter;
        }
        if (std::ranges::find(words, word) != words.end()) {
            return true;
        }
    }
    return false;
}

}  // namespace

bool has_same_content(const std::optional<Value>& a, const std::optional<Value>& b) {
    return a && b ? a->bytes.or_empty() == b->bytes.or_empty() &&
                        (a->expire_ns == 0) == (b->expire_ns == 0) &&
                        a->lease.or_empty() == b->lease.or_empty()
                  : !a && !b;
}

bool has_same_expiry(const Value& a, const Value& b) {
    return std::abs(a.expire_ns - b.expire_ns) <= expiry_tolerance_ns;
}

bool is_temporary_change(const Change& change) {
    return fsm::is_reserved(change.name) || ((!change.before || change.before->is_temporary()) &&
                                             (!change.after || change.after->is_temporary()));
}

std::optional<Omission> restore_omission(std::string_view name, const std::optional<Value>& now,
                                         const std::optional<Value>& then) {
    if (fsm::is_reserved(name)) {
        return etcd_lease;
    }
    // A lock is created with its TTL. A TTL on a value that was permanent is an override.
    if (now && then && !then->is_temporary() && !now->lease && now->create_index <= then->index) {
        return std::nullopt;
    }
    if (now && now->is_temporary()) {
        return Omission{.detail = now->expire_ns != 0 ? "has an expiry" : "has a lease"};
    }
    if (then && then->is_temporary()) {
        return Omission{.detail = then->expire_ns != 0 ? "had an expiry" : "had a lease"};
    }
    return now && now->is_lease && !then ? std::optional(lease_of_others) : std::nullopt;
}

std::optional<Omission> copy_omission(std::string_view name, const std::optional<Value>& value,
                                      std::int64_t now_ns) {
    if (fsm::is_reserved(name)) {
        return etcd_lease;
    }
    if (value && value->lease) {
        return Omission{.detail = "is tied to a lease"};
    }
    if (value && value->is_lease) {
        return lease_of_others;
    }
    if (!value || value->expire_ns == 0) {
        return std::nullopt;
    }
    if (is_named_like_lock(name)) {
        return Omission{.detail = "has a TTL and the name of a lock"};
    }
    if (value->expire_ns <= now_ns + lock_ttl_ns_max) {
        return Omission{.detail = "has a short TTL, like a lock"};
    }
    return std::nullopt;
}

}  // namespace cairn::plan
