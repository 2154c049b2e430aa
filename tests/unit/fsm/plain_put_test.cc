#include <algorithm>
#include <cstddef>
#include <iterator>
#include <random>
#include <string>

#include <doctest/doctest.h>

#include "fsm/etcd/leases.h"
#include "fsm/text.h"
#include "tests/support/etcd_requests.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {

TEST_CASE("etcd: a plain put has the same result as through protobuf") {
    constexpr TokenId team = 4;
    constexpr TokenId reader = 5;
    Teams plain;
    Teams parsed;
    for (Teams* const each : {&plain, &parsed}) {
        each->create(token_of(team, {{"team/", Access::write}}));
        each->create(token_of(reader, {{"", Access::read}}));
    }
    std::mt19937 random(152);
    const auto one_of = [&random](const auto& choices) {
        return choices[random() % std::size(choices)];
    };
    const std::string keys[] = {"team/a", "team/b",      "other/a",
                                "",       lease_name(1), std::string(any_name_bytes_max + 1, 'k')};
    const std::size_t sizes[] = {0, 1, 127, 128, 20'000};
    const TokenId senders[] = {admin, team, reader, 0, 99};
    int plain_count = 0;
    for (int round = 0; round < 3000; ++round) {
        std::string command =
            etcd_command(txn_of({put_op(one_of(keys), std::string(one_of(sizes), 'x'))}));
        append_sender(one_of(senders), command);
        if (round % 3 == 0) {
            command[random() % std::min<std::size_t>(command.size(), 24)] ^=
                static_cast<char>(1U << random() % 8);
        }
        // An unknown field keeps the command from read_plain_put().
        const std::string longer = command + "\xf8\x7f\x01";
        if (!read_plain_put(command)) {
            continue;
        }
        ++plain_count;
        REQUIRE_FALSE(read_plain_put(longer).has_value());
        const auto serialized = [](const Output& output) {
            server::v1::CommandOutput message;
            encode_output(output, message);
            return message.SerializeAsString();
        };
        REQUIRE(serialized(plain.apply(command)) == serialized(parsed.apply(longer)));
    }
    CHECK(plain_count > 1000);
    std::string snapshots[2];
    plain.machine.begin_snapshot();
    parsed.machine.begin_snapshot();
    CHECK_FALSE(plain.machine.read_snapshot(SIZE_MAX, snapshots[0]));
    CHECK_FALSE(parsed.machine.read_snapshot(SIZE_MAX, snapshots[1]));
    CHECK(snapshots[0] == snapshots[1]);
    CHECK_FALSE(read_plain_put(etcd_command(txn_of({put_op("a", "x", 1)}))).has_value());
    CHECK_FALSE(read_plain_put(etcd_command(txn_of({put_op("a"), put_op("b")}))).has_value());
}

}  // namespace cairn::fsm::test
