#include "fsm/access/users.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "fsm/access/tokens.h"
#include "fsm/text.h"

namespace cairn::fsm {

namespace {

constexpr std::size_t bcrypt_salt_bytes = 29;
constexpr std::size_t bcrypt_hash_bytes = 60;
constexpr std::size_t bcrypt_head_bytes = 7;  // "$2a$10$"
constexpr int bcrypt_cost_min = 4;
// Each byte of a string counts three times; see user_table_bytes_max.
constexpr std::size_t memory_per_text_byte = 3;

// In the order of authpb::Permission::Type.
constexpr std::array permission_accesses{Access::read, Access::write_only, Access::write};

bool is_bcrypt_text(std::string_view text, std::size_t bytes) {
    const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
    const auto is_base64 = [&](char c) {
        return is_digit(c) || c == '.' || c == '/' || (c >= 'a' && c <= 'z') ||
               (c >= 'A' && c <= 'Z');
    };
    if (text.size() != bytes ||
        !(text.starts_with("$2a$") || text.starts_with("$2b$") || text.starts_with("$2y$")) ||
        !is_digit(text[4]) || !is_digit(text[5]) || text[6] != '$') {
        return false;
    }
    const int cost = 10 * (text[4] - '0') + (text[5] - '0');
    return cost >= bcrypt_cost_min && cost <= bcrypt_cost_max &&
           std::ranges::all_of(text.substr(bcrypt_head_bytes), is_base64);
}

Refusal auth_name_fault(std::string_view name, Refusal if_empty) {
    return name.empty()                                                ? if_empty
           : name.size() > user_name_bytes_max || !is_valid_utf8(name) ? Refusal::auth_name_too_long
                                                                       : Refusal::none;
}

// These estimates decide whether a command is refused, so every build must get the same ones. That
// rules out sizeof.
constexpr std::size_t role_overhead_bytes = 112;
constexpr std::size_t grant_overhead_bytes = 72;
constexpr std::size_t membership_overhead_bytes = 32;

std::size_t memory_of_role(const Role& role) {
    std::size_t bytes = role_overhead_bytes + memory_per_text_byte * role.name.size();
    for (const RangeGrant& grant : role.grants) {
        // The role stores the range once, and its Rights up to twice. Rights also stores an end for
        // a single name.
        const auto& [first, end] = grant.names;
        bytes += memory_per_text_byte *
                 (grant_overhead_bytes + first.size() + std::max(first.size(), end.size()));
    }
    return bytes;
}

std::vector<const RangeGrant*> distinct_grants_of(const std::vector<const Role*>& roles) {
    std::vector<const RangeGrant*> grants;
    for (const Role* const role : roles) {
        for (const RangeGrant& grant : role->grants) {
            grants.push_back(&grant);
        }
    }
    const auto fields = [](const RangeGrant* grant) {
        return std::tie(grant->names.first, grant->names.end, grant->access);
    };
    std::ranges::sort(grants, {}, fields);
    grants.erase(std::ranges::unique(grants, {}, fields).begin(), grants.end());
    return grants;
}

}  // namespace

bool User::has_role(std::string_view role) const {
    return std::binary_search(roles.begin(), roles.end(), role);
}

const User* UserTable::find_user(std::string_view name) const {
    const auto* const found = users_.lower_bound(name);
    return found != nullptr && (*found)->name == name ? found->get() : nullptr;
}

const Role* UserTable::find_role(std::string_view name) const {
    const auto* const found = roles_.lower_bound(name);
    return found != nullptr && (*found)->name == name ? found->get() : nullptr;
}

bool UserTable::has_id(TokenId id) const {
    const TokenId* const found = ids_.lower_bound(id);
    return found != nullptr && *found == id;
}

// Neither limit looks at the merged ranges, which a revocation can split. So a revocation is never
// refused. The memory limit also bounds the time that a change takes.
bool UserTable::derive(User& user) const {
    // Includes the user's two token records and all indexes.
    constexpr std::size_t record_bytes = 2048;
    user.memory_bytes = record_bytes + memory_per_text_byte * user.name.size();
    std::vector<const Role*> roles;
    for (const std::string& name : user.roles) {
        user.memory_bytes += membership_overhead_bytes + memory_per_text_byte * name.size();
        if (const Role* const role = find_role(name)) {
            roles.push_back(role);
        }
    }
    if (roles.size() == 1) {
        user.rights = roles.front()->rights;
    } else {
        const std::vector<const RangeGrant*> grants = distinct_grants_of(roles);
        if (grants.size() > role_grants_max) {
            return false;
        }
        user.rights = std::make_shared<const Rights>(grants);
        for (const Role* const role : roles) {
            user.memory_bytes += memory_of_role(*role);
        }
    }
    if (user.has_role(root_name)) {
        user.rights = std::make_shared<const Rights>(std::array{Grant{"", Access::admin}});
    }
    return true;
}

Refusal UserTable::put_user(User user) {
    if (const Refusal fault = auth_name_fault(user.name, Refusal::no_user_name);
        fault != Refusal::none) {
        return fault;
    }
    if (!derive(user)) {
        return Refusal::too_many_grants;
    }
    remove_user(user.name);
    memory_bytes_ += user.memory_bytes;
    ids_.insert(user.id);
    users_.insert(std::make_shared<const User>(std::move(user)));
    return user_count() > users_max || memory_bytes_ > user_table_bytes_max
               ? Refusal::too_many_users
               : Refusal::none;
}

void UserTable::remove_user(std::string_view name) {
    if (const User* const user = find_user(name)) {
        memory_bytes_ -= user->memory_bytes;
        ids_.erase(user->id);
        users_.erase(name);
    }
}

std::vector<User> UserTable::users_with(std::string_view role) const {
    std::vector<User> found;
    for_each_user([&](const std::shared_ptr<const User>& user) {
        if (user->has_role(role)) {
            found.push_back(*user);
        }
    });
    return found;
}

void UserTable::erase_role(std::string_view name) {
    if (const Role* const role = find_role(name)) {
        memory_bytes_ -= memory_of_role(*role);
        roles_.erase(name);
    }
}

Refusal UserTable::put_role(Role role) {
    if (const Refusal fault = auth_name_fault(role.name, Refusal::no_role_name);
        fault != Refusal::none) {
        return fault;
    }
    if (role.grants.size() > role_grants_max) {
        return Refusal::too_many_grants;
    }
    std::vector<User> members = users_with(role.name);
    erase_role(role.name);
    role.rights = std::make_shared<const Rights>(distinct_grants_of({&role}));
    memory_bytes_ += memory_of_role(role);
    roles_.insert(std::make_shared<const Role>(std::move(role)));
    for (User& user : members) {
        if (const Refusal refusal = put_user(std::move(user)); refusal != Refusal::none) {
            return refusal;
        }
    }
    return memory_bytes_ > user_table_bytes_max ? Refusal::too_many_users : Refusal::none;
}

Refusal UserTable::remove_role(std::string_view name) {
    erase_role(name);
    for (User& user : users_with(name)) {
        std::erase(user.roles, name);
        if (const Refusal refusal = put_user(std::move(user)); refusal != Refusal::none) {
            return refusal;
        }
    }
    return Refusal::none;
}

Refusal UserTable::set_enabled(bool is_enabled) {
    const User* const root = find_user(root_name);
    if (is_enabled && (root == nullptr || !root->has_role(root_name))) {
        return root == nullptr ? Refusal::no_root_user : Refusal::no_root_role;
    }
    is_enabled_ = is_enabled;
    return Refusal::none;
}

void UserTable::encode(server::v1::UserTable& message) const {
    for_each_user([&message](const std::shared_ptr<const User>& user) {
        server::v1::UserTable::User& added = *message.add_users();
        added.set_id(user->id);
        encode_user(*user, *added.mutable_user());
    });
    for_each_role([&message](const auto& role) { encode_role(*role, *message.add_roles()); });
    message.set_is_enabled(is_enabled_);
    message.set_revision(revision());
}

std::optional<UserTable> UserTable::decode(const server::v1::UserTable& message) {
    UserTable table;
    for (const authpb::Role& each : message.roles()) {
        std::optional<Role> role = decode_role(each);
        if (!role || table.put_role(std::move(*role)) != Refusal::none) {
            return std::nullopt;
        }
    }
    for (const server::v1::UserTable::User& each : message.users()) {
        std::optional<User> user = decode_user(each.user(), each.id());
        if (!user || each.id() == 0 || table.has_id(each.id()) ||
            table.put_user(std::move(*user)) != Refusal::none) {
            return std::nullopt;
        }
    }
    table.revision_ = message.revision();
    return table.set_enabled(message.is_enabled()) == Refusal::none
               ? std::optional(std::move(table))
               : std::nullopt;
}

std::optional<RangeGrant> decode_grant(const authpb::Permission& message) {
    const NameRange names = range_of(message);
    // The end of a range can be one byte longer than any name.
    if (!authpb::Permission::Type_IsValid(message.permtype()) || names.first.empty() ||
        !names.ends_after(names.first) ||
        std::max(names.first.size(), names.end.size()) > any_name_bytes_max + 1) {
        return std::nullopt;
    }
    return RangeGrant{{message.key(), message.range_end()},
                      permission_accesses.at(static_cast<std::size_t>(message.permtype()))};
}

void encode_grant(const RangeGrant& grant, authpb::Permission& message) {
    message.set_permtype(static_cast<authpb::Permission::Type>(
        std::ranges::find(permission_accesses, grant.access) - permission_accesses.begin()));
    message.set_key(grant.names.first);
    message.set_range_end(grant.names.end);
}

std::optional<Role> decode_role(const authpb::Role& message) {
    Role role{message.name()};
    for (const authpb::Permission& permission : message.keypermission()) {
        std::optional<RangeGrant> grant = decode_grant(permission);
        if (!grant) {
            return std::nullopt;
        }
        role.grants.push_back(std::move(*grant));
    }
    return role;
}

void encode_role(const Role& role, authpb::Role& message) {
    message.set_name(role.name);
    for (const RangeGrant& grant : role.grants) {
        encode_grant(grant, *message.add_keypermission());
    }
}

std::optional<User> decode_user(const authpb::User& message, TokenId id) {
    User user{.id = id,
              .name = message.name(),
              .password_hash = message.options().no_password() ? "" : message.password(),
              .takes_password = !message.options().no_password(),
              .roles = {message.roles().begin(), message.roles().end()}};
    const bool is_valid =
        (user.password_hash.empty() || is_bcrypt_hash(user.password_hash)) &&
        std::ranges::adjacent_find(user.roles, std::greater_equal<>()) == user.roles.end();
    return is_valid ? std::optional(std::move(user)) : std::nullopt;
}

void encode_user(const User& user, authpb::User& message) {
    message.set_name(user.name);
    message.set_password(user.password_hash);
    for (const std::string& role : user.roles) {
        message.add_roles(role);
    }
    message.mutable_options()->set_no_password(!user.takes_password);
}

bool is_bcrypt_salt(std::string_view text) {
    return is_bcrypt_text(text, bcrypt_salt_bytes);
}

bool is_bcrypt_hash(std::string_view text) {
    return is_bcrypt_text(text, bcrypt_hash_bytes);
}

std::string author_name(std::string_view user_name) {
    if (user_name.size() <= token_name_bytes_max && valid_name(user_name)) {
        return std::string(user_name);
    }
    std::string name;
    while (!user_name.empty()) {
        const std::string_view character = user_name.substr(0, decode_utf8(user_name).size_bytes);
        if (name.size() + character.size() > token_name_bytes_max) {
            break;
        }
        name += character == "." || valid_name(character) ? character : "_";
        user_name.remove_prefix(character.size());
    }
    return valid_name(name) ? name : "_" + name;  // "." or ".."
}

}  // namespace cairn::fsm
