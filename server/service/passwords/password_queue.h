// The queue in which a node's sign-ins wait for their password check. Each distinct wrong password
// delays later attempts for its name and from its address; a right or repeated one doesn't.
//
// An attempt passes two stages. The limits of its name admit it to the cache, and the limit of its
// address admits it to a hash. In both, addresses take turns, and those that have guessed go last.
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

    // The store that has the user, or else the chosen one, which may not exist.
    std::string store_name = {};

    // The store's record of the user. For an unknown name, these aren't set.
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
        delayed,      // it has left the queue unchecked, because of guesses or a full queue
        busy,         // it has left the queue while it waited for the hashes of others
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
        std::string digest;            // the keyed hash
        std::uint64_t retry_key = 0;   // the same for its client's retries
        Clock::time_point arrived_at;  // of the first of those
        int crowd = 0;          // how many waiting attempts had its name or address when it arrived
        Delay of_pair;          // its name at its address
        Delay of_name;          // at all addresses
        Delay of_name_at_home;  // more guesses, only for addresses where the user has signed in
        Delay of_address;
        bool may_use_cache = false;
    };

    // The threads start when they are first needed. With none, the owner calls serve().
    explicit PasswordQueue(unsigned thread_count = default_thread_count());

    // Never waits for a hash. The ticket of a cached password is usually done at once.
    std::shared_ptr<Ticket> submit(PasswordAttempt attempt, Clock::time_point now);
    // Frees the ticket's slot, and returns why it isn't done. A retry keeps its place in the queue,
    // or finds the result of a hash that has begun.
    PasswordVerdict::Kind withdraw(const std::shared_ptr<Ticket>& ticket);
    // Hashes the next attempt that isn't delayed. Returns false if there is none.
    bool serve(Clock::time_point now);

 private:
    struct Remembered {
        std::string digest;
        std::string token;
        std::string salt;
        fsm::Index users_revision = 0;
    };

    // A password that wasn't in the cache, and the limits that have counted it.
    struct Guess {
        Delay of_pair;
        Delay of_name;
        bool is_wrong = false;  // a hash has shown that
    };

    static unsigned default_thread_count();
    std::shared_ptr<Ticket> make_ticket(PasswordAttempt attempt) const;
    void work(const std::stop_token& stop);

    // The caller of these must hold `mutex_`.
    bool is_delayed(const Delay& delay) const;
    void add_debt(const Delay& delay, int steps);
    void advance(Clock::time_point now);
    Clock::time_point& place_of(std::uint64_t key);
    // Returns the limit that would count the guess, or null if the ticket has to wait.
    const Delay* open_limit(const Ticket& ticket) const;
    void admit(Ticket& ticket);
    void finish_from_cache(Ticket& ticket);
    void add_home(const Ticket& ticket);
    void record(const Ticket& ticket, const PasswordVerdict& verdict);
    std::optional<PasswordVerdict> recall(const Ticket& ticket) const;

    const std::string key_;
    const unsigned thread_count_;
    std::mutex mutex_;
    std::condition_variable_any has_work_;
    Clock::time_point now_;
    Clock::time_point prune_at_;
    std::multimap<Clock::time_point, std::shared_ptr<Ticket>> waiting_;  // by arrival
    std::map<std::uint64_t, Clock::time_point> debts_;  // when each is paid off, within 3 minutes
    // The earliest goes first. Addresses, pairs and retries keep theirs while they don't wait.
    std::map<std::uint64_t, Clock::time_point> places_;
    std::set<std::uint64_t> homes_;  // the pairs that have had a right password
    std::map<std::pair<fsm::StoreId, fsm::TokenId>, Remembered> remembered_;
    std::map<std::string, Guess> guesses_;  // by digest
    std::set<std::string> hashing_;         // digests
    std::vector<std::jthread> threads_;     // last, because they use the other members
};

}  // namespace cairn::server
