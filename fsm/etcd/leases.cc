#include "fsm/etcd/leases.h"

#include <algorithm>
#include <charconv>
#include <cstddef>

#include "fsm/state_machine.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

namespace {

constexpr std::string_view lease_digits = "0123456789abcdef";
constexpr std::size_t lease_digit_count = 16;

bool allows_writes(const Grant& grant) {
    return grant.access == Access::write || grant.access == Access::admin;
}

}  // namespace

std::string lease_name(LeaseId id) {
    std::string name(reserved_prefix);
    for (std::size_t digit = lease_digit_count; digit-- > 0;) {
        name += lease_digits[static_cast<std::uint64_t>(id) >> (4 * digit) & 0xfU];
    }
    return name;
}

LeaseId lease_id_of(std::string_view name) {
    if (name.size() != reserved_prefix.size() + lease_digit_count || !is_reserved(name) ||
        name.find_first_not_of(lease_digits, reserved_prefix.size()) != std::string_view::npos) {
        return 0;
    }
    std::uint64_t id = 0;
    std::from_chars(name.data() + reserved_prefix.size(), name.data() + name.size(), id, 16);
    return static_cast<LeaseId>(id);
}

std::int64_t granted_ttl_s(const Stored& lease) {
    const std::string_view text = *lease.bytes();
    std::int64_t ttl_s = 0;
    std::from_chars(text.data(), text.data() + text.size(), ttl_s);
    return std::clamp(ttl_s, lease_ttl_s_min, lease_ttl_s_max);
}

std::int64_t lease_ttl_ns(std::int64_t ttl_s) {
    constexpr std::int64_t ns_per_s = 1'000'000'000;
    return std::min(ttl_s, ttl_ns_max / ns_per_s) * ns_per_s;
}

bool may_grant_leases(const Token* token) {
    return token == nullptr || (token->kind != Token::Kind::login &&
                                (token->user || std::ranges::any_of(token->grants, allows_writes)));
}

bool may_use_lease(const Token* token, const Stored& lease) {
    if (token == nullptr || token->allows({Access::write, lease.name()})) {
        return true;
    }
    const std::string_view owner = lease.attribution().author();
    return may_grant_leases(token) && (owner.empty() || (!token->user && owner == token->name));
}

bool may_change_lease(const Token* token, const Stored& lease, bool revokes,
                      const StateMachine& machine) {
    const bool needs_keys = token != nullptr && machine.version() >= etcd_leases_version &&
                            (revokes || lease.attribution().author().empty());
    return may_use_lease(token, lease) &&
           (!needs_keys || machine.leases().may_write_tied(*token, lease.name()));
}

std::uint64_t leases_max(const Token& token) {
    constexpr std::uint64_t lease_bytes = value_overhead_bytes + 32;
    std::uint64_t count = 0;
    for (const Grant& grant : token.grants) {
        if (allows_writes(grant) && grant.max_bytes == 0) {
            return UINT64_MAX;
        }
        count += grant.max_bytes / lease_bytes;
    }
    return token.user ? UINT64_MAX : count;
}

}  // namespace cairn::fsm
