// The queue in which a node's sign-ins wait for their password check. Each distinct wrong password
// delays later attempts; a right or repeated one doesn't.
//
// For any thread. After a check, it keeps only a keyed hash of the password, and the token.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "fsm/stores/catalog.h"
#include "fsm/types.h"

namespace cairn::server {

struct PasswordAttempt {
    std::string name;
    std::string password;
    std::uint64_t address_key = 0;
    bool is_signed_in = false;  // the request also has a valid token of this user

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
        wrong_again,  // known without a hash
        busy,         // the attempt has left the queue unchecked
        no_bcrypt,
    };

    Kind kind = Kind::wrong;
    // Set for a right password: the user's existing or new token, and the salt that derives it.
    std::string token = {};
    std::string salt = {};
};

class PasswordQueue {
 public:
    using Clock = std::chrono::steady_clock;
    static constexpr std::size_t waiting_max = 1024;

    // Each guess adds `step` to the debt of `key`, which time pays off. Attempts wait while that
    // debt is at least `limit`.
    struct Delay {
        std::uint64_t key = 0;
        Clock::duration step{};
        Clock::duration limit{};
    };

    struct Ticket {
        std::atomic<bool> is_done = false;
        PasswordVerdict verdict;  // readable once `is_done` is set

        // The rest belongs to the queue.
        PasswordAttempt attempt;
        std::string digest;  // the keyed hash
        Delay of_name;       // at this address; it comes before the cache
        Delay of_address;    // these two come before a hash
        Delay of_node;
        bool may_use_cache = false;
    };

    // The threads start when they are first needed. With none, the owner calls serve().
    explicit PasswordQueue(unsigned thread_count = default_thread_count());

    // Never waits for a hash. The ticket of a cached password is usually done at once.
    std::shared_ptr<Ticket> submit(PasswordAttempt attempt, Clock::time_point now);
    // Frees the ticket's slot. A hash that has begun goes on, and a retry finds its result.
    void withdraw(const std::shared_ptr<Ticket>& ticket);
    // Hashes the first attempt that isn't delayed. Returns false if there is none.
    bool serve(Clock::time_point now);

 private:
    struct Remembered {
        std::string digest;
        std::string token;
        std::string salt;
        fsm::Index users_revision = 0;
    };

    static unsigned default_thread_count();
    std::shared_ptr<Ticket> make_ticket(PasswordAttempt attempt) const;
    void work(const std::stop_token& stop);

    // The caller of these must hold `mutex_`.
    bool is_delayed(const Delay& delay) const;
    void add_debt(const Delay& delay, int steps);
    void advance(Clock::time_point now);
    bool finish_from_cache(Ticket& ticket);
    std::optional<PasswordVerdict> recall(const Ticket& ticket) const;
    void remember(const Ticket& ticket, const PasswordVerdict& verdict);

    const std::string key_;
    const unsigned thread_count_;
    std::mutex mutex_;
    std::condition_variable_any has_work_;
    Clock::time_point now_;
    Clock::time_point prune_at_;
    std::multimap<Clock::time_point, std::shared_ptr<Ticket>> waiting_;
    std::map<std::uint64_t, Clock::time_point> debts_;  // when each is paid off, within 2 minutes
    std::map<std::pair<fsm::StoreId, fsm::TokenId>, Remembered> remembered_;
    // The digests of counted guesses, and whether a hash has found them wrong.
    std::map<std::string, bool> guesses_;
    std::set<std::string> hashing_;      // digests
    std::vector<std::jthread> threads_;  // last, because they use the other members
};

}  // namespace cairn::server
