// Where a single write and a transaction with the same operation differ. Entries in old logs depend
// on each of these differences.
#include <limits>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/transaction.h"

namespace {

using namespace cairn::fsm;

constexpr std::int64_t second_ns = 1'000'000'000;

std::string set_command(const std::string& name, const std::string& value,
                        std::optional<std::int64_t> ttl_ns = {}, const Idempotency& key = {}) {
    std::string command;
    encode_set(name, value, ttl_ns, false, command, key);
    return command;
}

struct Machine {
    explicit Machine(Version version) {
        std::string command;
        encode_version(version, command);
        apply(command);
    }
    Status apply(const std::string& command) {
        events.clear();
        return state.apply(state.applied_index() + 1, now_ns, command, events).status;
    }
    Status update(const std::string& name, const std::string& value, std::int64_t ttl_s,
                  const Idempotency& key = {}) {
        std::string command;
        encode_update(name, value, ttl_s * second_ns, 0, command, key);
        return apply(command);
    }
    Status update_in_transaction(const std::string& name, const std::string& value,
                                 std::int64_t ttl_s, const Idempotency& key = {}) {
        cairn::server::v1::Transaction transaction;
        auto& put = *transaction.add_operations()->mutable_put();
        put.set_name(name);
        put.set_value(value);
        put.set_prev_index(0);
        put.mutable_ttl()->set_seconds(ttl_s);
        std::string command;
        encode_transaction(transaction, command, key);
        return apply(command);
    }

    StateMachine state;
    std::vector<Event> events;
    std::int64_t now_ns = second_ns;
};

}  // namespace

TEST_CASE("write engine: only a single write expires its overdue value when it fails") {
    Machine m(latest_version);
    for (std::size_t i = 0; i < 2 * expiry_limits(latest_version).values; ++i) {
        m.apply(set_command("a" + std::to_string(i), "v", second_ns));
    }
    m.apply(set_command("last", "v", second_ns));
    m.now_ns += second_ns;
    m.apply("");

    CHECK(m.update_in_transaction("last", "w", 1) == Status::conflict);
    CHECK(m.events.size() == backlog_values_per_entry + 1);
    CHECK(m.state.values().find("last") != nullptr);

    CHECK(m.update("last", "w", 1) == Status::not_found);
    REQUIRE(m.events.size() == backlog_values_per_entry + 1);
    CHECK(m.events.back().name == "last");
    CHECK(m.events.back().expired);
}

TEST_CASE("write engine: only a transaction shortens a ttl that passes the end of time") {
    constexpr std::int64_t end_ns = std::numeric_limits<std::int64_t>::max();
    Machine m(latest_version);
    m.apply(set_command("a", "v"));
    m.now_ns = end_ns - second_ns;
    CHECK(m.update("a", "w", 2) == Status::invalid);
    REQUIRE(m.update_in_transaction("a", "w", 2) == Status::ok);
    CHECK(m.state.get("a")->deadline_ns == end_ns);
}

TEST_CASE("write engine: only a single write checks its idempotency key before its ttl") {
    Machine m(latest_version);
    m.apply(set_command("a", "v", {}, {"key", 1}));
    CHECK(m.update("a", "w", -1, {"key", 2}) == Status::idempotency_mismatch);
    CHECK(m.update_in_transaction("a", "w", -1, {"key", 2}) == Status::invalid);
}

TEST_CASE("write engine: in version 5, only a transaction counts the value that it replaces") {
    Machine m(transactions_version);
    m.apply(set_command("a", std::string(value_bytes_max, 'v')));
    CHECK(m.update_in_transaction("a", "w", 1) == Status::invalid);
    CHECK(m.update("a", "w", 1) == Status::ok);
}
