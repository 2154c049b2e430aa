// Numbered leases. Each is an ordinary value with a deadline, under a reserved name; its bytes are
// the granted TTL in seconds, as text. Plain functions, for any thread that may use their
// arguments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "fsm/access/tokens.h"
#include "fsm/values/stored.h"

namespace cairn::fsm {

class StateMachine;

using LeaseId = std::int64_t;  // 0: none

// As in etcd. A shorter one is raised, a longer one refused. No deadline is later than ttl_ns_max.
constexpr std::int64_t lease_ttl_s_min = 2;
constexpr std::int64_t lease_ttl_s_max = 9'000'000'000;
// A new leader gives every lease its whole TTL and this much more, which is etcd's default election
// timeout. From version 11 on.
constexpr std::int64_t lease_grace_ns = 1'000'000'000;

// How many keys one lease can have, and one command of the etcd API can delete.
constexpr std::size_t etcd_keys_max(Version version) {
    return version >= etcd_leases_version ? 1'000'000 : 10'000;
}

std::string lease_name(LeaseId id);
// 0 unless lease_name() returns this name.
LeaseId lease_id_of(std::string_view name);
// Within the limits, whatever was written to the value.
std::int64_t granted_ttl_s(const Stored& lease);
// At most ttl_ns_max.
std::int64_t lease_ttl_ns(std::int64_t ttl_s);

// Grants don't cover the reserved names, so leases have a rule of their own. `token` is null in a
// cluster without tokens. Any token that can write something can grant a lease. As in etcd, so can
// any user.
bool may_grant_leases(const Token* token);
// A lease is for tokens with the name of the one that granted it, because tokens get replaced, and
// for those that can write its value. One without an owner, from a user, a migration or the time
// before tokens, is for all that could have granted it.
bool may_use_lease(const Token* token, const Stored& lease);
// From version 11 on, revoking a lease also needs write access to all its keys, as in etcd. So does
// renewing one without an owner, or tying a key to it.
bool may_change_lease(const Token* token, const Stored& lease, bool revokes,
                      const StateMachine& machine);
// How many leases a token can hold. A token whose writes are all limited by max_bytes can't fill
// the store with leases instead: they can take as much again.
std::uint64_t leases_max(const Token& token);

}  // namespace cairn::fsm
