#include "server/service/passwords/password_queue.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/access/users.h"
#include "server/base/token_text.h"
#include "server/service/passwords/bcrypt.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace std::chrono_literals;
using PasswordTicket = std::shared_ptr<PasswordQueue::Ticket>;
using Verdict = PasswordVerdict::Kind;

constexpr int cheapest_cost = 4;
constexpr int guesses_at_once = 20;

std::string hash_of(const std::string& password) {
    return bcrypt(password, bcrypt_salt(cheapest_cost).value()).value();
}

PasswordAttempt attempt_of(const std::string& name, fsm::TokenId id) {
    return {.name = name,
            .password = "secret",
            .address_key = 1,
            .user = id,
            .password_hash = hash_of("secret"),
            .users_revision = 5};
}

PasswordAttempt with_password(PasswordAttempt attempt, std::string password) {
    attempt.password = std::move(password);
    return attempt;
}

PasswordAttempt from_address(PasswordAttempt attempt, std::uint64_t address_key) {
    attempt.address_key = address_key;
    return attempt;
}

// A queue without threads, on a virtual clock.
struct Guard {
    PasswordTicket submit(const PasswordAttempt& attempt) { return queue.submit(attempt, now); }
    // Returns the number of hashed attempts.
    int serve(std::chrono::seconds time = 0s) {
        int count = 0;
        for (const auto end = now + time;; now += 1s) {
            while (queue.serve(now)) {
                ++count;
            }
            if (now == end) {
                return count;
            }
        }
    }
    // Like a client that leaves if it is delayed.
    PasswordVerdict check(const PasswordAttempt& attempt) {
        const PasswordTicket ticket = submit(attempt);
        has_hashed = serve() > 0;
        return ticket->is_done ? ticket->verdict : PasswordVerdict{queue.withdraw(ticket)};
    }
    // Signs in for the first time, and adds what the store then has.
    std::string sign_in(PasswordAttempt& attempt) {
        const PasswordVerdict verdict = check(attempt);
        REQUIRE(verdict.kind == Verdict::right);
        attempt.token_salt = verdict.salt;
        attempt.token_hash = token_hash(verdict.token);
        return verdict.token;
    }
    std::vector<PasswordTicket> guess(const PasswordAttempt& right, std::size_t count) {
        std::vector<PasswordTicket> tickets(count);
        std::ranges::generate(
            tickets, [&] { return submit(with_password(right, std::to_string(++guesses))); });
        return tickets;
    }

    PasswordQueue queue{0};
    PasswordQueue::Clock::time_point now{1h};
    int guesses = 0;
    bool has_hashed = false;
};

TEST_CASE("passwords: bcrypt gives the published hash, in the form that the store accepts") {
    const std::string known = "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
    CHECK(bcrypt("U*U", known) == known);
    CHECK(bcrypt("U*V", known) != known);
    const std::string salt = bcrypt_salt(cheapest_cost).value();
    CHECK(fsm::is_bcrypt_salt(salt));
    CHECK(salt != bcrypt_salt(cheapest_cost));
    CHECK(bcrypt_cost_of(salt) == cheapest_cost);
    CHECK(fsm::is_bcrypt_hash(bcrypt(std::string(password_bytes_max, 'p'), salt).value()));
}

TEST_CASE("passwords: every node derives the same token, and only from the right password") {
    PasswordAttempt alice = attempt_of("alice", 7);
    const PasswordAttempt first = alice;
    const std::string token = Guard().sign_in(alice);
    CHECK(is_password_token_text(token));
    CHECK(is_token_text(token));
    // A backup has the hash, which must not lead to the token.
    CHECK_FALSE(alice.password_hash.starts_with(alice.token_salt));
    CHECK(Guard().check(alice).token == token);
    CHECK(Guard().check(first).token != token);

    for (const std::string& wrong : {std::string(), std::string("secre"), std::string("Secret"),
                                     std::string("secret\0x", 8), alice.password_hash}) {
        CAPTURE(wrong);
        for (const PasswordAttempt& attempt : {first, alice}) {
            const PasswordVerdict verdict = Guard().check(with_password(attempt, wrong));
            CHECK(verdict.kind == Verdict::wrong);
            CHECK(verdict.token.empty());
        }
    }
}

TEST_CASE("passwords: an unknown name and a user without a password take a hash, too") {
    Guard node;
    CHECK(node.check({.name = "nobody", .password = "secret"}).kind == Verdict::wrong);
    CHECK(node.has_hashed);
    CHECK(node.check({.name = "host", .password = "", .user = 8}).kind == Verdict::wrong);
    CHECK(node.has_hashed);
}

TEST_CASE("passwords: the cache has a right password until the password or its token changes") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    PasswordAttempt unstored = alice;
    const std::string token = node.sign_in(alice);
    CHECK(node.has_hashed);
    for (int i = 0; i < 5 * guesses_at_once; ++i) {
        REQUIRE(node.check(i % 2 == 0 ? alice : unstored).token == token);
        REQUIRE_FALSE(node.has_hashed);
    }
    CHECK(node.check(with_password(alice, "other")).kind == Verdict::wrong);

    SUBCASE("a new password") {
        unstored.password_hash = hash_of("other");
        CHECK(node.check(unstored).kind == Verdict::wrong);
    }
    SUBCASE("a token that has ended doesn't come back") {
        ++unstored.users_revision;
        const PasswordVerdict verdict = node.check(unstored);
        CHECK(verdict.kind == Verdict::right);
        CHECK(verdict.token != token);
    }
    SUBCASE("another node has stored its token first") {
        const std::string stored = Guard().sign_in(unstored);
        CHECK(node.check(unstored).token == stored);
    }
    SUBCASE("a user of another store with the same name and id") {
        unstored.store = 9;
        CHECK(node.check(unstored).token != token);
    }
}

TEST_CASE("passwords: after 20 guesses, one is checked in 5 seconds, also with a stolen token") {
    for (const bool is_signed_in : {false, true}) {
        Guard node;
        PasswordAttempt alice = attempt_of("alice", 7);
        const std::string token = node.sign_in(alice);
        alice.is_signed_in = is_signed_in;
        node.guess(alice, 40);
        const PasswordTicket right = node.submit(from_address(alice, is_signed_in ? 2 : 1));
        CHECK(node.serve() == guesses_at_once);
        CHECK(node.serve(50s) == 10);
        CHECK_FALSE(right->is_done);
        node.serve(55s);
        CHECK(right->verdict.token == token);
    }
}

TEST_CASE("passwords: a guesser that leaves early learns no more from the cache") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    node.sign_in(alice);
    for (const PasswordTicket& ticket : node.guess(alice, 100)) {
        node.queue.withdraw(ticket);
    }
    CHECK(node.check(alice).kind == Verdict::delayed);
    CHECK(node.serve(5s) == 0);
    CHECK(node.check(alice).kind == Verdict::right);
}

TEST_CASE("passwords: repeated attempts take one hash, and delay nobody") {
    Guard node;
    const PasswordAttempt alice = attempt_of("alice", 7);
    std::vector<PasswordTicket> right;
    for (int i = 0; i < 5 * guesses_at_once; ++i) {
        node.queue.withdraw(node.submit(alice));
        node.submit(with_password(alice, "old"));
        right.push_back(node.submit(alice));
    }
    CHECK(node.serve() == 2);
    for (const PasswordTicket& ticket : right) {
        REQUIRE(node.check(with_password(alice, "old")).kind == Verdict::wrong_again);
        REQUIRE(ticket->verdict.kind == Verdict::right);
    }
    CHECK(node.check(alice).kind == Verdict::right);
}

TEST_CASE("passwords: right passwords cause no delay") {
    Guard node;
    for (fsm::TokenId id = 1; id <= 100; ++id) {
        node.submit(attempt_of(std::to_string(id), id));
    }
    CHECK(node.serve() == 100);
}

TEST_CASE("passwords: a guesser that fills the queue loses its own slots") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    Guard().sign_in(alice);
    node.guess(alice, guesses_at_once);
    node.serve();
    const auto guesses = node.guess(alice, PasswordQueue::waiting_max + 1);
    CHECK(guesses.back()->verdict.kind == Verdict::delayed);
    SUBCASE("another name") {
        alice = attempt_of("bob", 8);
    }
    SUBCASE("another address") {
        alice.address_key = 2;
    }
    SUBCASE("a signed-in client") {
        alice.is_signed_in = true;
    }
    CHECK(node.check(alice).kind == Verdict::right);
}

TEST_CASE("passwords: an address that guesses for many names waits for hashes, not for the cache") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    node.sign_in(alice);
    for (fsm::TokenId id = 100; id < 150; ++id) {
        node.guess(attempt_of(std::to_string(id), id), 1);
    }
    CHECK(node.serve() == 30);
    CHECK(node.serve(20s) == 10);
    CHECK(node.check(alice).kind == Verdict::right);
    CHECK(node.check(from_address(attempt_of("carol", 9), 2)).kind == Verdict::right);
}

TEST_CASE("passwords: the backlog of a few addresses doesn't delay a quiet one") {
    Guard node;
    for (std::uint64_t address = 100; address < 104; ++address) {
        node.guess(from_address(attempt_of(std::to_string(address), address), address), 15);
    }
    const PasswordTicket alice = node.submit(attempt_of("alice", 7));
    for (int turn = 0; turn < 5; ++turn) {
        node.queue.serve(node.now);
    }
    CHECK(alice->verdict.kind == Verdict::right);
}

TEST_CASE("passwords: 130 hosts with an outdated password take one hash each, and delay nobody") {
    Guard node;
    std::vector<PasswordAttempt> hosts;
    for (std::uint64_t id = 100; id < 230; ++id) {
        hosts.push_back(from_address(attempt_of(std::to_string(id), id), id));
        node.submit(with_password(hosts.back(), "old"));
    }
    const PasswordTicket alice = node.submit(attempt_of("alice", 7));
    CHECK(node.serve() == 131);  // while no time passes
    CHECK(alice->verdict.kind == Verdict::right);
    for (const PasswordAttempt& host : hosts) {
        REQUIRE(node.submit(with_password(host, "old"))->verdict.kind == Verdict::wrong_again);
        node.submit(with_password(host, "older"));
    }
    const PasswordTicket bob = node.submit(from_address(attempt_of("bob", 8), 2));
    node.queue.serve(node.now);
    CHECK(bob->verdict.kind == Verdict::right);
    CHECK(node.check(hosts.back()).kind == Verdict::right);
}

// The number of answers after each second, for one guess from each of 200 addresses.
std::vector<std::ptrdiff_t> answers_to_many_addresses(Guard& node, const PasswordAttempt& user) {
    std::vector<PasswordTicket> tickets;
    for (std::uint64_t address = 100; address < 300; ++address) {
        tickets.push_back(node.guess(from_address(user, address), 1).front());
    }
    std::vector<std::ptrdiff_t> answers;
    for (int second = 0; second < 15; ++second) {
        node.serve(1s);
        answers.push_back(
            std::ranges::count_if(tickets, [](const auto& each) { return each->is_done.load(); }));
    }
    return answers;
}

TEST_CASE("passwords: many addresses get at most 48 answers for a name in 15 seconds") {
    Guard node;
    PasswordAttempt root = attempt_of("root", 7);
    Guard().sign_in(root);
    SUBCASE("the same, whether or not the user exists") {
        const auto answers = answers_to_many_addresses(node, root);
        CHECK(answers.back() == 31);
        Guard other;
        CHECK(answers_to_many_addresses(other, {.name = "root", .password = ""}) == answers);
    }
    SUBCASE("also if the user has signed in from all of them") {
        for (std::uint64_t address = 100; address < 300; ++address) {
            REQUIRE(node.check(from_address(root, address)).kind == Verdict::right);
        }
        CHECK(answers_to_many_addresses(node, root).back() == 46);
    }
}

TEST_CASE("passwords: guesses for a name from many addresses don't keep out its clients") {
    Guard node;
    PasswordAttempt root = attempt_of("root", 7);
    node.sign_in(root);
    const auto guess_from_all = [&](std::size_t count) {
        for (std::uint64_t address = 100; address < 120; ++address) {
            node.guess(from_address(root, address), count);
        }
    };
    guess_from_all(1);
    guess_from_all(40);
    node.serve(10s);
    PasswordAttempt client = from_address(root, 2);
    SUBCASE("at an address where it has signed in, also with a new password") {
        CHECK(node.check(root).kind == Verdict::right);
        PasswordAttempt renewed = with_password(attempt_of("root", 7), "new");
        renewed.password_hash = hash_of("new");
        CHECK(node.check(renewed).kind == Verdict::right);
    }
    SUBCASE("with its token") {
        client.is_signed_in = true;
        CHECK(node.check(client).kind == Verdict::right);
    }
    SUBCASE("in another store") {
        client.store = 9;
        client.store_name = "team";
        CHECK(node.check(client).kind == Verdict::right);
    }
    SUBCASE("a new address gets the next turn") {
        const PasswordTicket ticket = node.submit(client);
        CHECK_FALSE(ticket->is_done);
        node.serve(5s);
        CHECK(ticket->verdict.kind == Verdict::right);
    }
}

TEST_CASE("passwords: a retry keeps its place") {
    for (const std::uint64_t other_address : {1U, 2U}) {
        Guard node;
        const PasswordAttempt alice = attempt_of("alice", 7);
        const PasswordTicket first = node.submit(alice);
        node.now += 1s;
        node.submit(from_address(attempt_of("bob", 8), other_address));
        CHECK(node.queue.withdraw(first) == Verdict::busy);
        node.now += 1s;
        const PasswordTicket retry = node.submit(alice);
        node.queue.serve(node.now);
        CHECK(retry->verdict.kind == Verdict::right);
    }
}

}  // namespace
