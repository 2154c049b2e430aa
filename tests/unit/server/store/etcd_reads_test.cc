#include "server/store/read/etcd_reads.h"

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/etcd_requests.h"
#include "tests/unit/fsm/teams.h"
#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;
using namespace cairn::fsm::test;

constexpr int long_range_keys = 3'000;

ReadRanges reading_of(const RequestOp& range) {
    return {std::make_shared<const TxnRequest>(txn_of({range})), {}};
}

struct EtcdReadsBench {
    fsm::StateMachine& machine() { return *state.data(); }
    template <class Change>
    void change(Change change) {
        Teams teams;
        teams.machine = state.lend();
        change(teams);
        state.put(std::move(teams.machine));
    }
    void write(std::string command, fsm::TokenId sender = admin) {
        fsm::append_sender(sender, command);
        change([&](Teams& teams) { REQUIRE(teams.apply(command).status == fsm::Status::ok); });
    }
    void fill(int count) {
        for (int first = 0; first < count; first += 100) {
            write(etcd_command(many_puts("k/", first, 100)));
        }
    }
    template <class Query, class... More>
    AskedPointer<Query> ask(Query query, More... more) {
        const auto asked = make_asked(std::move(query), 1000);
        asked->accept(port, 0);
        reads.serve(machine(), asked, more...);
        return asked;
    }
    AskedPointer<ReadRanges> ask_for_all() { return ask(reading_of(range_op("k/", "k0"))); }

    FakePort port;
    StoreState state{Teams().machine};
    // Without threads, only memory has the past, and no read counts as long.
    FakeClock clock;
    Procedures procedures{[] {}};
    HistoryKeeper keeper{state, {}, clock, [] {}};
    HistoryReads history{state, keeper, procedures};
    StateLender lender{state, {}, [] {}};
    EtcdReads reads{state, history, lender};
};

}  // namespace

TEST_CASE("etcd reads: a replica goes on with a long range without being asked again") {
    Rig rig;
    for (int first = 0; first < long_range_keys; first += 100) {
        rig.write(etcd_command(many_puts("k/", first, 100)));
    }
    const auto all = rig.submit(reading_of(range_op("k/", "k0")));
    rig.settle();
    REQUIRE(rig.is_done(all));
    CHECK(all->answer.ranges.at(0).items.size() == long_range_keys);
    CHECK(all->answer.revision == rig.view.revision);
}

TEST_CASE("etcd reads: long ranges keep their revision, and those that wait get a later one") {
    EtcdReadsBench bench;
    bench.fill(long_range_keys);
    const fsm::Index revision = bench.machine().revision();
    std::vector<AskedPointer<ReadRanges>> all(6);
    for (auto& asked : all) {
        asked = bench.ask_for_all();
    }
    const auto page = bench.ask(reading_of(range_op("k/", "k0", 500)));
    REQUIRE(bench.port.done.size() == 1);
    CHECK(page->answer.ranges.at(0).count == long_range_keys);

    bench.write(etcd_command(txn_of({delete_op("k/02900", "k0")})));
    while (bench.reads.turn(0)) {
    }
    CHECK(bench.reads.is_idle());
    REQUIRE(bench.port.done.size() == 7);
    for (std::size_t i = 0; i < all.size(); ++i) {
        const fsm::TxnReading& reading = all[i]->answer;
        CHECK(all[i]->failure == Failure::none);
        CHECK(reading.revision == (i < 4 ? revision : bench.machine().revision()));
        CHECK(reading.ranges.at(0).items.size() == long_range_keys - (i < 4 ? 0 : 100));
    }
}

TEST_CASE("etcd reads: the stores of a node share the room for long and for large ranges") {
    constexpr int keys = 25'000;
    EtcdReadsBench bench;
    bench.fill(keys);
    NodePermits permits;
    std::size_t bytes_max = SIZE_MAX;
    SUBCASE("long") {
        permits.ranges = Semaphore(1);
    }
    SUBCASE("large") {
        bytes_max = sizeof(fsm::RangeItem) * keys * 4;
    }
    EtcdReads first(bench.state, bench.history, bench.lender, bytes_max, permits);
    EtcdReads second(bench.state, bench.history, bench.lender, bytes_max, permits);
    for (EtcdReads* const reads : {&first, &second}) {
        const auto asked = make_asked(reading_of(range_op("k/", "k0")), 1000);
        asked->accept(bench.port, 0);
        reads->serve(bench.machine(), asked);
        reads->turn(0);
    }
    while (second.turn(0)) {
    }
    CHECK(bench.port.done.empty());
    first.stop();
    while (second.turn(0)) {
    }
    REQUIRE(bench.port.done.size() == 2);
    CHECK(bench.port.done.back()->failure == Failure::none);
}

TEST_CASE("etcd reads: large ranges are read one after the other, and others pass them") {
    constexpr int keys = 25'000;
    EtcdReadsBench bench;
    bench.fill(keys);
    EtcdReads reads(bench.state, bench.history, bench.lender,
                    16 * keys * sizeof(fsm::RangeItem) / 2);
    std::vector<AskedPointer<ReadRanges>> all;
    for (const int limit : {0, 0, long_range_keys}) {
        all.push_back(make_asked(reading_of(range_op("k/", "k0", limit)), 1000));
        all.back()->accept(bench.port, 0);
        reads.serve(bench.machine(), all.back());
    }
    const fsm::Index revision = bench.machine().revision();
    bench.write(etcd_command(txn_of({delete_op("k/00000")})));
    while (reads.turn(0)) {
    }
    REQUIRE(bench.port.done.size() == 3);
    CHECK(bench.port.done.front() == all[2]);
    CHECK(all[0]->answer.revision == revision);
    CHECK(all[0]->answer.ranges.at(0).items.size() == keys);
    CHECK(all[1]->answer.revision == bench.machine().revision());
    CHECK(all[1]->answer.ranges.at(0).items.size() == keys - 1);
}

TEST_CASE("etcd reads: a range is refused only if the data leaves no room for it either") {
    EtcdReadsBench bench;
    bench.fill(15'000);
    EtcdReads reads(bench.state, bench.history, bench.lender, 100'000);
    for (const std::uint64_t free_bytes : {2'000'000U, 500'000U}) {
        bench.change(
            [&](Teams& teams) { teams.limit({.data_bytes_max = teams.bytes() + free_bytes}); });
        const auto all = make_asked(reading_of(range_op("k/", "k0")), 1000);
        all->accept(bench.port, 0);
        reads.serve(bench.machine(), all);
        while (reads.turn(0)) {
        }
        CHECK(all->answer.refusal ==
              (free_bytes > 1'000'000 ? fsm::Refusal::none : fsm::Refusal::result_too_large));
    }
}

TEST_CASE("etcd reads: a range starts over when the state is dropped") {
    EtcdReadsBench bench;
    bench.fill(long_range_keys);
    const auto all = bench.ask_for_all();
    fsm::StateMachine state = *bench.state.discard();
    CHECK_FALSE(bench.reads.turn(0));
    CHECK(bench.port.done.empty());
    bench.state.put(std::move(state));
    bench.write(etcd_command(txn_of({delete_op("k/00000")})));
    while (bench.reads.turn(0)) {
    }
    CHECK(all->answer.ranges.at(0).items.size() == long_range_keys - 1);
}

TEST_CASE("etcd reads: after a forget, a range fails only if its revision is gone") {
    EtcdReadsBench bench;
    bench.fill(long_range_keys);
    RequestOp at_revision = range_op("k/", "k0");
    at_revision.mutable_request_range()->set_revision(
        static_cast<std::int64_t>(bench.machine().revision()));
    const auto past = bench.ask(reading_of(at_revision));
    const auto present = bench.ask_for_all();
    const auto other_branch =
        bench.ask(reading_of(nested_op(txn_of({range_op("k/", "k0")}, {at_revision}))));
    bench.write(etcd_command(txn_of({delete_op("k/02999")})));
    std::string forget;
    fsm::encode_forget(bench.machine().revision(), forget);
    bench.write(forget);
    while (bench.reads.turn(0)) {
    }
    REQUIRE(bench.port.done.size() == 3);
    CHECK(past->answer.refusal == fsm::Refusal::compacted);
    CHECK(past->answer.revision == bench.machine().revision());
    for (const auto& asked : {present, other_branch}) {
        REQUIRE(asked->answer.refusal == fsm::Refusal::none);
        CHECK(asked->answer.ranges.back().items.size() == long_range_keys - 1);
    }
}

TEST_CASE("etcd reads: unfinished ranges end at their deadline, or when the node stops") {
    for (const Failure failure : {Failure::timeout, Failure::draining}) {
        EtcdReadsBench bench;
        bench.fill(long_range_keys);
        for (int i = 0; i < 6; ++i) {
            bench.ask_for_all();
        }
        if (failure == Failure::draining) {
            bench.reads.stop();
        }
        while (bench.reads.turn(1000 * ms)) {
        }
        CHECK(bench.port.done.size() == 6);
        for (const auto& request : bench.port.done) {
            CHECK(request->failure == failure);
        }
    }
}

TEST_CASE("etcd reads: a lease shows its time and keys only to those who may see them") {
    EtcdReadsBench bench;
    bench.change([&](Teams& teams) {
        teams.create(token_of(4, {{"team/", fsm::Access::write}}));
        teams.create(token_of(5, {{"other/", fsm::Access::write}}));
    });
    bench.write(grant_command(7, 10), 4);
    bench.write(etcd_command(txn_of({put_op("secret", "x", 7), put_op("team/a", "x", 7)})));
    const auto get = [&](fsm::LeaseId id, fsm::TokenId sender, std::int64_t later_ms = 0) {
        return bench.ask(GetLease{id, true, sender}, second_ns + later_ms * ms)->answer;
    };
    CHECK(get(7, admin).names == std::vector<std::string>{"secret", "team/a"});
    CHECK(get(7, 4).names == std::vector<std::string>{"team/a"});
    CHECK(get(7, 4).granted_ttl_s == 10);
    CHECK(get(7, 4).left_s == 9);
    CHECK(get(7, 4, 2500).left_s == 7);
    CHECK(get(7, 4, 60'000).left_s == 0);
    for (const fsm::TokenId stranger : {0, 5, 99}) {
        const GetLease::Answer answer = get(7, stranger);
        CHECK(answer.is_forbidden);
        CHECK((!answer.exists && answer.names.empty() && answer.granted_ttl_s == 0));
    }
    CHECK_FALSE(get(8, 5).exists);
    CHECK_FALSE(get(8, 5).is_forbidden);
}

TEST_CASE("etcd reads: leases are listed in pages, for those who may use them") {
    EtcdReadsBench bench;
    bench.change([&](Teams& teams) {
        teams.create(token_of(4, {{"team/", fsm::Access::write}}));
        teams.set(admin, ".etcd-leases/no number", 1);
        teams.set(admin, "later", 1);
    });
    for (fsm::LeaseId id = 1; id <= 2'600; ++id) {
        bench.write(grant_command(id), id % 100 == 0 ? 4 : admin);
    }
    const auto count = [&](fsm::TokenId sender) {
        const ListLeases::Answer first = bench.ask(ListLeases{"", sender})->answer;
        const ListLeases::Answer second = bench.ask(ListLeases{first.next, sender})->answer;
        CHECK((!first.next.empty() && second.next.empty()));
        std::set<fsm::LeaseId> ids;
        for (const ListLeases::Answer* const page : {&first, &second}) {
            for (const ListLeases::Lease& lease : page->leases) {
                CHECK(ids.insert(lease.id).second);
            }
        }
        return ids.size();
    };
    CHECK(count(admin) == 2'600);
    CHECK(count(4) == 26);
    CHECK(count(99) == 0);
}
