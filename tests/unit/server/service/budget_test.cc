// The pool, its accounts and their charges.
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "server/budget/charge_queue.h"
#include "server/budget/connection_slot.h"
#include "server/budget/pool.h"

namespace cairn::server {
namespace {

constexpr std::chrono::steady_clock::time_point budget_epoch{};

Charge held_charge(Pool& pool, UserId user, Use use, std::size_t bytes) {
    Charge charge(use, pool.account_of(user));
    charge.set(bytes);
    return charge;
}

// Takes charges of this size until one is denied. Returns their bytes.
std::size_t fill_account(const SharedAccount& account, Use use, std::size_t bytes,
                         std::deque<Charge>& charges) {
    std::size_t total = 0;
    while (charges.emplace_back(use, account).try_set(bytes)) {
        total += bytes;
        REQUIRE(total <= 2 * account->pool->limits.bytes_max);
    }
    return total;
}

// Takes slots until one is refused. Returns their number.
std::size_t fill_slots(const SharedAccount& account, ConnectionSlot::Owner owner,
                       std::uint64_t address, std::deque<ConnectionSlot>& slots) {
    std::size_t count = 0;
    while (!slots.emplace_back().take(account, owner, address, false)) {
        REQUIRE(++count <= account->pool->limits.connections_max);
    }
    CHECK_FALSE(slots.back().is_taken());
    return count;
}

// Charges for responses that wait in a full pool.
struct WaitingBench {
    explicit WaitingBench(const ChargeQueueLimits& limits = {})
        : queue(limits, [this] { ++wakes; }) {}

    // Its name goes to `ended`, with a plus if it has got its bytes.
    void wait(const std::string& name, UserId user, std::size_t bytes) {
        WaitingCharge& charge = charges.emplace_back(queue, Use::response, pool.account_of(user));
        REQUIRE_FALSE(charge.take_or_wait(
            bytes, [this, name, &charge] { ended += name + (charge.bytes() > 0 ? "+" : "-"); }));
    }

    Pool pool{{.bytes_max = 1600}};
    Charge filler = held_charge(pool, 99, Use::response, 1600);
    ChargeQueue queue;
    std::deque<WaitingCharge> charges;
    std::string ended;
    int wakes = 0;
};

}  // namespace

TEST_CASE("budget: a fair share is at most a multiple of what stays free") {
    CHECK(is_fair_share(0, 90, 10, 100, 3));
    CHECK_FALSE(is_fair_share(0, 90, 11, 100, 3));
    CHECK(is_fair_share(60, 70, 10, 100, 3));
    CHECK_FALSE(is_fair_share(63, 70, 10, 100, 3));
    CHECK_FALSE(is_fair_share(0, 200, 0, 100, 3));
}

TEST_CASE("budget: each user gets 3/4 of what the others leave, and 7/8 for calls") {
    Pool pool({.bytes_max = 64'000});
    std::deque<Charge> charges;
    CHECK(fill_account(pool.account_of(1), Use::response, 100, charges) == 48'000);
    CHECK(fill_account(pool.account_of(2), Use::response, 100, charges) == 12'000);
    CHECK(pool.account_of(1)->is_over(Use::response));
    CHECK_FALSE(pool.account_of(3)->is_over(Use::response));
    charges.clear();
    CHECK(fill_account(pool.account_of(1), Use::call, 100, charges) == 56'000);
    charges.clear();
    CHECK(pool.balance().total() == 0);
}

TEST_CASE("budget: watches leave room for their user's connections, and both for requests") {
    Pool pool({.bytes_max = 64'000});
    std::deque<Charge> charges;
    CHECK(fill_account(pool.account_of(1), Use::watch, 100, charges) == 36'000);
    CHECK(fill_account(pool.account_of(1), Use::connection, 100, charges) == 6000);
    for (UserId user = 2; user < 20; ++user) {
        fill_account(pool.account_of(user), Use::connection, 100, charges);
    }
    CHECK(pool.balance().lasting() == 48'000);
    CHECK(pool.account_of(1)->allows(Use::response, 0, 16'000));
}

TEST_CASE("budget: one account's write above the cap doesn't keep the others from writing") {
    Pool pool({.bytes_max = 80'000});
    Charge heavy = held_charge(pool, 1, Use::write, 30'000);
    CHECK_FALSE(pool.account_of(1)->allows(Use::write, 0, 100));
    Charge light(Use::write, pool.account_of(2));
    CHECK(light.try_set(30'000));
    CHECK_FALSE(pool.account_of(2)->allows(Use::write, 0, 100));
    CHECK_FALSE(pool.account_of(3)->allows(Use::write, 0, 100));
    light.set(0);
    CHECK(pool.account_of(3)->allows(Use::write, 0, 100));
}

TEST_CASE("budget: an option caps its use, but the only charge may have any size") {
    const PoolLimits limits{
        .buffered_bytes_max = 24'000, .request_bytes_max = 8000, .events_bytes_max = 8000};
    for (const Use use : {Use::request, Use::write, Use::response, Use::events}) {
        CAPTURE(static_cast<int>(use));
        Pool pool(limits);
        std::deque<Charge> charges;
        CHECK(fill_account(pool.account_of(1), use, 100, charges) ==
              (use == Use::response ? 21'000 : 7000));
        CHECK(pool.account_of(2)->allows(use, 0, 100));
        charges.clear();
        Charge only(use, pool.account_of(1));
        CHECK(only.try_set(100'000));
        CHECK(only.try_set(200'000));
        CHECK(pool.account_of(2)->allows(use, 0, 100) == (use == Use::write));
        CHECK(only.try_set(150'000));
    }
}

TEST_CASE("budget: a second huge response of an account leaves the others their room") {
    Pool pool({.bytes_max = 64'000});
    const Charge first = held_charge(pool, 1, Use::response, 30'000);
    CHECK_FALSE(pool.account_of(1)->allows(Use::response, 0, 30'000));
    CHECK(pool.account_of(1)->allows(Use::response, 0, 20'000));
}

TEST_CASE("budget: a large request that has arrived gets its call in an overdrawn pool") {
    Pool pool({.bytes_max = 44 << 20});
    const Charge request = held_charge(pool, 2, Use::request, 3 << 20);
    const Charge heavy = held_charge(pool, 1, Use::response, 60 << 20);
    CHECK(pool.account_of(2)->allows(Use::call, 0, call_charge_bytes));
    CHECK_FALSE(pool.account_of(2)->is_over(Use::call));
    CHECK_FALSE(pool.account_of(1)->allows(Use::call, 0, call_charge_bytes));
}

TEST_CASE("budget: light users go on with calls while another has overdrawn the pool") {
    Pool pool({.bytes_max = 64'000});
    const Charge heavy = held_charge(pool, 1, Use::response, 66'000);
    CHECK(pool.is_overdrawn());
    CHECK_FALSE(pool.account_of(1)->allows(Use::call, 0, 100));
    CHECK_FALSE(pool.account_of(2)->allows(Use::response, 0, 100));
    std::deque<Charge> charges;
    CHECK(fill_account(pool.account_of(2), Use::call, 100, charges) == 4100);
    fill_account(pool.account_of(3), Use::call, 100, charges);
    CHECK(pool.balance().total() == 72'000);
}

TEST_CASE("budget: an idle user can make a few calls, however far the pool is overdrawn") {
    Pool pool({.bytes_max = 64'000'000});
    const Charge heavy = held_charge(pool, 1, Use::response, 90'000'000);
    CHECK_FALSE(pool.account_of(1)->allows(Use::call, 0, call_charge_bytes));
    CHECK_FALSE(pool.account_of(2)->is_over(Use::call));
    CHECK_FALSE(pool.account_of(2)->allows(Use::call, 0, 1'000'000));
    std::deque<Charge> charges;
    CHECK(fill_account(pool.account_of(2), Use::call, call_charge_bytes, charges) ==
          4 * call_charge_bytes);
}

TEST_CASE("budget: light users go on with calls beside another's responses and watches") {
    Pool pool({.bytes_max = 64'000});
    std::deque<Charge> charges;
    fill_account(pool.account_of(1), Use::response, 100, charges);
    fill_account(pool.account_of(1), Use::watch, 100, charges);
    CHECK(pool.balance().total() > 72'000);
    CHECK(pool.account_of(2)->allows(Use::call, 0, 100));
}

TEST_CASE("budget: what the data has shrunk by is room for events, and for nothing else") {
    Pool pool({.bytes_max = 64'000});
    std::deque<Charge> charges;
    pool.set_freed_bytes(50'000);
    CHECK(fill_account(pool.account_of(1), Use::response, 100, charges) == 48'000);
    charges.clear();
    CHECK(fill_account(pool.account_of(1), Use::events, 100, charges) == 78'000);
    CHECK_FALSE(pool.is_overdrawn());
    pool.set_freed_bytes(0);
    CHECK(pool.is_overdrawn());
}

TEST_CASE("budget: a charge counts for one account at a time, until it ends") {
    Pool pool;
    const SharedAccount first = pool.account_of(1);
    const SharedAccount second = pool.account_of(2);
    {
        Charge charge = held_charge(pool, 1, Use::request, 100);
        CHECK(first->balance.of(Use::request) == 100);
        charge.set_account(second);
        const Charge moved(std::move(charge));
        CHECK(first->bytes() == 0);
        CHECK(second->bytes() == 100);
        CHECK(pool.balance().total() == 100);
    }
    CHECK(second->bytes() == 0);
    CHECK(pool.balance().total() == 0);
}

TEST_CASE("budget: the pool forgets only accounts that nobody keeps") {
    Pool pool;
    const Charge charge = held_charge(pool, 0, Use::watch, 1);
    for (UserId user = 1; user < 10'000; ++user) {
        pool.account_of(user);
    }
    CHECK(pool.accounts().size() < 100);
    CHECK(pool.account_of(0) == charge.account());
}

TEST_CASE("budget: shared bytes count once, for the oldest holder") {
    Pool pool;
    Charge first = held_charge(pool, 1, Use::events, 5);
    Charge second = held_charge(pool, 2, Use::events, 0);
    SharedBytes shared(100);
    std::deque<SharedBytes::Holder> holders;
    holders.emplace_back(shared, first);
    holders.emplace_back(shared, second);
    holders.emplace_back(shared, first);
    shared.resize(120);
    holders.pop_back();
    CHECK((first.bytes() == 125 && second.bytes() == 0));
    holders.pop_front();
    CHECK((first.bytes() == 5 && second.bytes() == 120));
    holders.clear();
    CHECK(pool.balance().total() == 5);
}

TEST_CASE("charge queue: the smallest account comes first, and each keeps its order") {
    WaitingBench bench;
    const Charge larger = held_charge(bench.pool, 1, Use::call, 10);
    bench.wait("a", 1, 50);
    bench.wait("b", 2, 50);
    CHECK(bench.queue.serve(budget_epoch));
    bench.filler.set(0);
    bench.wait("c", 1, 1);  // there is room, but "a" was first
    CHECK(bench.wakes == 1);
    CHECK(WaitingCharge(bench.queue, Use::request, bench.pool.account_of(1)).try_take(1));
    CHECK_FALSE(bench.queue.serve(budget_epoch));
    CHECK(bench.ended == "b+a+c+");
}

TEST_CASE("charge queue: a write with a large body doesn't wait behind all smaller ones") {
    WaitingBench bench;
    bench.filler.set(0);
    const Charge body = held_charge(bench.pool, 1, Use::request, 500);
    Charge other = held_charge(bench.pool, 2, Use::write, 10);
    const Charge third = held_charge(bench.pool, 4, Use::write, 1);
    Charge busy = held_charge(bench.pool, 2, Use::write, 200);
    for (const UserId user : {UserId{2}, UserId{1}}) {
        WaitingCharge& charge =
            bench.charges.emplace_back(bench.queue, Use::write, bench.pool.account_of(user));
        REQUIRE_FALSE(charge.take_or_wait(200, [&, user] { bench.ended += std::to_string(user); }));
    }
    busy.set(0);
    CHECK_FALSE(WaitingCharge(bench.queue, Use::write, bench.pool.account_of(3)).try_take(1));
    bench.queue.serve(budget_epoch);
    CHECK(bench.ended == "1");
    bench.queue.cancel_all();
}

TEST_CASE("charge queue: a wait ends once, after its time or when it is canceled") {
    WaitingBench bench({.wait_max = std::chrono::seconds(2)});
    bench.wait("a", 1, 50);
    bench.wait("b", 1, 50);
    bench.queue.serve(budget_epoch);
    for (const char* name : {"c", "d", "destroyed"}) {
        bench.wait(name, 1, 50);
    }
    bench.queue.serve(budget_epoch + std::chrono::milliseconds(1999));
    CHECK(bench.ended.empty());
    CHECK(bench.queue.serve(budget_epoch + std::chrono::seconds(2)));
    CHECK(bench.ended == "a-b-");
    bench.charges.pop_back();
    bench.charges.back().cancel();
    bench.charges.back().cancel();
    bench.queue.cancel_all();
    CHECK(bench.ended == "a-b-d-c-");
    CHECK_FALSE(bench.queue.serve(budget_epoch + std::chrono::seconds(2)));
}

TEST_CASE("charge queue: if too many wait, the newest of heavy users are refused") {
    WaitingBench bench({.waiting_max = 2});
    for (const char* name : {"a", "b", "c"}) {
        bench.wait(name, 99, 50);
    }
    bench.wait("light", 1, 50);
    CHECK(bench.queue.serve(budget_epoch));
    CHECK(bench.ended == "c-b-");
}

TEST_CASE("charge queue: heavy users leave free what a light one waits for") {
    WaitingBench bench;
    const Charge heavy = held_charge(bench.pool, 2, Use::response, 150);
    bench.filler.set(1100);
    CHECK(heavy.account()->allows(Use::response, 0, 50));
    bench.wait("light", 1, 400);
    bench.queue.serve(budget_epoch);
    CHECK_FALSE(heavy.account()->allows(Use::response, 0, 50));
    CHECK(bench.pool.account_of(3)->allows(Use::response, 0, 50));
    bench.charges.clear();
    bench.queue.serve(budget_epoch);
    CHECK(heavy.account()->allows(Use::response, 0, 50));
}

TEST_CASE("budget: pressure cuts stalled clients of large accounts, and then their slow ones") {
    WaitingBench bench;
    const Charge small = held_charge(bench.pool, 2, Use::response, 100);
    const Account& large = *bench.filler.account();
    const auto later = budget_epoch + Pressure::patience;
    std::uint64_t seen = 0;
    CHECK(bench.pool.pressure(seen, later));  // it is overdrawn
    bench.filler.set(1400);
    CHECK_FALSE(bench.pool.pressure(seen, later));
    bench.wait("light", 1, 400);
    bench.queue.serve(budget_epoch);
    const std::optional<Pressure> mild = bench.pool.pressure(seen, later);
    CHECK((mild && mild->cuts(large, budget_epoch) && !mild->cuts(large, later)));
    CHECK((mild && !mild->cuts(*small.account(), budget_epoch)));
    CHECK_FALSE(bench.pool.pressure(seen, later));

    bench.queue.serve(later);
    const std::optional<Pressure> urgent = bench.pool.pressure(seen, later);
    CHECK((urgent && urgent->cuts(large, later) && !urgent->cuts(*small.account(), budget_epoch)));
    CHECK((urgent && !urgent->cuts(large, std::chrono::steady_clock::time_point::max())));
}

TEST_CASE("budget: a user that has waited long for memory is not cut because of that wait") {
    WaitingBench bench;
    const auto later = budget_epoch + Pressure::patience;
    std::uint64_t seen = 0;
    bench.wait("light", 1, 400);
    bench.queue.serve(budget_epoch);
    bench.queue.serve(later);
    bench.filler.set(0);
    bench.queue.serve(later);
    REQUIRE(bench.ended == "light+");
    const std::optional<Pressure> pressure = bench.pool.pressure(seen, later);
    CHECK((pressure && !pressure->cuts(*bench.pool.account_of(1), later)));
}

TEST_CASE("budget: one large response is not cut for a user whose watches fill the pool") {
    WaitingBench bench;
    bench.filler.set(0);
    const Charge watches = held_charge(bench.pool, 1, Use::watch, 1000);
    Charge unread = held_charge(bench.pool, 1, Use::response, 300);
    const Charge single = held_charge(bench.pool, 2, Use::response, 350);
    const auto later = budget_epoch + Pressure::patience;
    std::uint64_t seen = 0;
    bench.wait("heavy", 1, 400);
    bench.queue.serve(budget_epoch);
    const std::optional<Pressure> first = bench.pool.pressure(seen, later);
    CHECK((first && first->cuts(*unread.account(), budget_epoch)));
    CHECK((first && !first->cuts(*single.account(), budget_epoch)));

    // When only its watches are left, the other user is cut only if it has stalled.
    unread.set(0);
    bench.queue.serve(later);
    const std::optional<Pressure> second = bench.pool.pressure(seen, later);
    CHECK((second && !second->cuts(*single.account(), later)));
    CHECK((second && second->cuts(*single.account(), budget_epoch)));
}

TEST_CASE("budget: a store with many tokens gets what a store with one gets") {
    for (const Use use : {Use::connection, Use::watch, Use::call, Use::request, Use::write,
                          Use::response, Use::events}) {
        CAPTURE(static_cast<int>(use));
        Pool pool({.bytes_max = 64'000});
        pool.set_store_count(3);
        std::deque<Charge> charges;
        const SharedAccount only = pool.account_of(1, 2);
        only->is_only_user = true;
        const std::size_t of_one = fill_account(only, use, 100, charges);
        charges.clear();
        for (UserId user = 2; user < 50; ++user) {
            const std::size_t bytes = fill_account(pool.account_of(user, 3), use, 100, charges);
            CHECK((bytes > 0 || user > 3));
        }
        CHECK(pool.balance().total() == of_one);
        CHECK(only->allows(use, 0, 100));
    }
}

TEST_CASE("budget: the largest store waits longest and is cut, however small its tokens are") {
    WaitingBench bench;
    bench.pool.set_store_count(2);
    bench.filler.set(1);
    std::deque<Charge> charges;
    for (UserId user = 1; user <= 30; ++user) {
        charges.push_back(held_charge(bench.pool, user, Use::response, 50));
    }
    WaitingCharge other(bench.queue, Use::response, bench.pool.account_of(50, 2));
    other.set(100);
    bench.wait("large", 1, 10);
    REQUIRE_FALSE(other.take_or_wait(110, [&bench] { bench.ended += "small+"; }));
    std::uint64_t seen = 0;
    const auto pressure = bench.pool.pressure(seen, budget_epoch + Pressure::patience);
    CHECK((pressure && pressure->cuts(*charges.front().account(), budget_epoch)));
    CHECK((pressure && !pressure->cuts(*bench.filler.account(), budget_epoch)));
    CHECK((pressure && !pressure->cuts(*other.account(), budget_epoch)));
    while (charges.size() > 5) {
        charges.pop_back();
    }
    bench.queue.serve(budget_epoch);
    CHECK(bench.ended == "small+large+");
}

TEST_CASE("budget: connections borrow from the data, and the largest store gives it back") {
    Pool pool({.bytes_max = 64'000, .data_bytes_max = 200'000});
    pool.set_store_count(2);
    pool.set_data_bytes(0);
    std::deque<Charge> charges;
    CHECK(charges.emplace_back(Use::connection, pool.account_of(50, 2)).try_set(14'000));
    for (UserId user = 1; user <= 20; ++user) {
        CHECK(charges.emplace_back(Use::connection, pool.account_of(user)).try_set(9000));
    }
    CHECK(pool.pooled_bytes() == 0);
    CHECK(pool.connection_levels().empty());
    {
        const Charge unsent = held_charge(pool, 1, Use::socket, 100'000);
        CHECK(pool.connection_levels().size() == 1);
    }
    pool.set_data_bytes(200'000);
    CHECK(pool.connection_levels().size() == 20);
    CHECK(pool.connection_levels().at(pool.account_of(1)) == 1500);
}

TEST_CASE("connection slot: a user gets 7/8 of what the others leave, and strangers half") {
    using Owner = ConnectionSlot::Owner;
    Pool pool({.connections_max = 640});
    std::deque<ConnectionSlot> slots;
    CHECK(fill_slots(pool.account_of(1), Owner::token, 0, slots) == 560);
    CHECK(fill_slots(pool.account_of(2), Owner::address, 0, slots) == 70);
    CHECK(pool.balance().total() == 630 * connection_charge_bytes(false));
    slots.clear();
    CHECK(pool.balance().total() == 0);
    CHECK(fill_slots(pool.account_of(3), Owner::strangers, 0, slots) == 320);
}

TEST_CASE("connection slot: the limit for one address is exact, and its tokens share it") {
    using Owner = ConnectionSlot::Owner;
    Pool pool({.connections_per_address_max = 64});
    std::deque<ConnectionSlot> slots;
    CHECK(fill_slots(pool.account_of(1), Owner::address, 1, slots) == 64);
    CHECK(fill_slots(pool.account_of(2), Owner::token, 2, slots) == 56);
    CHECK(fill_slots(pool.account_of(3), Owner::token, 2, slots) == 7);
    slots.clear();
    CHECK(pool.account_of(1)->pool->connections_by_address.empty());
}

TEST_CASE("connection slot: it moves to another account, or counts for nobody if that is full") {
    using Owner = ConnectionSlot::Owner;
    Pool pool({.bytes_max = 1'000'000});
    const SharedAccount first = pool.account_of(1);
    const SharedAccount second = pool.account_of(2);
    ConnectionSlot slot;
    CHECK_FALSE(slot.take(first, Owner::token, 0, true));
    CHECK_FALSE(slot.take(second, Owner::token, 0, true));
    CHECK((first->connections == 0 && first->bytes() == 0));
    CHECK((second->connections == 1 && second->bytes() == connection_charge_bytes(true)));
    const Charge watches = held_charge(pool, 1, Use::watch, 700'000);
    CHECK(slot.take(first, Owner::token, 0, true)
              .value_or("")
              .starts_with("This node has no memory"));
    CHECK(first->pool->connections == 0);
    CHECK(pool.balance().of(Use::connection) == 0);
}

}  // namespace cairn::server
