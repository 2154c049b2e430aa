#include "server/plan/rules.h"

#include <cstdlib>

#include "fsm/values/name_range.h"
#include "server/base/duration.h"

namespace cairn::plan {
namespace {

// A client can only send a TTL, so its copy expires later by the time that its request has taken.
constexpr std::int64_t expiry_tolerance_ns = 2 * server::ns_per_s;

}  // namespace

bool has_same_expiry(const Value& a, const Value& b) {
    return std::abs(a.expire_ns - b.expire_ns) <= expiry_tolerance_ns;
}

bool has_same_content(const Value& a, const Value& b) {
    return a.bytes.or_empty() == b.bytes.or_empty() && a.lease.or_empty() == b.lease.or_empty() &&
           has_same_expiry(a, b);
}

bool is_equal(const Value& a, const Value& b) {
    return has_same_content(a, b) && !fsm::are_different(a.type, b.type);
}

bool is_same(const std::optional<Value>& a, const std::optional<Value>& b) {
    return a && b ? has_same_content(*a, *b) && a->type == b->type : !a && !b;
}

std::optional<Value> value_to_restore(const std::optional<Value>& now,
                                      const std::optional<Value>& then, std::int64_t now_ns) {
    if (!has_expired(then, now_ns)) {
        return then;
    }
    const bool is_kept_alive =
        now && now->expire_ns != 0 && now->bytes.or_empty() == then->bytes.or_empty();
    return is_kept_alive ? now : std::nullopt;
}

std::optional<Omission> tie_omission(const Reads& reads, std::string_view name,
                                     const std::optional<Value>& wanted) {
    if (wanted && wanted->lease && !reads.may_write(*wanted->lease) && reads.may_write(name)) {
        return Omission{Item::Reason::lease,
                        "would be tied to a lease that your token can't write"};
    }
    return std::nullopt;
}

std::optional<Omission> omission_of(const Request& request, std::string_view name,
                                    const std::optional<Value>& value) {
    if (fsm::is_reserved(name)) {
        return Omission{Item::Reason::lease, "is a lease of the etcd API"};
    }
    if (!value) {
        return std::nullopt;
    }
    if (value->is_lock) {
        return Omission{Item::Reason::lock, "is a lock"};
    }
    if (value->is_lease) {
        return Omission{Item::Reason::lease, "is the lease of other values"};
    }
    if (value->is_temporary() && !request.restores_ttls) {
        return Omission{Item::Reason::temporary,
                        value->expire_ns != 0 ? "has an expiry" : "has a lease"};
    }
    return std::nullopt;
}

std::optional<Omission> restore_omission(const Request& request, std::string_view name,
                                         const std::optional<Value>& now,
                                         const std::optional<Value>& then) {
    const std::optional<Omission> of_now = omission_of(request, name, now);
    if (of_now || !omission_of(request, name, then)) {
        return of_now;
    }
    return then->is_lock ? Omission{Item::Reason::lock, "was a lock"}
                         : Omission{Item::Reason::temporary,
                                    then->expire_ns != 0 ? "had an expiry" : "had a lease"};
}

bool is_left_alone(const Request& request, const Change& change) {
    return (!change.before || omission_of(request, change.name, change.before)) &&
           (!change.after || omission_of(request, change.name, change.after));
}

}  // namespace cairn::plan
