#include "tests/sim/counters.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace cairn::sim {

namespace {

void draw_add(const Swarm& swarm, Random& random, std::uint64_t seen_index,
              server::v1::TransactionOperation::Add& add) {
    static const std::vector<std::int64_t> steps{1, 1, 1, 1, 1, 2, 0, -1, -3, INT64_MAX, INT64_MIN};
    add.set_by(random.pick(steps));
    if (random.chance(5000)) {
        add.set_max(random.between(0, 5));
    }
    if (random.chance(2000)) {
        add.set_min(-random.between(0, 2));
    }
    if (random.chance(swarm.ttl_of_10000)) {
        const std::int64_t ttl_ns = random.around(swarm.ttl_ns) + 1 * ms;
        add.mutable_ttl()->set_seconds(ttl_ns / second);
        add.mutable_ttl()->set_nanos(static_cast<std::int32_t>(ttl_ns % second));
    }
    if (random.chance(1000)) {
        add.set_prev_index(random.chance(5000) ? seen_index : 0);
    }
}

std::string draw_content(Random& random) {
    static const std::vector<std::string> numbers{"3", "-2", "007", "-0", "9223372036854775806"};
    static const std::vector<std::string> others{
        "", "-", "+1", " 1", "1\n", "1.5", "text", "9223372036854775808", "-9223372036854775809"};
    return random.pick(random.chance(6000) ? numbers : others);
}

}  // namespace

server::v1::Transaction next_in_sequence() {
    server::v1::Transaction transaction;
    auto& add = *transaction.add_operations()->mutable_add();
    add.set_name(sequence_name);
    add.set_by(1);
    return transaction;
}

server::v1::Transaction draw_counter_transaction(const Swarm& swarm, Random& random,
                                                 std::uint64_t seen_index) {
    server::v1::Transaction transaction;
    std::string name = "even/counter";
    std::string other = "odd/counter";
    if (random.chance(5000)) {
        std::swap(name, other);
    }
    for (int left = random.chance(3000) ? 2 : 1; left > 0; --left) {
        server::v1::TransactionOperation& operation = *transaction.add_operations();
        if (random.chance(1500)) {
            operation.mutable_delete_()->set_name(name);
        } else if (random.chance(1500)) {
            operation.mutable_put()->set_name(name);
            operation.mutable_put()->set_value(draw_content(random));
            operation.mutable_put()->set_lease(random.chance(4000) ? other : "");
        } else {
            operation.mutable_add()->set_name(name);
            draw_add(swarm, random, seen_index, *operation.mutable_add());
        }
        std::swap(name, other);
    }
    if (random.chance(2000)) {
        transaction.add_operations()->mutable_get()->set_name(name);
    }
    return transaction;
}

std::optional<std::int64_t> take_sum(const fsm::Output& output, Trace& trace) {
    using Failure = server::v1::TransactionFailure;
    server::v1::TransactionOutput message;
    if (!output.value || !message.ParseFromString(std::string(*output.value->bytes))) {
        return std::nullopt;
    }
    for (const Failure& failure : message.failed()) {
        if (failure.reason() == Failure::NOT_A_COUNTER) {
            trace.sometimes("add refused, other content");
        } else if (failure.reason() == Failure::COUNTER_OVERFLOW) {
            trace.sometimes("add refused, overflow");
        } else if (failure.reason() == Failure::OUT_OF_RANGE) {
            trace.sometimes("add refused, out of range");
        }
    }
    const bool has_sum = message.results_size() > 0 && message.results(0).has_add();
    return has_sum ? std::optional(message.results(0).add().value()) : std::nullopt;
}

// The sums dictate the order. It must fit the times, and each sum that no client received needs an
// add with an unknown outcome that began early enough.
std::string judge_sequence(const History& history, std::int64_t start) {
    std::vector<const HistoryOperation*> done;
    std::vector<std::int64_t> unknown_since_ns;
    for (const HistoryOperation& operation : history) {
        if (operation.sum) {
            done.push_back(&operation);
        } else if (operation.name == sequence_name &&
                   operation.outcome == HistoryOperation::Outcome::unknown) {
            unknown_since_ns.push_back(operation.invoke_ns);
        }
    }
    std::ranges::sort(done, {}, &HistoryOperation::sum);
    std::ranges::sort(unknown_since_ns);
    std::int64_t latest_ns = INT64_MAX;  // the first response with this sum or a higher one
    for (std::size_t lower = done.size(); lower-- > 0;) {
        const HistoryOperation& add = *done[lower];
        const std::string sum = std::to_string(*add.sum);
        latest_ns = std::min(latest_ns, add.return_ns.value_or(INT64_MAX));
        const auto unknown =
            std::ranges::upper_bound(unknown_since_ns, latest_ns) - unknown_since_ns.begin();
        if (*add.sum <= (lower == 0 ? start : *done[lower - 1]->sum)) {
            return "two adds got the number " + sum;
        }
        if (add.invoke_ns > latest_ns) {
            return "an add got " + sum + " after a client had received a higher number";
        }
        if (*add.sum - start - 1 - static_cast<std::int64_t>(lower) > unknown) {
            return "an add got " + sum + ", but clients had sent fewer adds";
        }
    }
    return {};
}

}  // namespace cairn::sim
