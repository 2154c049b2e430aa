// That the check of a sequence can fail. simulation_test.cc has the runs with counters.
#include "tests/sim/counters.h"

#include <cstdint>
#include <optional>
#include <string>

#include <doctest/doctest.h>

namespace cairn::sim {

namespace {

// Without a sum, the outcome is unknown.
HistoryOperation add_between(std::int64_t invoke_ns, std::int64_t return_ns,
                             std::optional<std::int64_t> sum) {
    return {.kind = HistoryOperation::Kind::transaction,
            .name = sequence_name,
            .invoke_ns = invoke_ns,
            .return_ns = sum ? std::optional(return_ns) : std::nullopt,
            .outcome = sum ? HistoryOperation::Outcome::ok : HistoryOperation::Outcome::unknown,
            .sum = sum};
}

}  // namespace

TEST_CASE("sim: the check of a sequence accepts only sums that some order of the adds explains") {
    const HistoryOperation first = add_between(10, 20, 1);
    CHECK(judge_sequence({first, add_between(30, 40, 2)}, 0) == "");
    CHECK(judge_sequence({first, add_between(0, 10, 2)}, 0) == "");
    CHECK(judge_sequence({first, add_between(0, 0, {}), add_between(30, 40, 2)}, 0) == "");
    CHECK(judge_sequence({first, add_between(40, 0, {}), add_between(30, 40, 3)}, 0) == "");
    CHECK(judge_sequence({add_between(10, 20, 8)}, 7) == "");

    CHECK(judge_sequence({first, first}, 0) == "two adds got the number 1");
    CHECK(judge_sequence({first}, 1) == "two adds got the number 1");
    CHECK(judge_sequence({first, add_between(0, 9, 2)}, 0) ==
          "an add got 1 after a client had received a higher number");
    const std::string counted_twice = "an add got 3, but clients had sent fewer adds";
    CHECK(judge_sequence({first, add_between(30, 40, 3)}, 0) == counted_twice);
    CHECK(judge_sequence({first, add_between(41, 0, {}), add_between(30, 40, 3)}, 0) ==
          counted_twice);
}

}  // namespace cairn::sim
