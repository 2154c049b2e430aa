// Checks passwords, remembers the right ones, and limits wrong guesses.
//
// One guard serves all gateway threads and their hashing threads. It keeps no password, only a
// keyed hash of each password and the resulting token.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "fsm/catalog.h"
#include "fsm/types.h"
#include "server/service/rate_limit.h"

namespace cairn::server {

struct PasswordAttempt {
    std::string name;
    std::string password;
    std::uint64_t address_key = 0;
    bool is_signed_in = false;  // the request also has a valid token of this user
    // Hashing must begin before this time.
    RateLimit::TimePoint deadline = RateLimit::TimePoint::max();

    // The store's record of the user. For an unknown name, only `store` is set.
    fsm::StoreId store = fsm::default_store_id;
    fsm::TokenId user = 0;
    std::string password_hash = {};
    fsm::Index users_revision = 0;
    // These two describe the user's password token. They are empty before the first sign-in.
    std::string token_salt = {};
    std::string token_hash = {};
};

struct PasswordVerdict {
    enum class Kind : std::uint8_t {
        right,
        wrong,
        throttled,  // too many passwords were wrong; this one wasn't checked
        busy,       // too many attempts are waiting, or this one has waited too long
        no_bcrypt,
    };

    Kind kind = Kind::wrong;
    // Set for a right password: the user's existing or new token, and the salt that derives it.
    std::string token = {};
    std::string salt = {};
};

class PasswordGuard {
 public:
    // An attempt that needs a hash. It counts as wrong until verify() finds it right.
    struct Pending {
        PasswordAttempt attempt;
        std::string digest = {};  // the keyed hash
        bool is_counted = false;  // false: the same guess was already waiting
    };

    PasswordGuard();

    // Takes microseconds. If it returns nullopt, the caller must call verify().
    std::optional<PasswordVerdict> admit(Pending& pending);
    // Blocks for one or two hashes. With `gives_up`, it only releases the attempt.
    PasswordVerdict verify(const Pending& pending, bool gives_up = false);

 private:
    struct Remembered {
        std::string digest;
        std::string token;
        std::string salt;
        fsm::Index users_revision = 0;
    };

    // Returns the limit that applies before the cache, and the attempt's key in it.
    std::pair<RateLimit&, std::uint64_t> guess_limit_of(const PasswordAttempt& attempt);
    bool is_address_throttled(const PasswordAttempt& attempt);
    // The caller of these two must hold `mutex_`.
    std::optional<PasswordVerdict> recall(const Pending& pending) const;
    void remember(const Pending& pending, const PasswordVerdict& verdict);
    PasswordVerdict decide(const Pending& pending);

    // Each name has its own limit at each address. Unknown names and signed-in clients have
    // separate tables, so that invented names can't use up the limits of real users.
    RateLimit known_names_;
    RateLimit unknown_names_;
    RateLimit signed_in_users_;
    // These two limit only hashing, not the cache. `addresses_` limits it for each address. Once
    // `all_failures_` is reached, clients that aren't signed in are hashed at idle priority.
    RateLimit addresses_;
    RateLimit all_failures_;

    const std::string key_;
    std::mutex mutex_;
    std::map<std::pair<fsm::StoreId, fsm::TokenId>, Remembered> remembered_;
    // These two have digests: of the attempts that wait for a hash, and of wrong ones.
    std::multiset<std::string> waiting_;
    std::set<std::string> failures_;
};

}  // namespace cairn::server
