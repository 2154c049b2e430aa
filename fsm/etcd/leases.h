// Numbered leases. Each is an ordinary value with a deadline, under a reserved name; its bytes are
// the granted TTL in seconds, as text. Plain functions, for any thread that may use their
// arguments.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "fsm/stored.h"
#include "fsm/tokens.h"

namespace cairn::fsm {

using LeaseId = std::int64_t;  // 0: none

// As in etcd. A shorter one is raised, a longer one refused. No deadline is later than ttl_ns_max.
constexpr std::int64_t lease_ttl_s_min = 2;
constexpr std::int64_t lease_ttl_s_max = 9'000'000'000;

std::string lease_name(LeaseId id);
// 0 unless lease_name() returns this name.
LeaseId lease_id_of(std::string_view name);
// Within the limits, whatever was written to the value.
std::int64_t granted_ttl_s(const Stored& lease);

// Grants don't cover the reserved names, so leases have a rule of their own. `token` is null in a
// cluster without tokens. Any token that can write something can grant a lease.
bool may_grant_leases(const Token* token);
// To tie values to it, renew, revoke or see it: with the name of the token that granted it, because
// tokens get replaced, or with the right to write its value. A lease from before there were tokens
// is for all who could have granted it.
bool may_use_lease(const Token* token, const Stored& lease);
// How many leases it can hold. A token whose writes are all limited by max_bytes can't fill the
// store with leases instead: they can take as much again.
std::uint64_t leases_max(const Token& token);

}  // namespace cairn::fsm
