// Transactions of thousands of operations: their version, their results and their predicted cost.
#include <string>

#include <doctest/doctest.h>

#include "fsm/command_cost.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test::large_transactions {
namespace {

Operations puts(int count, std::size_t bytes, Index prev_index = 0) {
    Operations operations;
    for (int number = 0; number < count; ++number) {
        operations.put("v/" + std::to_string(number), bytes);
        if (prev_index != 0) {
            operations.transaction.mutable_operations(number)->mutable_put()->set_prev_index(
                prev_index);
        }
    }
    return operations;
}

TEST_CASE("large transactions: they need their cluster version") {
    Teams older({}, large_transactions_version - 1);
    CHECK(older.run(heavy, puts(small_transaction_operations_max, 1)) == Status::ok);
    CHECK(older.run(heavy, puts(small_transaction_operations_max + 1, 1)) == Status::invalid);
    Operations omitting = puts(1, 1);
    omitting.transaction.set_omits_prev_values(true);
    CHECK(older.run(heavy, omitting) == Status::invalid);

    Teams teams;
    CHECK(teams.run(heavy, puts(planned_operations_max + 1, 1)) == Status::invalid);
    CHECK(teams.run(heavy, puts(transaction_operations_max, 1), "key") == Status::ok);
    teams.reload();
    CHECK(teams.machine.size() == transaction_operations_max);
    CHECK(teams.apply(command_of(puts(transaction_operations_max, 1), heavy, "key")).replayed);
}

TEST_CASE("large transactions: omitted previous values count toward no limit") {
    constexpr int count = 5'000;
    Teams teams;
    REQUIRE(teams.run(heavy, puts(count, 1000)) == Status::ok);
    Operations again = puts(count, 1, teams.machine.applied_index());
    const auto returned_bytes = [&] {
        return CostEstimator().cost_of(&teams.machine, command_of(again, heavy)).returned_bytes;
    };
    CHECK(returned_bytes() == count * 1000);
    CHECK(teams.run(heavy, again) == Status::invalid);

    again.transaction.set_omits_prev_values(true);
    CHECK(returned_bytes() == 0);
    CHECK(CostEstimator().cost_of(&teams.machine, command_of(again, heavy)).operations == count);
    const Output output = teams.apply(command_of(again, heavy));
    CHECK((output.status == Status::ok && output.value_bytes() < count * 16));
    CHECK(teams.run(heavy, again) == Status::conflict);
}

TEST_CASE("large transactions: a get counts what the transaction has written before it") {
    Teams teams;
    teams.set(heavy, "large", returned_bytes_max / 2 + 1);
    CHECK(teams.run(heavy, Operations().get("large").get("large")) == Status::invalid);
    CHECK(teams.run(heavy,
                    Operations().put("new", returned_bytes_max / 2 + 1).get("new").get("new")) ==
          Status::invalid);
    CHECK(teams.run(heavy, Operations().get("large").put("large", 1).get("large")) == Status::ok);
}

TEST_CASE("large transactions: they count as long work, with a comment and if they only read") {
    const Teams teams;
    Operations gets;
    for (int number = 0; number < transaction_operations_max; ++number) {
        gets.get("a");
    }
    for (const Operations& operations : {puts(transaction_operations_max, 1), gets}) {
        std::string command = command_of(operations, heavy);
        append_comment("why", command);
        CHECK(work_of_entry(teams.machine, 0, command, SIZE_MAX) >= transaction_operations_max);
        CHECK(work_of_operations(command) >= transaction_operations_max);
        const bool can_grow = operations.transaction.operations(0).has_put();
        CHECK(CostEstimator().cost_of(&teams.machine, command).overhead_bytes ==
              (can_grow ? transaction_operations_max * (value_overhead_bytes + 3) : 0));
        CHECK((only_changes_data(command) && sender_of(command) == heavy));
    }
    const std::string small = command_of(puts(small_transaction_operations_max, 1), heavy);
    CHECK(work_of_entry(teams.machine, 0, small, SIZE_MAX) + work_of_operations(small) == 0);
}

TEST_CASE("cost: each kind of operation counts the values that can end with its name") {
    Teams teams;
    teams.set(heavy, "lease", 1);
    REQUIRE(teams.run(heavy, Operations().touch("lease", 1)) == Status::ok);
    REQUIRE(teams.run(heavy, Operations().put("a", 1, "lease").put("b", 1, "lease")) == Status::ok);
    const auto* const kinds = server::v1::TransactionOperation::descriptor();
    for (int number = 0; number < kinds->field_count(); ++number) {
        Operations operations;
        auto* const operation = operations.transaction.add_operations();
        auto* const body = server::v1::TransactionOperation::GetReflection()->MutableMessage(
            operation, kinds->field(number));
        body->GetReflection()->SetString(body, body->GetDescriptor()->FindFieldByNumber(1),
                                         "lease");
        const auto work_at = [&](std::int64_t now_ns) {
            return work_of_entry(teams.machine, now_ns, command_of(operations, heavy), SIZE_MAX);
        };
        const std::string kind(kinds->field(number)->name());
        CAPTURE(kind);
        CHECK((work_at(0) >= 2) == kind.starts_with("delete"));
        CHECK(work_at(1'000'000 * second_ns) >= 2);
    }
    // A new kind may do other work than these. Teach it to command_cost.cc, and check that here.
    CHECK(kinds->field_count() == 8);
}

}  // namespace
}  // namespace cairn::fsm::test::large_transactions
