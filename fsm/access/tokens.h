// Access tokens: who may read and write which names. Part of the replicated state.
//
// A table never changes once it is published: every change makes a new one, which the gateways
// share. The two have most of their memory in common. Deterministic. Only hashes of tokens are
// stored, so that nobody can log in with a backup.
//
// Authentication is on as soon as the table has a token, or its users are enabled. Then it always
// has a permanent token of an administrator or the user root, so that it can't lock everybody out.
//
// Other stores than the default one are administered by the cluster's administrators, whom their
// tables don't know. The gateway checks those, and their commands have no sender.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "fsm/access/claims.h"
#include "fsm/access/rights.h"
#include "fsm/access/users.h"
#include "fsm/shared_set.h"
#include "fsm/types.h"

namespace cairn::server::v1 {
class Grant;
class Token;
class TokenTable;
}  // namespace cairn::server::v1

namespace cairn::fsm {

constexpr std::size_t token_hash_bytes = 32;  // SHA-256
constexpr std::size_t token_name_bytes_max = 100;
constexpr std::size_t token_certificate_bytes_max = 256;
constexpr std::size_t token_grants_max = 16;
constexpr std::size_t token_prefix_bytes_max = 1024;  // of all its grants together
constexpr std::size_t tokens_max = 10'000;            // without users and their password tokens
// Limit for encode(). Operators' tokens may exceed tokens_max.
constexpr std::size_t token_table_bytes_max = std::size_t{32} << 20;
// Sessions and sign-ins of one token; the oldest end when there are more.
constexpr std::size_t token_children_max = 32;
constexpr std::size_t token_claims_max = 8;
constexpr std::size_t token_claim_bytes_max = 1024;  // of all its claims together
constexpr std::size_t identity_matches_max = 256;

// Remembered of each kind, see TokenTable::is_revoked().
constexpr std::size_t revoked_tokens_max = 10'000;

struct Token {
    enum class Kind : std::uint8_t {
        token = 0,
        login = 1,     // a browser's cookie, which can only create sessions
        session = 2,   // works like the token that signed in, for a short time
        user = 3,      // stands for an enabled user; it has no secret, and isn't stored
        password = 4,  // what the password of its parent, a user, is exchanged for
        // An outside identity. The table has those of people who have signed in; that of a JWT
        // comes from TokenTable::identity_of().
        identity = 5,
    };
    // The tokens that are bound to an identity's claims, oldest first.
    using Bound = std::vector<std::shared_ptr<const Token>>;

    TokenId id = 0;
    Kind kind = Kind::token;
    TokenId parent = 0;  // it ends with this token; 0 for Kind::token, user and identity
    std::string hash;
    std::string name;  // for people
    // Empty if it belongs to a user. With `bound`, the table derives them.
    std::vector<Grant> grants;
    std::int64_t deadline_ns = 0;  // log time; 0: permanent
    Index index = 0;               // log index of the command that created it
    bool is_from_file = false;     // a node has it in --admin-token-file; since cluster version 7
    // Client certificates with this common name have its rights. Empty: none. Since version 10.
    std::string certificate = {};
    std::string salt = {};  // Kind::password: bcrypt makes the secret of this and the password
    // The rest is since cluster version 26. A Kind::token with an issuer has no secret, and applies
    // to each identity of that issuer that has all of its claims.
    std::string issuer = {};
    Claims claims = {};
    std::vector<TokenId> matches = {};  // Kind::identity: the ids of `bound`, sorted
    std::uint64_t revision = 0;         // the number of its updates

    // The table derives these three. A token shares them with its parent.
    SharedRights rights = nullptr;
    std::shared_ptr<const User> user = nullptr;    // null unless it is a user or belongs to one
    std::shared_ptr<const Bound> bound = nullptr;  // likewise for an identity

    bool is_bound() const { return kind == Kind::token && !issuer.empty(); }
    // These two are only for the tokens of a table. A login may do nothing.
    bool allows(const NameUse& use) const { return kind != Kind::login && rights->allows(use); }
    bool allows(Access access) const { return allows(NameUse::of_prefix(access, {})); }
    // Whether its own grants say so, which those of a user's tokens never do.
    bool is_permanent_admin() const;
};

// The ids of the latest revoked_tokens_max, oldest first.
class RevokedTokens {
 public:
    bool contains(TokenId id) const;
    const std::vector<TokenId>& ids() const { return *ids_; }
    void add(TokenId id);
    void remove(TokenId id);

 private:
    friend class TokenTable;
    using Ids = std::vector<TokenId>;
    std::shared_ptr<const Ids> ids_ = std::make_shared<const Ids>();  // shared by copies
};

class TokenTable {
 public:
    // Null if there is none. Valid as long as the table.
    const Token* find(TokenId id) const;
    // Null if there is none. No two tokens have the same one.
    const Token* find_by_certificate(std::string_view common_name) const;
    // Calls `use` with each pair of a common name and its token's id.
    void for_each_certificate(const auto& use) const { by_certificate_.for_each(use); }
    // Whether a token or a user has it, even a user that isn't enabled.
    bool is_id_taken(TokenId id) const { return find(id) != nullptr || users_.has_id(id); }
    // The token or user that `id` is, or has signed in with; 0: none.
    TokenId owner_of(TokenId id) const;
    // The same for idempotency keys and limits, where an identity with a JWT owns what it sends.
    TokenId account_of(TokenId sender) const;
    // The ids of the tokens that apply to an identity, sorted. Its cost depends on the claims.
    std::vector<TokenId> matches_of(std::string_view issuer, const Claims& claims) const;
    // A token with the rights of those of `matches` that are still bound; null if none is.
    std::shared_ptr<const Token> identity_of(TokenId id, std::string_view name,
                                             std::span<const TokenId> matches) const;
    // In the order of their ids. O(n).
    std::vector<const Token*> tokens() const;
    std::size_t size() const { return tokens_.size(); }
    // Whether it has no token, no user and no role.
    bool empty() const { return size() == 0 && users_.empty(); }
    // Whether it has a token or its users are enabled. For the default store, this protects the
    // whole cluster.
    bool requires_credentials() const { return size() > 0; }
    // Whether there are tokens of Kind::token.
    bool has_ordinary_tokens() const;
    // The number that tokens_max limits.
    std::size_t limited_size() const { return size() - user_records_; }
    const UserTable& users() const { return users_; }
    // Null if there is none, or if the users aren't enabled.
    const Token* find_user(std::string_view name) const;
    // Null until the user has signed in with its current password.
    const Token* password_token_of(TokenId user) const;
    // What it takes with its indexes, estimated.
    std::size_t memory_bytes() const {
        return memory_bytes_ + users_.memory_bytes() +
               sizeof(TokenId) * revoked_others_.ids().size();
    }
    // Whether it is of another store than the default one.
    bool is_of_store() const { return is_of_store_; }
    // Whether this sender (0: none) may do everything without a token of the table.
    bool trusts(TokenId sender) const {
        return is_of_store_ ? sender == 0 : !requires_credentials();
    }
    // The next deadline, or 0 if nothing expires.
    std::int64_t next_deadline_ns() const;

    // Such a token can't be created again. Those from files are remembered apart, so that no number
    // of other revocations brings one back.
    bool is_revoked(TokenId id) const;
    const RevokedTokens& revoked_from_files() const { return revoked_from_files_; }
    const RevokedTokens& revoked_others() const { return revoked_others_; }

    // Changes, on a copy that isn't published yet, while the original is alive. `token` is valid
    // (is_valid_token) and new. If its parent has too many children, the oldest ends.
    void add(Token token);
    // Replaces the token with this id, which is a Kind::token. Its sessions and the identities that
    // it applies to get the new rights.
    void update(Token token);
    // Also removes what ends with it.
    void remove(TokenId id);
    // `id` isn't in the table and isn't revoked yet.
    void remember_revoked(TokenId id, bool is_from_file);
    // `id` is in the table.
    void mark_from_file(TokenId id);
    // Also ends the tokens of users that are gone, disabled or have another password, and gives
    // the others their new rights. O(users).
    void set_users(UserTable users);
    // Removes the users and roles, too. What was revoked stays revoked. Afterwards it is a table of
    // the default store.
    void remove_all();
    // The table of a new store that has these tokens and users, without their sessions. `index` and
    // `time_ns` are those of its first state; `from_ns` is the time of the state that has this
    // table.
    TokenTable for_store(Index index, std::int64_t time_ns, std::int64_t from_ns) const;
    // Ends the oldest sessions and sign-ins until `count` more tokens fit, if that is possible.
    void make_room(std::size_t count);
    void expire(std::int64_t time_ns);
    // Whether an administrator could still log in without this token.
    bool can_spare(TokenId id) const;

    // For snapshots: the same bytes for the same table. decode() returns none for anything that
    // encode() doesn't write.
    std::string encode() const;
    static std::optional<TokenTable> decode(std::string_view bytes);

 private:
    using Entry = std::pair<TokenId, std::shared_ptr<const Token>>;
    struct IdOf {
        TokenId operator()(const Entry& entry) const { return entry.first; }
    };
    using Child = std::tuple<TokenId, Index, TokenId>;  // its parent, index and id

    // Its parent, if it has one, is in the table. An identity without `bound` is derived first.
    void insert(Token token);
    // Replaces a token and its descendants by copies with the rights of `user`.
    void update_user(TokenId id, const std::shared_ptr<const User>& user);
    // Replaces a token, and its descendants by copies with its grants and within its deadline.
    void replace(Token token);
    // Sets the matches, `bound`, grants and rights of an identity from the tokens that remain.
    void derive(Token& identity) const;
    // Updates the identities that this token applies to, and ends those that have no other.
    void follow_bound(TokenId id);
    // Only this one, which is in the table.
    void erase(TokenId id);
    // Oldest first.
    std::vector<TokenId> children_of(TokenId parent) const;
    // Whether the parent of this token could have created it.
    bool has_valid_parent(const Token& token) const;

    SharedSet<Entry, IdOf> tokens_;
    SharedSet<std::pair<std::string, TokenId>> by_certificate_;
    SharedSet<std::pair<std::string, TokenId>> by_claims_;  // bound tokens, by issuer and claims
    SharedSet<std::pair<TokenId, TokenId>> identities_;     // by each of their matches
    SharedSet<Child> children_;  // also the identities, by a hash of their name
    SharedSet<std::pair<Index, TokenId>> children_by_age_;
    SharedSet<std::pair<std::int64_t, TokenId>> deadlines_;
    UserTable users_;
    std::size_t user_records_ = 0;  // of Kind::user and Kind::password
    std::size_t permanent_admins_ = 0;
    std::size_t memory_bytes_ = 0;
    bool is_of_store_ = false;
    RevokedTokens revoked_from_files_;
    RevokedTokens revoked_others_;
};

using SharedTokens = std::shared_ptr<const TokenTable>;

// Whether the fields of a new token are within the limits and fit together: a hash, a printable
// name, valid prefixes, prefixes only for reading and writing, max_bytes only for writing, and a
// deadline for sessions and sign-ins.
bool is_valid_token(const Token& token);

bool can_be_parent(Token::Kind parent, Token::Kind child);

// The cluster version that its grants and certificate need; 0: any that has tokens.
Version version_of_grants(const Token& token);

// Limited by token_prefix_bytes_max.
std::size_t prefix_bytes(const std::vector<Grant>& grants);

// The id of a token with this hash.
TokenId token_id_of(std::string_view hash);

Grant decode_token_grant(const server::v1::Grant& message);
void encode_token_grant(const Grant& grant, server::v1::Grant& message);
// It leaves out what the table derives.
void encode_token(const Token& token, server::v1::Token& message);
Token decode_token(const server::v1::Token& message);

}  // namespace cairn::fsm
