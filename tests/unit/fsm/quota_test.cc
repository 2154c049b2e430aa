// How much data there is, its limits, and transactions that only read.
#include <random>
#include <string>

#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {
namespace {

// What a value with a name of one byte counts for.
constexpr std::uint64_t counted(std::uint64_t value_bytes) {
    return value_overhead_bytes + 1 + value_bytes;
}

Usage counted_by_hand(const StoredValues& values, const auto& includes) {
    Usage usage;
    for (const Stored& stored : values) {
        if (includes(stored.name())) {
            ++usage.values;
            usage.bytes += value_overhead_bytes + stored.name().size() + stored.bytes().size() +
                           stored.lease().or_empty().size();
        }
    }
    return usage;
}

TEST_CASE("quota: the data may reach its limit, and a write beyond it changes nothing") {
    Teams teams({.data_bytes_max = 2 * counted(100)});
    CHECK(teams.set(heavy, "a", 100).status == Status::ok);
    CHECK(teams.set(heavy, "b", 101).status == Status::store_full);
    CHECK(teams.run(heavy, Operations().put("a", 0).put("b", 201)) == Status::store_full);
    CHECK(teams.bytes() == counted(100));
    CHECK(teams.versions("a") == 1);
    CHECK(teams.set(heavy, "b", 100).status == Status::ok);
    CHECK(teams.set(admin, "b", 101).status == Status::store_full);
    CHECK(teams.run(heavy, Operations().put("b", 100, "a")) == Status::store_full);
    teams.reload();
    CHECK(teams.set(heavy, "c", 0).status == Status::store_full);
}

TEST_CASE("quota: whatever doesn't grow the data works, also beyond the limit") {
    Teams teams;
    teams.run(heavy, Operations().put("l", 0).put("a", 1000, "l").put("b", 1000).put("c", 1000));
    teams.limit({.data_bytes_max = 1});
    CHECK(teams.machine.size() == 4);
    CHECK(teams.set(heavy, "b", 1000).status == Status::ok);
    CHECK(teams.set(heavy, "b", 999).status == Status::ok);
    CHECK(teams.set(heavy, "b", 1000).status == Status::store_full);
    CHECK(teams.run(heavy, Operations().touch("b", 60)) == Status::ok);
    CHECK(teams.run(heavy, Operations().put("a", 1000).keeping_expiry()) == Status::ok);
    CHECK(teams.run(heavy, Operations().put("a", 1001).keeping_expiry()) == Status::store_full);
    CHECK(teams.run(heavy, Operations().put("d", 1000).remove("c")) == Status::ok);
    // The tied value ends with its lease, and counts once although it is deleted as well.
    const std::size_t freed = counted(1000) + 1;
    CHECK(teams.run(heavy, Operations().remove("a").remove("l").put("e", freed + 1)) ==
          Status::store_full);
    CHECK(teams.run(heavy, Operations().remove("l").put("e", freed)) == Status::ok);
    CHECK(teams.create(token_of(9, {{"", Access::read}})) == Status::ok);
    CHECK(teams.run(heavy, Operations().remove_prefix("e")) == Status::ok);
    CHECK(teams.bytes() == counted(999) + counted(1000));
}

TEST_CASE("quota: a failed condition is reported first, and a refusal can be retried") {
    Teams teams({.data_bytes_max = counted(100)});
    CHECK(teams.set(heavy, "a", 100, "first").status == Status::ok);
    CHECK(teams.run(light, Operations().check("a", 0).put("b", 1)) == Status::conflict);
    const Output refused = teams.set(light, "b", 100, "second");
    CHECK(refused.status == Status::store_full);
    server::v1::CommandOutput message;
    encode_output(refused, message);
    CHECK(decode_output(message).value_or(Output()).status == Status::store_full);
    CHECK(teams.set(heavy, "a", 100, "first").replayed);

    teams.run(heavy, Operations().touch("a", 1));
    teams.now_ns += second_ns;
    const Output retried = teams.set(light, "b", 100, "second");
    CHECK(retried.status == Status::ok);
    CHECK_FALSE(retried.replayed);
}

TEST_CASE("quota: max_bytes of a grant limits its prefix, for this token and its sessions") {
    constexpr TokenId limited = 4;
    Teams teams;
    REQUIRE(teams.create(
                token_of(limited, {{"", Access::write}, {"a", Access::write, 2 * counted(101)}})) ==
            Status::ok);
    teams.reload();
    CHECK(teams.set(heavy, "a1", 100).status == Status::ok);
    CHECK(teams.set(limited, "b", 5000).status == Status::ok);
    CHECK(teams.set(limited, "a2", 101).status == Status::grant_full);
    CHECK(teams.run(limited, Operations().remove("b").put("a2", 101)) == Status::grant_full);
    CHECK(teams.set(limited, "a2", 100).status == Status::ok);
    CHECK(teams.set(heavy, "a3", 100).status == Status::ok);
    CHECK(teams.run(limited, Operations().put("a3", 100).put("c", 100)) == Status::ok);

    TokenId parent = limited;
    for (const Token::Kind kind : {Token::Kind::login, Token::Kind::session}) {
        Token child = token_of(parent + 1, {});
        child.kind = kind;
        child.parent = parent;
        child.deadline_ns = second_ns;
        REQUIRE(teams.create(child, parent++) == Status::ok);
    }
    CHECK(teams.set(parent, "a4", 0).status == Status::grant_full);
    CHECK(teams.create(token_of(9, {{"a", Access::read, 1}})) == Status::invalid);
    CHECK(teams.create(token_of(9, {{"", Access::admin, 1}})) == Status::invalid);
}

TEST_CASE("quota: before cluster version 8 there is none") {
    Teams teams({.data_bytes_max = 1}, limits_version - 1);
    REQUIRE(teams.create(token_of(4, {{"a", Access::write, 1}})) == Status::ok);
    CHECK(teams.machine.tokens()->find(4)->grants.at(0).max_bytes == 0);
    CHECK(teams.set(4, "a", 100).status == Status::ok);
    CHECK(teams.machine.limits() == Limits());
}

TEST_CASE("usage: every range has what a count by hand finds") {
    std::mt19937 random(7);
    const auto some_name = [&] { return std::to_string(random() % 5000); };
    Teams teams;
    teams.set(heavy, "lease", 0);
    for (int round = 0; round < 60; ++round) {
        for (int i = 0; i < 200; ++i) {
            const bool removes = random() % 10 < (round < 30 ? 1U : 8U);
            teams.run(heavy, removes ? Operations().remove(some_name())
                                     : Operations().put(some_name(), random() % 50,
                                                        i % 9 == 0 ? "lease" : ""));
        }
        if (round % 20 == 19) {
            teams.run(heavy, Operations().remove_prefix(some_name().substr(0, 1)));
            teams.reload();
        }
        const StoredValues& values = teams.machine.values();
        const std::string first = some_name();
        const std::string end = some_name();
        const std::string prefix = first.substr(0, random() % 4);
        REQUIRE(values.usage(first, end) == counted_by_hand(values, [&](std::string_view name) {
                    return first <= name && name < end;
                }));
        REQUIRE(values.usage(first, std::nullopt) ==
                counted_by_hand(values, [&](std::string_view name) { return first <= name; }));
        REQUIRE(values.usage_of_prefix(prefix) ==
                counted_by_hand(values,
                                [&](std::string_view name) { return name.starts_with(prefix); }));
    }
}

TEST_CASE("usage: prefixes may end with any byte") {
    StoredValues values;
    CHECK(values.usage_of_prefix("a") == Usage());
    for (const char* name : {"a\x7f", "a\x80", "a\xff", "a\xff\xff", "b", "\xff", "\xff\x01"}) {
        values.insert(name, StoredValue{{.bytes = Bytes("v"), .index = 1}});
    }
    CHECK(values.usage_of_prefix("a").values == 4);
    CHECK(values.usage_of_prefix("a\x7f").values == 1);
    CHECK(values.usage_of_prefix("a\xff").values == 2);
    CHECK(values.usage_of_prefix("\xff").values == 2);
}

TEST_CASE("a transaction that only reads gets the same answer without the log") {
    Teams teams;
    teams.run(heavy, Operations().put("lease", 1).put("tied", 2, "lease").put("empty", 0));
    const Index written = teams.machine.applied_index();
    teams.run(heavy, Operations().touch("lease", 60));
    teams.set(heavy, "large", returned_bytes_max);
    teams.create(token_of(4, {{"t", Access::read}}));
    const std::vector<std::string> commands{
        command_of(Operations().get("lease").get("tied").get("empty").get("none"), light),
        command_of(Operations().check("tied", written).check("none", 0).get("large"), light),
        command_of(Operations().get("tied").check("tied", 0).check("none", 3), light),
        command_of(Operations().get("large").get("tied"), light),
        command_of(Operations().get("tied").get("lease"), 4),
        command_of(Operations().get("tied"), 5),
        command_of(Operations(), light)};
    for (const std::string& command : commands) {
        const Output logged = teams.apply(command);
        const Reading reading = read_transaction(teams.machine, command);
        CHECK(reading.output.status == logged.status);
        server::v1::TransactionOutput output;
        REQUIRE(output.ParseFromString(
            std::string(reading.output.value.value_or(Value()).bytes.or_empty())));
        for (int i = 0; i < output.results_size(); ++i) {
            if (const Bytes& bytes = reading.values.at(static_cast<std::size_t>(i))) {
                CHECK(bytes.is_shared());
                output.mutable_results(i)->mutable_get()->mutable_value()->set_value(
                    std::string(*bytes));
            }
        }
        CHECK(output.SerializeAsString() == logged.value.value_or(Value()).bytes.or_empty());
    }
    CHECK(read_transaction(teams.machine, command_of(Operations().remove("tied"), light))
              .output.status == Status::invalid);
}

}  // namespace
}  // namespace cairn::fsm::test
