// What the model of the etcd API doesn't know: limits, rights, quotas and old cluster versions.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command_cost.h"
#include "fsm/etcd/leases.h"
#include "fsm/etcd/range_scan.h"
#include "fsm/etcd/txn_reader.h"
#include "fsm/text.h"
#include "tests/support/etcd_requests.h"
#include "tests/unit/fsm/teams.h"

namespace {

using namespace cairn;
using namespace cairn::fsm;
using namespace cairn::fsm::test;

constexpr TokenId team = 4;
constexpr TokenId other_team = 5;
constexpr TokenId reader = 6;

struct EtcdTeams : Teams {
    explicit EtcdTeams(const Limits& limits = {}, Version version = latest_version)
        : Teams(limits, version) {
        create(token_of(team, {{"team/", Access::write}}));
        create(token_of(other_team, {{"other/", Access::write}}));
        create(token_of(reader, {{"", Access::read}}));
    }
    // Unless it succeeds, it must leave the keys as they are.
    Status send(TokenId sender, std::string command) {
        const auto before = std::pair(machine.revision(), machine.values().usage());
        append_sender(sender, command);
        const Output output = apply(command);
        REQUIRE(is_coherent(output));
        result.Clear();
        REQUIRE((!output.value || result.ParseFromString(std::string(*output.value->bytes))));
        if (output.status != Status::ok || result.refusal() != 0) {
            CHECK(before == std::pair(machine.revision(), machine.values().usage()));
        }
        return output.status;
    }
    Status send(TokenId sender, const TxnRequest& txn) { return send(sender, etcd_command(txn)); }
    template <class Request>
    Refusal refusal(const Request& request) {
        REQUIRE(send(admin, request) == Status::ok);
        return static_cast<Refusal>(result.refusal());
    }
    // Adds keys under "k/".
    void fill(int count, const std::string& value = "x", LeaseId lease = 0) {
        for (int first = 0; first < count; first += 100) {
            REQUIRE(refusal(many_puts("k/", first, std::min(count - first, 100), value, lease)) ==
                    Refusal::none);
        }
    }
    TxnReading read(const TxnRequest& txn) const {
        TxnReader txn_reader(txn, machine);
        std::size_t work_left = SIZE_MAX;
        REQUIRE(txn_reader.step(machine, work_left));
        return std::move(txn_reader.reading());
    }
    std::int64_t deadline_ns(LeaseId id) const { return machine.get(lease_name(id))->deadline_ns; }

    server::v1::EtcdOutput result;
};

RequestOp changed_put(RequestOp put, void (etcdserverpb::PutRequest::*set)(bool)) {
    (put.mutable_request_put()->*set)(true);
    return put;
}

TxnRequest comparing(const std::string& key, const std::string& end, TxnRequest txn) {
    etcdserverpb::Compare& compare = *txn.add_compare();
    compare.set_key(key);
    compare.set_range_end(end);
    compare.set_result(etcdserverpb::Compare::GREATER);  // the version, than 0
    return txn;
}

TxnRequest ranges(int count) {
    TxnRequest txn;
    for (int i = 0; i < count; ++i) {
        *txn.add_success() = range_op("a");
    }
    return txn;
}

}  // namespace

TEST_CASE("etcd: a fault in any branch refuses the whole transaction") {
    using etcdserverpb::PutRequest;
    RequestOp bad_order = range_op("a");
    RequestOp bad_target = range_op("a");
    bad_order.mutable_request_range()->set_sort_order(etcdserverpb::RangeRequest::SortOrder{3});
    bad_target.mutable_request_range()->set_sort_target(etcdserverpb::RangeRequest::SortTarget{5});
    const std::pair<RequestOp, Refusal> cases[] = {
        {put_op(""), Refusal::no_key},
        {range_op(""), Refusal::no_key},
        {delete_op("", "z"), Refusal::no_key},
        {nested_op(comparing("", "", {})), Refusal::no_key},
        {put_op(std::string(any_name_bytes_max, 'k')), Refusal::none},
        {put_op(std::string(any_name_bytes_max + 1, 'k')), Refusal::key_too_long},
        {range_op(std::string(any_name_bytes_max + 1, 'k')), Refusal::none},
        {put_op(lease_name(1)), Refusal::reserved_key},
        {RequestOp(), Refusal::no_operation},
        {changed_put(put_op("a"), &PutRequest::set_ignore_value), Refusal::value_provided},
        {changed_put(put_op("a", "x", 1), &PutRequest::set_ignore_lease), Refusal::lease_provided},
        {bad_order, Refusal::invalid_sort},
        {bad_target, Refusal::invalid_sort},
        {nested_op(txn_of({put_op("a"), put_op("a")})), Refusal::duplicate_key},
        {nested_op(txn_of({delete_op("a", zero_byte), put_op("b")})), Refusal::duplicate_key},
        {nested_op(txn_of({put_op("a")}, {put_op("a")})), Refusal::none},
        {nested_op(txn_of({delete_op("a"), delete_op("a")})), Refusal::none}};
    EtcdTeams teams;
    for (const auto& each : cases) {
        CAPTURE(each.first.ShortDebugString());
        CHECK(teams.refusal(txn_of({put_op("fine")}, {each.first})) == each.second);
        CHECK(teams.refusal(txn_of({put_op("Fine"), nested_op(txn_of({each.first}))})) ==
              each.second);
    }
}

TEST_CASE("etcd: the numbers of operations in a list, on a way and in all are limited") {
    EtcdTeams teams({}, large_txn_version - 1);
    CHECK(teams.refusal(ranges(128)) == Refusal::none);
    CHECK(teams.refusal(ranges(129)) == Refusal::too_many_operations);
    CHECK(teams.refusal(txn_of({nested_op(ranges(127))})) == Refusal::none);
    CHECK(teams.refusal(txn_of({nested_op(ranges(128))})) == Refusal::too_many_operations);

    const RequestOp hundred = nested_op(ranges(100));
    CHECK(teams.refusal(txn_of({hundred, hundred, nested_op(ranges(56))})) == Refusal::none);
    CHECK(teams.refusal(txn_of({}, {hundred, hundred, nested_op(ranges(57))})) ==
          Refusal::too_many_operations);

    // Comparisons count only here.
    TxnRequest compares;
    for (int i = 0; i < 100; ++i) {
        compares = comparing("a", "", compares);
    }
    TxnRequest all = ranges(14);
    for (int i = 0; i < 10; ++i) {
        *all.add_failure() = nested_op(compares);
    }
    CHECK(teams.refusal(all) == Refusal::none);
    *all.add_success() = range_op("a");
    CHECK(teams.refusal(all) == Refusal::too_many_operations);
}

TEST_CASE("etcd: from version 20 on, a list can have 10,000 operations") {
    EtcdTeams teams;
    CHECK(teams.refusal(ranges(10'000)) == Refusal::none);
    CHECK(teams.refusal(ranges(10'001)) == Refusal::too_many_operations);
}

TEST_CASE("etcd: before version 11, a write deletes, ties or looks at no more than 10,000 keys") {
    EtcdTeams teams({}, etcd_leases_version - 1);
    teams.refusal(grant_command(7));
    teams.fill(10'000, "x", 7);
    CHECK(teams.refusal(txn_of({put_op("k/more", "x", 7)})) == Refusal::lease_full);
    CHECK(teams.refusal(txn_of({put_op("k/00000", "tied already", 7)})) == Refusal::none);
    RequestOp counting = range_op("k/", "k0");
    counting.mutable_request_range()->set_count_only(true);
    RequestOp sorted = range_op("k/", "k0", 1);
    sorted.mutable_request_range()->set_sort_order(etcdserverpb::RangeRequest::DESCEND);
    const TxnRequest compare = comparing("k/", "k0", {});
    CHECK(teams.refusal(txn_of({put_op("a"), sorted})) == Refusal::none);
    CHECK(teams.refusal(compare) == Refusal::none);
    CHECK(teams.read(compare).successes == std::vector{true});

    teams.refusal(txn_of({put_op("k/more")}));
    CHECK(teams.refusal(txn_of({put_op("a"), sorted})) == Refusal::too_many_keys);
    CHECK(teams.refusal(compare) == Refusal::too_many_keys);
    CHECK(teams.read(compare).refusal == Refusal::too_many_keys);
    CHECK(teams.read(txn_of({sorted})).ranges.at(0).count == 10'001);
    CHECK(teams.refusal(txn_of({put_op("a"), counting, range_op("k/", "k0", 5)})) == Refusal::none);
    CHECK(teams.result.txn().responses(1).response_range().count() == 10'001);
    CHECK(teams.refusal(txn_of({delete_op("k/", "k0")})) == Refusal::too_many_keys);
    CHECK(teams.refusal(txn_of({delete_op("k/", "k/5"), delete_op("k/more")})) ==
          Refusal::too_many_keys);
    CHECK(teams.refusal(txn_of({delete_op("k/", "k/5")})) == Refusal::none);
    CHECK(teams.result.txn().responses(0).response_delete_range().deleted() == 10'000);
    CHECK(teams.machine.leases().tied_count(lease_name(7)) == 0);
}

TEST_CASE("etcd: a new leader restarts the leases, from version 11 on") {
    for (const Version version : {etcd_leases_version - 1, etcd_leases_version}) {
        EtcdTeams teams({}, version);
        teams.refusal(grant_command(7));
        const std::int64_t granted_ns = teams.deadline_ns(7);
        const std::int64_t ttl_ns = granted_ns - teams.machine.time_ns();
        const std::int64_t elected_ns = granted_ns + 5 * second_ns;
        teams.machine.restart_leases(elected_ns);
        CHECK(teams.deadline_ns(7) ==
              (version < etcd_leases_version ? granted_ns : elected_ns + ttl_ns + second_ns));
        teams.now_ns = teams.deadline_ns(7);
        teams.apply({});
        CHECK(teams.machine.get(lease_name(7)) == std::nullopt);
    }
}

TEST_CASE("etcd: a write returns no more than 4 MiB, unless that is one value") {
    EtcdTeams teams;
    const std::string mebibyte(std::size_t{1} << 20, 'x');
    teams.fill(4, mebibyte);
    const auto previous = [](const std::string& key) {
        return changed_put(put_op(key), &etcdserverpb::PutRequest::set_prev_kv);
    };
    RequestOp keys = range_op("k/", "k0");
    keys.mutable_request_range()->set_keys_only(true);
    const RequestOp get = range_op("new");
    for (const TxnRequest& txn :
         {txn_of({put_op("a"), range_op("k/", "k0")}), txn_of({delete_op("k/", "k0", true)}),
          txn_of({previous("k/00000"), range_op("k/00001", "k0")}),
          txn_of({put_op("new", mebibyte), get, get, get, get})}) {
        CHECK(teams.refusal(txn) == Refusal::result_too_large);
    }
    CHECK(teams.refusal(txn_of({put_op("a"), range_op("k/", "k0", 3), keys})) == Refusal::none);
    teams.refusal(txn_of({put_op("large", std::string(5 * mebibyte.size(), 'x'))}));
    CHECK(teams.refusal(txn_of({previous("large")})) == Refusal::none);

    // A read can repeat the whole store only so often.
    TxnRequest again;
    for (int count = 1; count <= 18; ++count) {
        *again.add_success() = range_op("k/", "k0");
        CHECK(teams.read(again).refusal ==
              (count < 17 ? Refusal::none : Refusal::result_too_large));
    }
}

TEST_CASE("etcd: a large delete keeps the newest versions that fit") {
    for (const Version version : {large_deletes_version - 1, large_deletes_version}) {
        EtcdTeams teams({.versions_bytes_max = 10'000}, version);
        teams.fill(10'000);
        teams.refusal(txn_of({delete_op("k/", "k0")}));
        CHECK(teams.machine.size() == 0);
        CHECK(teams.machine.sizes().versions_bytes <= 10'000);
        CHECK(teams.machine.versions("k/09999").size() == 2);
    }
}

TEST_CASE("etcd: a snapshot counts the values that it keeps until it has written them") {
    constexpr std::uint64_t each_bytes = value_overhead_bytes + 7 + 1000;
    EtcdTeams teams({.data_bytes_max = 110 * each_bytes});
    const std::string value(1000, 'x');
    teams.fill(100, value);
    teams.machine.begin_snapshot();
    teams.refusal(txn_of({delete_op("k/", "k0")}));
    CHECK(teams.machine.sizes().free_bytes(110 * each_bytes) == 10 * each_bytes);
    CHECK(teams.machine.sizes().excess_bytes(110 * each_bytes) == 0);
    teams.fill(30, value);
    CHECK(teams.machine.sizes().free_bytes(110 * each_bytes) == 0);
    CHECK(teams.machine.sizes().excess_bytes(110 * each_bytes) == 20 * each_bytes);
    CHECK(teams.machine.sizes().excess_bytes(60 * each_bytes) == 70 * each_bytes);
    CHECK(teams.machine.sizes().free_bytes(200 * each_bytes) == 70 * each_bytes);
    std::string bytes;
    teams.machine.read_snapshot(SIZE_MAX, bytes);
    CHECK(teams.machine.sizes().free_bytes(110 * each_bytes) == 80 * each_bytes);
}

TEST_CASE("etcd: deleted keys are returned in order, also those that end with a named lease") {
    EtcdTeams teams;
    teams.run(admin, Operations().put("a", 1).put("b", 1).put("c", 1, "a").put("z", 1, "a"));
    teams.refusal(txn_of({delete_op("a", "d", true)}));
    std::string keys;
    for (const auto& previous :
         teams.result.txn().responses(0).response_delete_range().prev_kvs()) {
        keys += previous.key();
    }
    CHECK(keys == "abc");
}

TEST_CASE("etcd: a lease lasts from 2 seconds to 100 years, counted from the entry's stamp") {
    EtcdTeams teams;
    CHECK(teams.refusal(grant_command(1, -5)) == Refusal::none);
    CHECK(teams.result.ttl_s() == 2);
    CHECK(teams.refusal(grant_command(2, lease_ttl_s_max + 1)) == Refusal::ttl_too_large);
    CHECK(teams.refusal(grant_command(2, lease_ttl_s_max)) == Refusal::none);
    CHECK(teams.deadline_ns(2) == teams.now_ns + ttl_ns_max);
    CHECK(teams.send(admin, grant_command(0)) == Status::invalid);
    teams.refusal(txn_of({put_op("tied", "x", 1)}));

    teams.now_ns += 5 * second_ns;  // no entry has ended the first lease yet
    CHECK(teams.refusal(renew_command(1)) == Refusal::lease_not_found);
    CHECK(teams.refusal(grant_command(3, 10)) == Refusal::none);
    CHECK(teams.deadline_ns(3) == teams.now_ns + 10 * second_ns);
    CHECK(teams.refusal(renew_command(2)) == Refusal::none);
    CHECK(teams.read(txn_of({range_op("tied")})).ranges.at(0).count == 1);
    teams.reload();
    teams.apply({});
    CHECK(teams.read(txn_of({range_op("tied")})).ranges.at(0).count == 0);
    CHECK(teams.machine.revision() == teams.machine.applied_index());

    // The HTTP API can write anything there.
    teams.set(admin, lease_name(3), 30);
    CHECK(teams.refusal(renew_command(3)) == Refusal::none);
    CHECK(teams.deadline_ns(3) == teams.now_ns + 2 * second_ns);
}

TEST_CASE("etcd: the name of a lease has its number") {
    for (const LeaseId id : {LeaseId{1}, LeaseId{-1}, INT64_MAX, INT64_MIN}) {
        CHECK(lease_id_of(lease_name(id)) == id);
    }
    CHECK(lease_name(0xabc) == ".etcd-leases/0000000000000abc");
    for (const char* const name :
         {".etcd-leases/0000000000000ABC", ".etcd-leases/abc", ".etcd-leases/00000000000000abc",
          "-etcd-leases/0000000000000abc"}) {
        CHECK(lease_id_of(name) == 0);
    }
}

TEST_CASE("etcd: a transaction needs the rights for both branches") {
    EtcdTeams teams;
    const RequestOp own = put_op("team/a");
    CHECK(teams.send(team, comparing("team/", "team0",
                                     txn_of({own}, {delete_op("team/", "team0"),
                                                    range_op("team/b", "team/c")}))) == Status::ok);
    for (const RequestOp& foreign :
         {put_op("team"), range_op("other/a"), range_op("team/", "team1"),
          range_op("team/", zero_byte), delete_op("team/z", "team0a"),
          nested_op(comparing("other/a", "", {}))}) {
        CAPTURE(foreign.ShortDebugString());
        CHECK(teams.send(team, txn_of({own}, {foreign})) == Status::forbidden);
    }
    CHECK(teams.send(reader, txn_of({range_op(zero_byte, zero_byte)})) == Status::ok);
    CHECK(teams.send(reader, txn_of({}, {delete_op("a")})) == Status::forbidden);
    CHECK(teams.send(99, txn_of({})) == Status::unauthorized);
    CHECK(teams.send(0, grant_command(1)) == Status::unauthorized);

    const std::string compact = compact_command(teams.machine.revision());
    CHECK(teams.send(team, compact) == Status::forbidden);
    CHECK(teams.send(heavy, compact) == Status::ok);
    CHECK(teams.machine.compact_index() == teams.machine.revision());
}

TEST_CASE("etcd: a lease is for tokens with the name of its owner, and those for all names") {
    EtcdTeams teams;
    Token successor = token_of(7, {{"team/", Access::write}});
    Token namesake = token_of(8, {{"", Access::read}});
    successor.name = namesake.name = token_of(team, {}).name;
    teams.create(successor);
    teams.create(namesake);
    CHECK(teams.send(reader, grant_command(1)) == Status::forbidden);
    CHECK(teams.send(team, grant_command(1)) == Status::ok);
    CHECK(teams.send(heavy, renew_command(1)) == Status::ok);
    teams.reload();

    CHECK(teams.send(other_team, txn_of({put_op("other/a", "x", 1)})) == Status::forbidden);
    for (const TokenId stranger : {other_team, reader, namesake.id}) {
        CHECK(teams.send(stranger, renew_command(1)) == Status::forbidden);
        CHECK(teams.send(stranger, revoke_command(1)) == Status::forbidden);
    }
    CHECK(teams.send(successor.id, txn_of({put_op("team/a", "x", 1)})) == Status::ok);
    CHECK(teams.send(successor.id, revoke_command(1)) == Status::ok);
    CHECK(teams.machine.size() == 0);
}

TEST_CASE("etcd: a token with max_bytes can't fill the store with leases") {
    EtcdTeams teams;
    const Token limited = token_of(7, {{"small/", Access::write, 500}});
    teams.create(limited);
    CHECK(teams.send(limited.id, grant_command(1)) == Status::ok);
    CHECK(teams.send(limited.id, grant_command(2, 100)) == Status::ok);
    CHECK(teams.send(limited.id, grant_command(3)) == Status::grant_full);
    CHECK(teams.send(team, grant_command(3)) == Status::ok);
    teams.machine.relocate({}, 10, SIZE_MAX);
    teams.reload();
    CHECK(teams.send(limited.id, grant_command(4)) == Status::grant_full);
    CHECK(teams.send(limited.id, revoke_command(2)) == Status::ok);
    CHECK(teams.send(limited.id, grant_command(4, 100)) == Status::ok);
    teams.now_ns += 10 * second_ns;
    teams.apply({});
    CHECK(teams.send(limited.id, grant_command(5)) == Status::ok);
    CHECK(teams.send(limited.id, grant_command(6)) == Status::grant_full);

    CHECK(teams.send(limited.id, many_puts("small/", 0, 3)) == Status::grant_full);
    CHECK(teams.send(limited.id, many_puts("small/", 0, 2)) == Status::ok);
}

TEST_CASE("etcd: a full store takes what frees as much as it adds") {
    EtcdTeams teams({.data_bytes_max = 900});
    teams.refusal(grant_command(1));
    teams.fill(3);
    CHECK(teams.send(admin, txn_of({put_op("l/0000")})) == Status::store_full);
    CHECK(teams.send(admin, grant_command(2)) == Status::store_full);
    CHECK(teams.refusal(renew_command(1)) == Refusal::none);
    const RequestOp removal = delete_op("k/", "k/00001");
    CHECK(teams.send(admin, txn_of({put_op("l/0"), put_op("l/1"), removal, removal})) ==
          Status::store_full);
    CHECK(teams.refusal(txn_of({put_op("l/0"), removal})) == Refusal::none);
}

TEST_CASE("etcd: before version 10 there are no such commands, names or counts") {
    EtcdTeams teams({}, etcd_version - 1);
    const std::vector<std::string> names = {"/a", "a//b", "\xff", zero_byte,
                                            std::string(any_name_bytes_max, 'n')};
    const auto check_names = [&](Status status) {
        for (const std::string& name : names) {
            CHECK(teams.set(admin, name, 1).status == status);
            CHECK(teams.set(admin, name, 1, "key" + name.substr(0, 9)).status == status);
            CHECK(teams.run(admin, Operations().remove(name)) == status);
        }
        CHECK(teams.set(admin, names.back() + "n", 1).status == Status::invalid);
        CHECK(teams.set(admin, "", 1).status == Status::invalid);
    };
    check_names(Status::invalid);
    teams.set(admin, "old", 1);
    const Index written = teams.set(admin, "old", 2).index;
    CHECK(teams.send(admin, txn_of({put_op("a")})) == Status::invalid);
    CHECK(teams.machine.revision() == 0);
    teams.reload();

    teams.limit({}, etcd_version);
    const Index raised = teams.machine.applied_index();
    teams.limit({}, etcd_version);
    CHECK(teams.machine.revision() == raised);
    CHECK(teams.machine.get("old")->create_index() == written);
    CHECK(teams.machine.get("old")->version() == 1);
    check_names(Status::ok);
    teams.set(admin, "old", 3);
    teams.reload();
    CHECK(teams.machine.get("old")->create_index() == written);
    CHECK(teams.machine.get("old")->version() == 2);
}

TEST_CASE("etcd: a range is compacted once the history lacks an event or a value that it needs") {
    EtcdTeams teams;
    teams.machine.limit_history({.events_max = 4, .bytes_max = 100'000});
    teams.refusal(txn_of({put_op("large", std::string(60'000, 'x')), put_op("small")}));
    const Index then = teams.machine.revision();
    teams.refusal(txn_of({put_op("large", std::string(60'000, 'y')), put_op("small", "y")}));
    RequestOp keys = range_op("a", "z", 0, then);
    CHECK(teams.read(txn_of({keys})).refusal == Refusal::compacted);
    keys.mutable_request_range()->set_keys_only(true);
    CHECK(teams.read(txn_of({keys})).ranges.at(0).items.size() == 2);
    const TxnRequest small = txn_of({range_op("small", "", 0, then)});
    CHECK(*teams.read(small).ranges.at(0).items.at(0).value.bytes == "x");

    // Events of leases push all others out, but the revision stays readable.
    const Index revision = teams.machine.revision();
    for (LeaseId id = 1; id < 10; ++id) {
        teams.refusal(grant_command(id));
    }
    CHECK(teams.read(small).refusal == Refusal::compacted);
    const TxnReading current = teams.read(txn_of({range_op("a", "z", 0, revision)}));
    CHECK(current.ranges.at(0).items.size() == 2);
    CHECK(current.revision == revision);
    CHECK(current.first_watchable == revision + 1);
}

TEST_CASE("etcd: an unchanged key is read from the disk while that may lack the revision") {
    EtcdTeams teams;
    teams.machine.limit_history({.events_max = 4, .bytes_max = 100'000});
    teams.refusal(txn_of({put_op("unchanged")}));
    const Index then = teams.machine.revision();
    teams.fill(10);
    const auto needs_disk = [&](Index revision, bool is_certain) {
        const TxnRequest txn = txn_of({range_op("unchanged", "", 0, revision)});
        TxnReader txn_reader(txn, teams.machine, DiskReach{0, is_certain});
        std::size_t work_left = SIZE_MAX;
        if (txn_reader.step(teams.machine, work_left)) {
            CHECK(txn_reader.reading().ranges.at(0).items.size() == 1);
        }
        return txn_reader.for_disk() != nullptr;
    };
    CHECK(needs_disk(then, false));
    CHECK_FALSE(needs_disk(then, true));
    CHECK_FALSE(needs_disk(teams.machine.revision(), false));
}

TEST_CASE("etcd: a long range is read in steps that keep to their work") {
    EtcdTeams teams;
    teams.fill(3'000);
    const Index then = teams.machine.revision();
    teams.fill(3'000, "later");
    RequestOp newest = range_op("k/", "k0", 3, then);
    newest.mutable_request_range()->set_sort_order(etcdserverpb::RangeRequest::DESCEND);
    const TxnRequest txn = txn_of({newest});
    TxnReader txn_reader(txn, teams.machine);
    int steps = 1;
    for (std::size_t work_left = 100; !txn_reader.step(teams.machine, work_left); work_left = 100) {
        ++steps;
    }
    CHECK(steps >= 60);  // for each key its event and its value
    RangeResult& found = txn_reader.reading().ranges.at(0);
    CHECK(found.count == 3'000);
    CHECK(found.items.size() <= 8);
    CHECK(arrange(newest.request_range(), found.items));
    CHECK(found.items.at(2).name == "k/02997");
    CHECK(*found.items.at(2).value.bytes == "x");
}

TEST_CASE("etcd: only puts and grants need room on the disk") {
    const std::string longest(any_name_bytes_max, 'n');
    for (const std::string& command :
         {renew_command(1), revoke_command(1), compact_command(1),
          etcd_command(
              comparing(longest, "", txn_of({delete_op(longest)}, {range_op(longest)})))}) {
        CHECK(is_etcd_command(command));
        CHECK_FALSE(needs_room(command));
    }
    CHECK(needs_room(grant_command(1)));
    CHECK(needs_room(etcd_command(txn_of({delete_op("a")}, {nested_op(txn_of({put_op("a")}))}))));
    CHECK(needs_room(etcd_command(txn_of({delete_op(std::string(20'000, 'n'))}))));
}

TEST_CASE("etcd: the estimated cost of a command covers what it returns") {
    EtcdTeams teams;
    teams.fill(20, std::string(1'000, 'x'));
    CostEstimator estimator;
    const auto cost = [&](const TxnRequest& txn) {
        return estimator.cost_of(&teams.machine, etcd_command(txn));
    };
    const RequestOp put = put_op("k/00000");
    CHECK(cost(txn_of({put})).operations == 1);
    CHECK(cost(txn_of({put})).returned_bytes == 0);
    CHECK(cost(txn_of({changed_put(put, &etcdserverpb::PutRequest::set_prev_kv)})).returned_bytes >=
          1'000);
    CHECK(cost(txn_of({put}, {nested_op(txn_of({range_op("k/00001")}))})).returned_bytes >= 1'000);
    CHECK(cost(txn_of({delete_op("k/", "k0")})).operations == 20);
    CHECK(cost(txn_of({delete_op("k/", "k0")})).returned_bytes == 0);
    CHECK(cost(txn_of({delete_op("k/", "k0", true)})).returned_bytes >= 20'000);
    const RequestOp large = put_op("new", std::string(50'000, 'x'));
    CHECK(cost(txn_of({large, range_op("new")})).returned_bytes >= 50'000);
    CHECK(cost(txn_of({range_op("new")})).returned_bytes == 0);
    estimator.note(etcd_command(txn_of({large})), teams.machine.applied_index() + 1, 0);
    CHECK(cost(txn_of({range_op("new")})).returned_bytes >= 50'000);
    CHECK(estimator.cost_of(&teams.machine, grant_command(1)).operations == 1);
}

TEST_CASE("etcd: a snapshot has the newest 100,000 events of a longer history") {
    EtcdTeams teams;
    teams.machine.limit_history({.events_max = 1'000'000});
    const std::string command = etcd_command(many_puts("", 0, 128));
    while (teams.machine.history().size() <= HistoryOptions().events_max) {
        REQUIRE(teams.send(admin, command) == Status::ok);
    }
    const std::uint64_t digest = teams.machine.digest();
    teams.reload();
    CHECK(teams.machine.digest() == digest);
    CHECK(teams.machine.history().size() == HistoryOptions().events_max);
    const Index oldest = teams.machine.history().oldest().index;
    CHECK(teams.read(txn_of({range_op("00000", "", 0, oldest - 1)})).refusal == Refusal::compacted);
    const TxnReading first = teams.read(txn_of({range_op("00000", "", 0, oldest)}));
    CHECK(first.first_watchable == oldest + 1);
    CHECK(first.ranges.at(0).items.at(0).value.index == oldest);
}

TEST_CASE("etcd: a sort by value takes more steps over large values") {
    EtcdTeams teams;
    for (const char* key : {"team/a", "team/b", "team/c"}) {
        const std::string put = etcd_command(txn_of({put_op(key, std::string(100'000, 'x'))}));
        REQUIRE(teams.send(team, put) == Status::ok);
    }
    using etcdserverpb::RangeRequest;
    RangeRequest request = range_op("team/", "team0", 1).request_range();
    for (const auto target : {RangeRequest::MOD, RangeRequest::VALUE}) {
        request.set_sort_target(target);
        RangeScan scan(request, teams.machine.applied_index());
        std::size_t work_left = 150;
        const bool is_done = scan.step(teams.machine, work_left) == ScanProgress::done;
        CHECK(is_done == (target == RangeRequest::MOD));
    }
}
