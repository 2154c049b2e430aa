// etcd's users and roles. They are a part of a store's token table (tokens.h), and are shared and
// copied by its rules. Users have no effect until authentication is enabled. Since cluster
// version 22.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/access/rights.h"
#include "fsm/shared_set.h"
#include "fsm/types.h"

namespace authpb {
class Permission;
class Role;
class User;
}  // namespace authpb
namespace cairn::server::v1 {
class UserTable;
}

namespace cairn::fsm {

// The name of the user that must exist while authentication is enabled, and of the role that grants
// Access::admin. That role can be granted even if it wasn't added.
inline constexpr std::string_view root_name = "root";

constexpr std::size_t user_name_bytes_max = 256;  // also for roles
constexpr std::size_t users_max = 10'000;
constexpr std::size_t role_grants_max = 1'000;  // also the limit for all roles of one user together
// The limit for UserTable::memory_bytes(). That estimate is at least three times the encoded size,
// so the users fit into token_table_bytes_max even with the maximum number of tokens.
constexpr std::size_t user_table_bytes_max = std::size_t{32} << 20;
// Each step doubles the time of a sign-in. Cost 14 takes more than a second.
constexpr int bcrypt_cost_max = 14;

struct Role {
    std::string name;
    std::vector<RangeGrant> grants = {};  // sorted by the start of their ranges
    SharedRights rights = nullptr;        // the table derives it
};

struct User {
    bool has_role(std::string_view role) const;

    TokenId id = 0;
    std::string name;
    std::string password_hash = {};  // bcrypt hash; empty: the user can't sign in with a password
    bool takes_password = true;      // false: it was added without one, and never gets one
    std::vector<std::string> roles = {};  // sorted
    // The table derives these two.
    SharedRights rights = nullptr;
    std::size_t memory_bytes = 0;
};

class UserTable {
 public:
    // These return null if there is none. The results are valid until the table changes.
    const User* find_user(std::string_view name) const;
    const Role* find_role(std::string_view name) const;
    bool has_id(TokenId id) const;
    // Both call `use` with a shared pointer, in the order of the names.
    void for_each_user(const auto& use) const { users_.for_each(use); }
    void for_each_role(const auto& use) const { roles_.for_each(use); }

    std::size_t user_count() const { return users_.size(); }
    std::size_t role_count() const { return roles_.size(); }
    bool empty() const { return user_count() + role_count() == 0; }
    bool is_enabled() const { return is_enabled_; }
    // The index of the last change, or 0 if the table is empty.
    Index revision() const { return empty() ? 0 : revision_; }
    // An estimate. It includes the records that the token table has for the users.
    std::size_t memory_bytes() const { return memory_bytes_; }

    // The next five change a copy that isn't published yet. After a refusal, discard the copy.

    // Adds or replaces a user. No other user may have the same id.
    [[nodiscard]] Refusal put_user(User user);
    // Adds or replaces a role, and gives its users their new rights.
    [[nodiscard]] Refusal put_role(Role role);
    void remove_user(std::string_view name);
    // Also takes the role from its users.
    [[nodiscard]] Refusal remove_role(std::string_view name);
    [[nodiscard]] Refusal set_enabled(bool is_enabled);
    void set_revision(Index index) { revision_ = index; }

    void encode(server::v1::UserTable& message) const;
    // Returns none if the message breaks a rule or a limit.
    static std::optional<UserTable> decode(const server::v1::UserTable& message);

 private:
    struct NameOf {
        std::string_view operator()(const auto& item) const { return item->name; }
    };

    std::vector<User> users_with(std::string_view role) const;
    void erase_role(std::string_view name);
    // Sets the user's rights and memory. Returns false if it has too many grants.
    bool derive(User& user) const;

    SharedSet<std::shared_ptr<const User>, NameOf> users_;
    SharedSet<std::shared_ptr<const Role>, NameOf> roles_;
    SharedSet<TokenId> ids_;
    bool is_enabled_ = false;
    Index revision_ = 0;
    std::size_t memory_bytes_ = 0;
};

// These convert from and to etcd's messages. The decoders return nullopt for an invalid record: an
// unknown access, an empty range, or a hash that is_bcrypt_hash() rejects.
std::optional<RangeGrant> decode_grant(const authpb::Permission& message);
std::optional<Role> decode_role(const authpb::Role& message);
std::optional<User> decode_user(const authpb::User& message, TokenId id);
void encode_grant(const RangeGrant& grant, authpb::Permission& message);
void encode_role(const Role& role, authpb::Role& message);
void encode_user(const User& user, authpb::User& message);

// A salt is the start of a bcrypt hash: the version, a cost up to bcrypt_cost_max, and the
// random part.
bool is_bcrypt_salt(std::string_view text);
bool is_bcrypt_hash(std::string_view text);

// Returns the user's name for the history and for logs. A name that is invalid for a token is
// truncated, and its slashes and control characters become "_".
std::string author_name(std::string_view user_name);

}  // namespace cairn::fsm
