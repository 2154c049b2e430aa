// The guard's limits recover with time. So these tests guess until a limit is reached, and never
// expect it after an exact number of guesses.
#include "server/service/passwords/password_guard.h"

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/users.h"
#include "server/base/token_text.h"
#include "server/service/passwords/bcrypt.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using Verdict = PasswordVerdict::Kind;

constexpr int cheapest_cost = 4;
constexpr int guesses_at_once = 20;
constexpr int guesses_max = 500;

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

struct Guard {
    PasswordVerdict check(const PasswordAttempt& attempt) {
        PasswordGuard::Pending pending{attempt};
        std::optional<PasswordVerdict> verdict = guard.admit(pending);
        has_hashed = !verdict;
        return verdict ? std::move(*verdict) : guard.verify(pending);
    }
    // Signs in for the first time, and adds what the store then has.
    std::string sign_in(PasswordAttempt& attempt) {
        const PasswordVerdict verdict = check(attempt);
        REQUIRE(verdict.kind == Verdict::right);
        attempt.token_salt = verdict.salt;
        attempt.token_hash = token_hash(verdict.token);
        return verdict.token;
    }
    // Returns the number of wrong guesses after which the right password is refused.
    int guess_until_locked(const PasswordAttempt& right) {
        int count = 0;
        while (count < guesses_max && check(right).kind != Verdict::throttled) {
            const Verdict verdict = check(with_password(right, std::to_string(++count))).kind;
            REQUIRE(verdict != Verdict::right);
        }
        return count;
    }

    PasswordGuard guard;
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

    Guard node;
    for (const std::string& wrong : {std::string(), std::string("secre"), std::string("Secret"),
                                     std::string("secret\0x", 8), alice.password_hash}) {
        CAPTURE(wrong);
        for (const PasswordAttempt& attempt : {first, alice}) {
            const PasswordVerdict verdict = node.check(with_password(attempt, wrong));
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

TEST_CASE("passwords: after too many guesses, even a cached password is refused") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    node.sign_in(alice);
    const int guesses = node.guess_until_locked(alice);
    CHECK(guesses >= guesses_at_once);
    CHECK(guesses < guesses_max);

    // Any two of these can share a counter by chance, but hardly three.
    const auto passes = [&node](const PasswordAttempt& attempt) {
        return node.check(attempt).kind == Verdict::right;
    };
    CHECK((passes(from_address(alice, 2)) || passes(from_address(alice, 3))));
    CHECK((passes(attempt_of("bob", 8)) || passes(attempt_of("carol", 9))));
}

TEST_CASE("passwords: identical attempts at once count as one, and different ones as many") {
    Guard node;
    const PasswordAttempt alice = attempt_of("alice", 7);
    std::vector<PasswordGuard::Pending> same(5 * guesses_at_once, {alice});
    for (PasswordGuard::Pending& pending : same) {
        REQUIRE_FALSE(node.guard.admit(pending));
    }
    const std::string token = node.guard.verify(same.back()).token;
    same.pop_back();
    CHECK(is_password_token_text(token));
    for (const PasswordGuard::Pending& pending : same) {
        REQUIRE(node.guard.verify(pending).token == token);
    }

    std::vector<PasswordGuard::Pending> guesses;
    std::optional<PasswordVerdict> refusal;
    for (int i = 0; i < guesses_max && !refusal; ++i) {
        refusal = node.guard.admit(guesses.emplace_back(with_password(alice, std::to_string(i))));
    }
    REQUIRE(refusal);
    CHECK(refusal->kind == Verdict::throttled);
    guesses.pop_back();
    for (const PasswordGuard::Pending& pending : guesses) {
        CHECK(node.guard.verify(pending, true).kind == Verdict::busy);
    }
}

TEST_CASE("passwords: a signed-in client has a limit of its own, which others can't use up") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    const std::string token = node.sign_in(alice);
    REQUIRE(node.guess_until_locked(alice) < guesses_max);
    alice.is_signed_in = true;
    CHECK(node.check(alice).token == token);

    // A stolen token doesn't help to guess the password.
    Guard other;
    CHECK(other.guess_until_locked(alice) < guesses_max);
}

TEST_CASE("passwords: invented names lock no user out") {
    Guard node;
    // These are enough to fill nearly all counters of a RateLimit. Giving up saves their hashes.
    for (std::uint64_t number = 0; number < 150'000; ++number) {
        PasswordGuard::Pending pending{
            {.name = std::to_string(number), .password = "x", .address_key = number % 100}};
        if (!node.guard.admit(pending)) {
            node.guard.verify(pending, true);
        }
    }
    for (fsm::TokenId id = 1; id <= 5; ++id) {
        CHECK(node.check(attempt_of("user " + std::to_string(id), id)).kind == Verdict::right);
    }
}

TEST_CASE("passwords: an address that guesses for many names gets no hashes, but the cache") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    const std::string token = node.sign_in(alice);
    PasswordAttempt guess = with_password(attempt_of("bob", 8), "wrong");
    int count = 0;
    while (count < guesses_max && node.check(guess).kind == Verdict::wrong) {
        guess.name = "user " + std::to_string(++count);
    }
    CHECK(count >= 30);
    CHECK(count < guesses_max);
    CHECK(node.check(alice).token == token);
    CHECK(node.check(from_address(attempt_of("carol", 9), 2)).kind == Verdict::right);
}

TEST_CASE("passwords: programs that repeat an outdated password don't block their address") {
    Guard node;
    for (fsm::TokenId id = 1; id <= 5; ++id) {
        const PasswordAttempt stale = with_password(attempt_of(std::to_string(id), id), "old");
        REQUIRE(node.check(stale).kind == Verdict::wrong);
        for (int retry = 0; retry < guesses_at_once; ++retry) {
            REQUIRE(node.check(stale).kind != Verdict::right);
            REQUIRE_FALSE(node.has_hashed);
        }
    }
    CHECK(node.check(attempt_of("alice", 7)).kind == Verdict::right);
}

TEST_CASE("passwords: the queue has a limit, which spares signed-in clients") {
    Guard node;
    PasswordAttempt alice = attempt_of("alice", 7);
    Guard().sign_in(alice);
    std::vector<PasswordGuard::Pending> waiting;
    std::optional<PasswordVerdict> refusal;
    while (waiting.size() < 5'000 && !refusal) {
        refusal = node.guard.admit(waiting.emplace_back(alice));
    }
    REQUIRE(refusal);
    CHECK(refusal->kind == Verdict::busy);
    waiting.pop_back();

    PasswordAttempt signed_in = alice;
    signed_in.is_signed_in = true;
    CHECK(node.check(signed_in).kind == Verdict::right);
    for (const PasswordGuard::Pending& pending : waiting) {
        node.guard.verify(pending, true);
    }
    PasswordAttempt bob = attempt_of("bob", 8);
    bob.deadline = {};
    CHECK(node.check(bob).kind == Verdict::busy);
    bob.deadline = RateLimit::TimePoint::max();
    CHECK(node.check(bob).kind == Verdict::right);
}

}  // namespace
