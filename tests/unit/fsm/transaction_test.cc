// Transactions, leases, prefixes and ttls without a new value.
#include "fsm/transaction.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/snapshot/snapshot.h"
#include "fsm/values/list.h"

namespace {

using namespace cairn::fsm;
using cairn::server::v1::Transaction;
using cairn::server::v1::TransactionFailure;
using cairn::server::v1::TransactionOperation;
using cairn::server::v1::TransactionOutput;

constexpr std::int64_t second = 1'000'000'000;

// Makes a transaction step by step.
struct Operations {
    TransactionOperation::Put& put(const std::string& name, const std::string& value) {
        auto& put = *transaction.add_operations()->mutable_put();
        put.set_name(name);
        put.set_value(value);
        return put;
    }
    Operations& remove(const std::string& name, Index prev_index = 0) {
        auto& remove = *transaction.add_operations()->mutable_delete_();
        remove.set_name(name);
        remove.set_prev_index(prev_index);
        return *this;
    }
    Operations& check(const std::string& name, Index index) {
        auto& check = *transaction.add_operations()->mutable_check();
        check.set_name(name);
        check.set_index(index);
        return *this;
    }
    Operations& get(const std::string& name) {
        transaction.add_operations()->mutable_get()->set_name(name);
        return *this;
    }
    Transaction transaction;
};

struct Machine {
    explicit Machine(Version version = latest_version) {
        std::string command;
        encode_version(version, command);
        apply(command);
    }
    Output apply(const std::string& command) {
        events.clear();
        return machine.apply(++index, now_ns, command, events);
    }
    Output run(const Operations& operations, const Idempotency& idempotency = {}) {
        std::string command;
        encode_transaction(operations.transaction, command, idempotency);
        Output done = apply(command);
        output.Clear();
        if (done.value) {
            REQUIRE(output.ParseFromString(std::string(*done.value->bytes)));
        }
        return done;
    }
    Index put(const std::string& name, const std::string& value, const std::string& lease = {},
              std::int64_t ttl_s = 0) {
        Operations one;
        one.put(name, value).set_lease(lease);
        if (ttl_s != 0) {
            one.transaction.mutable_operations(0)->mutable_put()->mutable_ttl()->set_seconds(ttl_s);
        }
        run(one);
        return output.failed_size() > 0 ? 0 : index;
    }
    Output touch(const std::string& name, std::int64_t ttl_s, Index prev_index = 0) {
        Operations one;
        auto& touch = *one.transaction.add_operations()->mutable_touch();
        touch.set_name(name);
        touch.mutable_ttl()->set_seconds(ttl_s);
        touch.set_prev_index(prev_index);
        return run(one);
    }
    void pass(std::int64_t seconds) {
        now_ns += seconds * second;
        apply("");
    }
    std::string names() const {
        std::string line;
        for (const ListItem& item : list(machine, {}).items) {
            line += item.name + "=" + std::string(*item.value.bytes) + " ";
        }
        return line;
    }
    std::string changes() const {
        std::string line;
        for (const Event& event : events) {
            line += (event.kind == Event::Kind::deleted ? event.expired ? "x" : "-" : "+");
            line += event.name + " ";
        }
        return line;
    }

    StateMachine machine;
    std::vector<Event> events;
    TransactionOutput output;
    Index index = 0;
    std::int64_t now_ns = second;
};

StateMachine loaded_from(const std::string& bytes) {
    SnapshotLoader loader;
    loader.feed(bytes);
    LoadFailure failure;
    std::optional<StateMachine> loaded = loader.finish(failure);
    REQUIRE_MESSAGE(loaded.has_value(), failure.text);
    return *std::move(loaded);
}

StateMachine reloaded(StateMachine& machine) {
    std::string bytes;
    machine.begin_snapshot();
    while (machine.read_snapshot(100, bytes)) {
    }
    machine.end_snapshot();
    return loaded_from(bytes);
}

TEST_CASE("transaction: everything applies at one index, in order") {
    Machine m;
    const Index b = m.put("b", "old");
    Operations all;
    all.put("a", "1");
    all.get("a");
    all.put("b", "2").set_prev_index(b);
    all.remove("c").check("d", 0).get("d");
    CHECK(m.run(all).status == Status::ok);
    CHECK(m.names() == "a=1 b=2 ");
    CHECK(m.machine.get("a")->index == m.index);
    CHECK(m.machine.get("b")->index == m.index);
    REQUIRE(m.output.results_size() == 6);
    CHECK(m.output.results(0).put().created());
    CHECK(m.output.results(1).get().value().value() == "1");
    CHECK(m.output.results(2).put().prev_value().value() == "old");
    CHECK(m.output.results(3).delete_().deleted() == 0);
    CHECK_FALSE(m.output.results(5).get().has_value());
    CHECK(m.changes() == "+a +b ");
    CHECK(m.events[0].at_position == 0);
    CHECK_FALSE(m.events[0].last_of_index);
    CHECK(m.events[1].last_of_index);
}

TEST_CASE("transaction: if one condition fails, nothing changes, and all failures are told") {
    Machine m;
    const Index a = m.put("a", "1");
    Operations all;
    all.put("b", "new");
    all.put("a", "2").set_create(true);
    all.check("a", a + 7).check("a", a).check("x", 3).remove("y", 4);
    const Output output = m.run(all);
    CHECK(output.status == Status::conflict);
    CHECK(output.index == m.index);
    CHECK(m.events.empty());
    CHECK(m.names() == "a=1 ");
    REQUIRE(m.output.failed_size() == 4);
    CHECK(m.output.failed(0).operation() == 1);
    CHECK(m.output.failed(0).name() == "a");
    CHECK(m.output.failed(0).current_index() == a);
    CHECK(m.output.failed(1).operation() == 2);
    CHECK(m.output.failed(2).current_index() == 0);
}

TEST_CASE("transaction: what is refused") {
    Operations empty;
    CHECK_FALSE(transaction_fault(empty.transaction).empty());
    Operations twice;
    twice.put("a", "1");
    twice.remove("a");
    CHECK(transaction_fault(twice.transaction).find("more than once") != std::string::npos);
    Operations many;
    for (int i = 0; i <= transaction_operations_max; ++i) {
        many.get("a");
    }
    CHECK_FALSE(transaction_fault(many.transaction).empty());
    Operations mixed;
    mixed.transaction.add_operations()->mutable_delete_prefix()->set_prefix("a/");
    CHECK(transaction_fault(mixed.transaction).empty());
    mixed.get("a");
    CHECK_FALSE(transaction_fault(mixed.transaction).empty());
    Operations bad_name;
    bad_name.put(std::string(any_name_bytes_max + 1, 'n'), "1");
    CHECK_FALSE(transaction_fault(bad_name.transaction).empty());
    Machine m;
    CHECK(m.run(bad_name).status == Status::invalid);
    StateMachine old;  // of cluster version 1
    std::vector<Event> events;
    std::string command;
    encode_transaction(many.get("b").transaction, command);
    CHECK(old.apply(1, 1, command, events).status == Status::invalid);
}

TEST_CASE("transaction: an idempotency key gives the same results again") {
    Machine m;
    Operations all;
    all.put("a", "1");
    const Idempotency key{"k", 5};
    const Output first = m.run(all, key);
    m.put("a", "2");
    const Output again = m.run(all, key);
    CHECK(again.replayed);
    CHECK(again.first_applied_index == first.index);
    CHECK(*again.value->bytes == *first.value->bytes);
    CHECK(m.names() == "a=2 ");
    CHECK(m.run(all, {"k", 6}).status == Status::idempotency_mismatch);
    StateMachine copy = reloaded(m.machine);
    CHECK(copy.digest() == m.machine.digest());
}

TEST_CASE("lease: what is tied to a value ends with it, at the same index") {
    Machine m;
    REQUIRE(m.put("session", "s", "", 10) != 0);
    REQUIRE(m.put("x", "1", "session") != 0);
    REQUIRE(m.put("y", "2", "session") != 0);
    REQUIRE(m.put("y", "3") != 0);  // without the lease now
    m.pass(9);
    CHECK(m.names() == "session=s x=1 y=3 ");
    m.pass(1);
    CHECK(m.changes() == "xsession xx ");
    CHECK(m.names() == "y=3 ");

    REQUIRE(m.put("session", "s") != 0);
    REQUIRE(m.put("x", "1", "session") != 0);
    StateMachine copy = reloaded(m.machine);
    CHECK(copy.digest() == m.machine.digest());
    std::string command;
    encode_delete("session", 0, command);
    m.apply(command);
    CHECK(m.changes() == "-session -x ");
    std::vector<Event> events;
    copy.apply(m.index, m.now_ns, command, events);
    CHECK(copy.digest() == m.machine.digest());
}

TEST_CASE("lease: what can't be one") {
    Machine m;
    const auto reason = [&m] { return m.output.failed(0).reason(); };
    CHECK(m.put("x", "1", "none") == 0);
    CHECK(reason() == TransactionFailure::NO_LEASE);
    m.put("a", "1");
    m.put("b", "1", "a");
    CHECK(m.put("c", "1", "b") == 0);
    CHECK(reason() == TransactionFailure::LEASE_TIED);
    m.put("d", "1");
    CHECK(m.put("a", "2", "d") == 0);  // b is tied to it
    CHECK(reason() == TransactionFailure::LEASE_TIED);
    Operations both;  // the lease can be new
    both.put("l", "1");
    both.put("v", "1").set_lease("l");
    CHECK(m.run(both).status == Status::ok);
    Operations gone;
    gone.remove("l");
    gone.put("w", "1").set_lease("l");
    CHECK(m.run(gone).status == Status::conflict);
    CHECK(reason() == TransactionFailure::NO_LEASE);
    Operations full;
    for (int i = 0; i < static_cast<int>(tied_values_max); ++i) {
        full.put("many/" + std::to_string(i), "").set_lease("d");
    }
    REQUIRE(m.run(full).status == Status::ok);
    CHECK(m.put("one more", "", "d") == 0);
    CHECK(reason() == TransactionFailure::LEASE_FULL);
    CHECK(m.put("many/1", "again", "d") != 0);
}

TEST_CASE("lease: many that expire together are gone at once, even if they are removed later") {
    Machine m;
    for (int i = 0; i < 300; ++i) {
        const std::string number = std::to_string(1000 + i);
        m.put("l" + number, "", "", 10);
        m.put("v" + number, "", "l" + number);
    }
    m.pass(11);
    CHECK(m.machine.has_overdue());
    CHECK(m.events.size() < 200);
    CHECK(m.names().empty());
    CHECK(m.machine.get("v1299") == std::nullopt);
    CHECK(m.put("v1299", "new") != 0);
    std::string clock;
    encode_clock(std::nullopt, clock);
    m.apply(clock);
    m.apply(clock);
    CHECK(m.machine.size() == 1);
}

TEST_CASE("touch: moves the expiry and nothing else, also while a snapshot is taken") {
    Machine m;
    const Index index = m.put("a", "1", "", 10);
    m.put("b", "1", "", 10);
    m.pass(5);
    const std::uint64_t digest = m.machine.digest();
    m.machine.begin_snapshot();
    CHECK(m.touch("a", 10).status == Status::ok);
    CHECK(m.events.empty());
    CHECK(m.machine.get("a")->index == index);
    CHECK(m.touch("b", 7).status == Status::ok);
    CHECK(m.touch("b", 8).status == Status::ok);
    std::string bytes;
    while (m.machine.read_snapshot(10, bytes)) {
    }
    m.machine.end_snapshot();
    CHECK(loaded_from(bytes).digest() == digest);
    m.pass(9);
    CHECK(m.names() == "a=1 ");
    CHECK(m.touch("a", 10, index + 1).status == Status::conflict);
    CHECK(m.touch("b", 10).status == Status::conflict);
    m.pass(1);
    CHECK(m.names().empty());
}

TEST_CASE("prefix: all its names are deleted at one index, or none") {
    Machine m;
    for (const char* name : {"a", "a/1", "a/2", "ab", "b"}) {
        m.put(name, "");
    }
    m.put("other", "", "a/1");
    Operations all;
    all.transaction.add_operations()->mutable_delete_prefix()->set_prefix("a/");
    CHECK(m.run(all).status == Status::ok);
    CHECK(m.output.results(0).delete_().deleted() == 2);
    CHECK(m.changes() == "-a/1 -other -a/2 ");
    CHECK(m.names() == "a= ab= b= ");
}

TEST_CASE("list: one level of folders, page by page") {
    Machine m;
    for (const char* name : {"a/b/1", "a/b/2", "a/c", "a/d/1", "a/e", "b"}) {
        m.put(name, "");
    }
    m.put("a/f/1", "", "", 1);
    m.pass(2);
    const auto level = [&m](const std::string& prefix, std::size_t limit) {
        std::string line;
        std::string after;
        for (bool more = true; more;) {
            const Page page = list(m.machine, {prefix, after, limit, '/'});
            after = page.next;
            more = !after.empty();
            for (const ListItem& item : page.items) {
                line += item.name + (item.value.bytes ? " " : "… ");
            }
        }
        return line;
    };
    for (const std::size_t limit : {1, 2, 100}) {
        CHECK(level("a/", limit) == "a/b/… a/c a/d/… a/e ");
        CHECK(level("", limit) == "a/… b ");
        CHECK(level("a/b/", limit) == "a/b/1 a/b/2 ");
    }
}

TEST_CASE("expiry: from version 6 on, writes leave most of a backlog to the clock commands") {
    std::string write;
    std::string clock;
    encode_delete("other", 0, write);
    encode_clock(std::nullopt, clock);
    for (const Version version : {transactions_version, short_turns_version}) {
        Machine m(version);
        for (int i = 0; i < 1000; ++i) {
            m.put(std::to_string(i), "x", "", 1);
        }
        m.pass(1);
        CHECK(m.events.size() == 100);
        m.machine = reloaded(m.machine);
        const bool is_old = version < short_turns_version;
        m.apply(write);
        CHECK(m.events.size() == (is_old ? 100 : 2));
        m.run(Operations().get("a").get("b").get("c"));
        CHECK(m.events.size() == (is_old ? 100 : 5));
        m.apply(clock);
        CHECK(m.events.size() == (is_old ? 100 : 252));
        CHECK(m.names().empty());
    }
}

TEST_CASE("transaction: its results are limited, also those of its own writes") {
    Machine m;
    Operations operations;
    operations.put("a", std::string(returned_bytes_max / 2, 'x'));
    CHECK(m.run(operations.get("a").get("a")).status == Status::ok);
    m.put("a", "small");
    CHECK(m.run(operations.get("a")).status == Status::invalid);
    CHECK(m.names() == "a=small ");
    m.put("large", std::string(returned_bytes_max + 1, 'x'));
    CHECK(m.run(Operations().get("large")).status == Status::ok);
    CHECK(m.run(Operations().get("large").get("a")).status == Status::invalid);
    CHECK(m.run(Operations().remove("large").get("large").get("a")).status == Status::ok);
}

TEST_CASE("transaction: a snapshot of version 5 can have a result that is larger than any value") {
    Machine m(transactions_version);
    Operations operations;
    operations.put("a", std::string(value_bytes_max / 64, 'x'));
    for (int i = 0; i < 65; ++i) {
        operations.get("a");
    }
    REQUIRE(m.run(operations, {"key", 1}).status == Status::ok);
    CHECK(reloaded(m.machine).digest() == m.machine.digest());
}

TEST_CASE("transaction: from version 6 on, the values that end with its leases are limited") {
    Operations by_prefix;
    by_prefix.transaction.add_operations()->mutable_delete_prefix()->set_prefix("lease/");
    for (const Operations& both : {by_prefix, Operations().remove("lease/0").remove("lease/1")}) {
        for (const Version version : {transactions_version, short_turns_version}) {
            Machine m(version);
            m.put("lease/0", "x");
            m.put("lease/1", "x");
            for (std::size_t i = 0; i <= tied_values_max; ++i) {
                m.put(std::to_string(i), "x", "lease/" + std::to_string(i % 2));
            }
            if (version == short_turns_version) {
                REQUIRE(m.run(both).status == Status::conflict);
                CHECK(m.output.failed(0).reason() == TransactionFailure::TOO_MANY);
                CHECK(m.events.empty());
                m.run(Operations().remove("0"));
            }
            CHECK(m.run(both).status == Status::ok);
            CHECK(m.machine.size() == 0);
        }
    }
}

TEST_CASE("transaction: overdue leases that it sets again count as deleted") {
    Machine m;
    Operations renewal;
    for (const std::string lease : {"a", "b", "c", "d"}) {
        m.put(lease, "x", "", 1);
        for (std::size_t i = 0; i <= tied_values_max / 2; ++i) {
            m.put(lease + std::to_string(i), "x", lease);
        }
        renewal.put(lease, "again");
    }
    m.now_ns += second;
    REQUIRE(m.run(renewal).status == Status::conflict);
    CHECK(m.output.failed(0).reason() == TransactionFailure::TOO_MANY);
    CHECK(m.run(renewal).status == Status::ok);  // the first try has expired two of them
}

std::string text(const std::vector<PastValue>& versions) {
    std::string line;
    for (const PastValue& version : versions) {
        line += (version.bytes           ? *version.bytes
                 : version.notes.expired ? "(expired)"
                                         : "(deleted)");
        line += "#" + std::to_string(version.index);
        line += version.notes.is_truncated ? "… " : " ";
    }
    return line;
}

TEST_CASE("history: the versions of a name, over deletions, expiry and snapshots") {
    Machine m;
    CHECK(m.machine.versions("a").empty());
    m.put("a", "1");
    m.put("a", "2", "", 5);
    m.pass(6);
    CHECK(text(m.machine.versions("a")) == "(expired)#4 2#3 1#2 ");
    m.put("a", "3");
    std::string command;
    encode_delete("a", 0, command);
    m.apply(command);
    m.put("b", "1");
    const std::string known = "(deleted)#6 3#5 (expired)#4 2#3 1#2 ";
    CHECK(text(m.machine.versions("a")) == known);
    CHECK(m.machine.versions("a")[3].notes.time_ns == second);

    const StateMachine copy = reloaded(m.machine);
    CHECK(text(copy.versions("a")) == known);
    CHECK(copy.digest() == m.machine.digest());
    CHECK(copy.sizes().versions_bytes == m.machine.sizes().versions_bytes);
}

TEST_CASE("history: at least the last ten versions are kept, and it says where it ends") {
    Machine m;
    for (int i = 0; i < 100; ++i) {
        m.put("a", std::to_string(i));
        const std::vector<PastValue> versions = m.machine.versions("a");
        REQUIRE(versions.size() >= static_cast<std::size_t>(std::min(i + 1, 10)));
        REQUIRE(versions.size() <= 21);
        REQUIRE(versions.back().notes.is_truncated ==
                (versions.size() <= static_cast<std::size_t>(i)));
    }
    CHECK(reloaded(m.machine).sizes().versions_bytes == m.machine.sizes().versions_bytes);
}

TEST_CASE("history: its memory is limited; deleted names go first") {
    Machine m;
    const std::string large(1 << 20, 'x');
    m.put("kept", "1");
    m.put("kept", "2");
    for (int i = 0; i < 100; ++i) {
        const std::string name = "n" + std::to_string(i);
        m.put(name, large);
        Operations one;
        m.run(one.remove(name));
        REQUIRE(m.machine.sizes().versions_bytes <=
                Limits{}.versions_bytes_max + large.size() + 1000);
    }
    CHECK(text(m.machine.versions("kept")) == "2#3 1#2 ");
    CHECK(m.machine.versions("n0").empty());
    CHECK(m.machine.versions("n99").size() == 2);
    for (int i = 0; i < 100; ++i) {
        m.put("n" + std::to_string(i % 20), large + std::to_string(i));
        REQUIRE(m.machine.sizes().versions_bytes <=
                Limits{}.versions_bytes_max + large.size() + 1000);
    }
    CHECK(m.machine.versions("n19").back().notes.is_truncated);
    CHECK(reloaded(m.machine).digest() == m.machine.digest());
}

TEST_CASE("history: a snapshot has the versions of its moment, whatever happens meanwhile") {
    Machine m;
    const auto change = [&m](int round) {
        for (int i = 0; i < 12; ++i) {
            const std::string name(1, static_cast<char>('a' + (i * 7 + round) % 12));
            if ((i + round) % 3 == 0) {
                Operations one;
                m.run(one.remove(name));
            } else {
                m.put(name, std::to_string(round));
            }
        }
    };
    for (int round = 0; round < 15; ++round) {
        change(round);
        const std::uint64_t digest = m.machine.digest();
        const std::uint64_t history_bytes = m.machine.sizes().versions_bytes;
        std::string bytes;
        m.machine.begin_snapshot();
        for (int part = 0; m.machine.read_snapshot(60, bytes); ++part) {
            if (part % 5 == 0) {
                change(round + part);
            }
        }
        m.machine.end_snapshot();
        const StateMachine loaded = loaded_from(bytes);
        REQUIRE(loaded.digest() == digest);
        REQUIRE(loaded.sizes().versions_bytes == history_bytes);
    }
}

TEST_CASE(
    "history: what is deleted while a snapshot is taken isn't in it, though it's the only one") {
    Machine m;
    m.put("a", "1");
    m.put("b", "1");
    m.run(Operations().remove("a"));
    const std::uint64_t digest = m.machine.digest();
    m.machine.begin_snapshot();
    m.put("a", "2");  // now no name is deleted
    m.run(Operations().remove("b"));
    std::string bytes;
    while (m.machine.read_snapshot(1000, bytes)) {
    }
    m.machine.end_snapshot();
    CHECK(loaded_from(bytes).digest() == digest);
}

TEST_CASE("history: snapshots have the latest events, but not too many large ones") {
    Machine m;
    for (int i = 0; i < 40; ++i) {
        m.put("large", std::string(std::size_t{1} << 20U, 'x'));
    }
    const Index last = m.put("small", "x");
    const StateMachine loaded = reloaded(m.machine);
    CHECK(m.machine.history().size() > 20);
    CHECK(loaded.history().size() < 12);
    std::vector<Event> events;
    const std::string end = end_of_prefix("");
    std::size_t work = 0;
    CHECK_FALSE(loaded.history().replay({last - 20}, {"", end}, SIZE_MAX, events, work));
    REQUIRE(loaded.history().replay({last - 3}, {"", end}, SIZE_MAX, events, work));
    CHECK(events.size() == 3);
}

}  // namespace
