#include "fsm/snapshot/snapshot.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/snapshot/snapshot_format.h"
#include "tests/unit/fsm/snapshot_loading.h"

namespace {

using namespace cairn::fsm;
using snapshot_loading::load;
using snapshot_loading::refusal;

struct Entry {
    Index index = 0;
    std::int64_t stamp_ns = 0;
    std::string command;
};

// Entries that write and delete all over a space of names, with deadlines and keys.
class Entries {
 public:
    Entries(std::uint64_t seed, std::uint64_t names) : random_(seed), names_(names) {}

    std::uint64_t below(std::uint64_t bound) { return random_() % bound; }

    Entry next() {
        entry_.index += 1 + below(2);
        entry_.stamp_ns += static_cast<std::int64_t>(below(10));
        if (below(200) == 0) {
            entry_.stamp_ns += idempotency_retention_ns / 2;
        }
        entry_.command.clear();
        const std::string name = "n" + std::to_string(below(names_));
        const std::string value(below(4) == 0 ? below(300) : below(12),
                                static_cast<char>('a' + below(26)));
        const std::optional<std::int64_t> ttl_ns =
            below(3) == 0 ? std::optional<std::int64_t>(1 + below(2'000)) : std::nullopt;
        const std::string key = below(2) == 0 ? "" : "k" + std::to_string(below(names_));
        const Idempotency idempotency{key, below(8) == 0 ? 1U : 2U};
        switch (below(6)) {
            case 0:
                encode_delete(name, 0, entry_.command, idempotency);
                break;
            case 1:
                encode_clock(static_cast<std::int64_t>(below(100)) - 50, entry_.command);
                break;
            case 2:
            case 3:
                encode_update(name, value, ttl_ns, 0, entry_.command, idempotency);
                break;
            default:
                encode_set(name, value, ttl_ns, below(4) == 0, entry_.command, idempotency);
        }
        return entry_;
    }

 private:
    std::mt19937_64 random_;
    std::uint64_t names_;
    Entry entry_;
};

std::string text(const std::optional<Value>& value) {
    return value ? std::string(*value->bytes) + "#" + std::to_string(value->index) + "@" +
                       std::to_string(value->deadline_ns) + " "
                 : "- ";
}

// The output and the events of an entry, all of them.
std::string apply(StateMachine& machine, const Entry& entry) {
    std::vector<Event> events;
    const Output output = machine.apply(entry.index, entry.stamp_ns, entry.command, events);
    std::string line = std::to_string(static_cast<int>(output.status)) + " " +
                       std::to_string(static_cast<int>(output.kind)) + " " +
                       std::to_string(output.created) + std::to_string(output.replayed) + " " +
                       std::to_string(output.index) + " " +
                       std::to_string(output.first_applied_index) + " " + text(output.value) +
                       text(output.prev_value);
    for (const Event& event : events) {
        line += event.name + " " + std::to_string(static_cast<int>(event.kind)) +
                std::to_string(event.expired) + std::to_string(event.last_of_index) + " " +
                std::to_string(event.at_position) + " " + text(event.value) +
                text(event.prev_value);
    }
    return line;
}

std::string snapshot_of(StateMachine& machine) {
    std::string bytes;
    machine.begin_snapshot();
    CHECK_FALSE(machine.read_snapshot(std::numeric_limits<std::size_t>::max(), bytes));
    machine.end_snapshot();
    return bytes;
}

std::string set(const std::string& name, const std::string& value,
                const Idempotency& idempotency = {}, std::optional<std::int64_t> ttl_ns = {}) {
    std::string command;
    encode_set(name, value, ttl_ns, false, command, idempotency);
    return command;
}

}  // namespace

TEST_CASE("snapshot: an empty state") {
    StateMachine machine;
    const std::string bytes = snapshot_of(machine);
    CHECK(bytes.size() == snapshot::header_bytes + snapshot::footer_bytes);
    const auto loaded = load(bytes);
    REQUIRE(loaded);
    CHECK(loaded->applied_index() == 0);
    CHECK(loaded->digest() == machine.digest());
}

TEST_CASE("snapshot: the bytes are pinned; what was written must stay readable") {
    StateMachine machine;
    apply(machine, {2, 1'000, set("b", "xyz", {"key", 0x0807060504030201}, 5)});
    std::string command;
    encode_clock(-2, command);
    apply(machine, {3, 1'001, command});
    using namespace std::string_literals;
    const std::string expected =
        "CairnFSM\1\0\0\0"
        "\3\0\0\0\0\0\0\0\xe9\3\0\0\0\0\0\0\xfe\xff\xff\xff\xff\xff\xff\xff"
        "\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0"
        "v\1\0\3\0\0\0\2\0\0\0\0\0\0\0\xed\3\0\0\0\0\0\0bxyz"
        "k\3\0\0\0\0\2\0\0\0\0\0\0\0\xe8\x73\xc9\xb2\x8b\0\0\0\1\2\3\4\5\6\7\x8\0\2\1"
        "\2\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0key"
        "e\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0"s;
    const std::string bytes = snapshot_of(machine);
    CHECK(bytes.substr(0, expected.size()) == expected);
    CHECK(bytes.size() == expected.size() + 8);
    std::uint64_t digest = 0;
    for (std::size_t i = 0; i < 8; ++i) {
        digest |= std::uint64_t{static_cast<unsigned char>(bytes[expected.size() + i])} << (8 * i);
    }
    CHECK(digest == machine.digest());
}

TEST_CASE("snapshot: applies between the parts don't show, however they fall") {
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        CAPTURE(seed);
        Entries entries(seed, seed % 2 == 0 ? 40 : 400);
        StateMachine machine;
        StateMachine replay;
        for (std::uint64_t i = entries.below(800); i > 0; --i) {
            const Entry entry = entries.next();
            apply(machine, entry);
            apply(replay, entry);
        }
        const std::string expected = snapshot_of(replay);
        const std::uint64_t digest = machine.digest();
        CHECK(digest == replay.digest());
        machine.begin_snapshot();
        CHECK(machine.snapshot_in_progress());
        const std::uint64_t part_max = 1 + entries.below(1'000);
        const std::uint64_t applies_max = 1 + entries.below(40);
        std::string bytes;
        for (bool more = true; more;) {
            for (std::uint64_t i = entries.below(applies_max); i > 0; --i) {
                const Entry entry = entries.next();
                REQUIRE(apply(machine, entry) == apply(replay, entry));
            }
            if (entries.below(10) == 0) {
                machine = StateMachine(std::move(machine));
            }
            const std::size_t before = bytes.size();
            const std::size_t part = entries.below(part_max);
            more = machine.read_snapshot(part, bytes);
            REQUIRE(bytes.size() - before < part + 600);
        }
        CHECK_FALSE(machine.read_snapshot(100, bytes));
        REQUIRE(bytes == expected);
        machine.end_snapshot();
        CHECK_FALSE(machine.snapshot_in_progress());
        CHECK(machine.digest() == replay.digest());
        const auto loaded = load(bytes);
        REQUIRE(loaded);
        CHECK(loaded->digest() == digest);
    }
}

TEST_CASE("snapshot: one that is rewound gives the same bytes again") {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        Entries entries(seed, seed % 2 == 0 ? 40 : 400);
        StateMachine machine;
        for (std::uint64_t i = entries.below(800); i > 0; --i) {
            apply(machine, entries.next());
        }
        const std::uint64_t digest = machine.digest();
        std::string expected;
        machine.rewind_snapshot();
        machine.read_snapshot(SIZE_MAX, expected);
        for (const std::size_t length : {entries.below(expected.size()), expected.size()}) {
            machine.rewind_snapshot();
            std::string bytes;
            while (bytes.size() < length && machine.read_snapshot(entries.below(1'000), bytes)) {
                for (std::uint64_t i = entries.below(20); i > 0; --i) {
                    apply(machine, entries.next());
                }
            }
            REQUIRE(bytes.substr(0, length) == expected.substr(0, length));
        }
        const auto loaded = load(expected);
        REQUIRE(loaded);
        CHECK(loaded->digest() == digest);
    }
}

TEST_CASE("snapshot: what is loaded is the same state, and goes on the same") {
    for (std::uint64_t seed = 100; seed < 130; ++seed) {
        CAPTURE(seed);
        Entries entries(seed, 60);
        StateMachine machine;
        for (int i = 0; i < 700; ++i) {
            apply(machine, entries.next());
        }
        const std::string bytes = snapshot_of(machine);
        // Cut anywhere.
        SnapshotLoader loader;
        for (std::size_t at = 0; at < bytes.size();) {
            const std::size_t part = std::min<std::size_t>(entries.below(50), bytes.size() - at);
            REQUIRE(loader.feed(std::string_view(bytes).substr(at, part)));
            at += part;
        }
        LoadFailure failure;
        auto loaded = loader.finish(failure);
        REQUIRE(loaded);
        CHECK(failure.text.empty());
        CHECK(loaded->applied_index() == machine.applied_index());
        CHECK(loaded->time_ns() == machine.time_ns());
        CHECK(loaded->utc_offset_ns() == machine.utc_offset_ns());
        CHECK(loaded->size() == machine.size());
        CHECK(loaded->next_deadline_ns() == machine.next_deadline_ns());
        CHECK(loaded->digest() == machine.digest());
        CHECK(snapshot_of(*loaded) == bytes);
        for (int i = 0; i < 700; ++i) {
            const Entry entry = entries.next();
            REQUIRE(apply(*loaded, entry) == apply(machine, entry));
            if (i % 20 == 0) {
                REQUIRE(loaded->digest() == machine.digest());
            }
        }
        CHECK(snapshot_of(*loaded) == snapshot_of(machine));
        // A loader gives its state once.
        CHECK_FALSE(loader.finish(failure));
        CHECK_FALSE(failure.text.empty());
    }
}

TEST_CASE("snapshot: one that is abandoned leaves nothing behind") {
    Entries entries(5, 50);
    StateMachine machine;
    for (int i = 0; i < 300; ++i) {
        apply(machine, entries.next());
    }
    machine.begin_snapshot();
    std::string part;
    CHECK(machine.read_snapshot(200, part));
    for (int i = 0; i < 300; ++i) {
        apply(machine, entries.next());
    }
    machine.end_snapshot();
    CHECK_FALSE(machine.snapshot_in_progress());
    machine.begin_snapshot();
    machine.end_snapshot();
    const auto loaded = load(snapshot_of(machine));
    REQUIRE(loaded);
    CHECK(loaded->digest() == machine.digest());
}

TEST_CASE("snapshot: a part is as large as asked for, whatever the values and the new names are") {
    StateMachine machine;
    const std::string large(1'000'003, 'v');
    apply(machine, {1, 1, set("m", large)});
    apply(machine, {2, 1, set("m", large, {"key", 1})});
    std::string update;
    encode_update("m", "x", {}, 0, update, {"update", 1});
    apply(machine, {3, 1, update});
    apply(machine, {4, 1, set("m", large)});
    const std::string expected = snapshot_of(machine);
    CHECK(expected.size() > 2 * large.size());
    machine.begin_snapshot();
    std::string bytes;
    Index index = 4;
    for (int i = 0; i < 20'000; ++i) {
        apply(machine, {++index, 1, set("a" + std::to_string(i), "x")});
    }
    std::size_t parts = 0;
    for (bool more = true; more; ++parts) {
        const std::size_t before = bytes.size();
        more = machine.read_snapshot(10'000, bytes);
        REQUIRE(bytes.size() - before < 10'600);
        apply(machine, {++index, 1, set("m", std::to_string(parts))});
    }
    // Passing over the new names takes parts too.
    CHECK(parts > 200 + 20'000 / 200);
    CHECK(bytes == expected);
}

TEST_CASE("snapshot: an outcome whose key is used anew, and those that expire, are still read") {
    StateMachine machine;
    Index index = 0;
    const std::size_t count = expiry_limits(1).outcomes + 2;
    for (std::size_t i = 0; i < count; ++i) {
        ++index;
        apply(machine, {index, 10, set("a", "x", {"k" + std::to_string(i), 1})});
    }
    const std::string expected = snapshot_of(machine);
    machine.begin_snapshot();
    std::string bytes;
    CHECK(machine.read_snapshot(1'000, bytes));
    const std::string last = "k" + std::to_string(count - 1);
    const Entry reuse{++index, 10 + idempotency_retention_ns, set("a", "y", {last, 2})};
    apply(machine, reuse);
    CHECK_FALSE(machine.read_snapshot(expected.size(), bytes));
    machine.end_snapshot();
    CHECK(bytes == expected);
    auto loaded = load(bytes);
    REQUIRE(loaded);
    apply(*loaded, reuse);
    CHECK(loaded->digest() == machine.digest());
}

TEST_CASE("snapshot: names in the order of their bytes; what can't be cut short") {
    StateMachine machine;
    Index index = 0;
    for (const char* name : {"\xc3\xa4", "a", "Z", "a/b", "ab"}) {
        apply(machine, {++index, 10, set(name, name, {name, 1})});
    }
    const std::string bytes = snapshot_of(machine);
    CHECK(bytes.find("aa") < bytes.find("a/ba/b"));
    CHECK(bytes.find("ZZ") < bytes.find("aa"));
    CHECK(bytes.find("abab") < bytes.find("\xc3\xa4\xc3\xa4"));
    REQUIRE(load(bytes));
    for (std::size_t size = 0; size < bytes.size(); ++size) {
        CHECK(refusal(bytes.substr(0, size)) == "the snapshot is incomplete");
    }
    CHECK(refusal(bytes + "e") == "unexpected data after the end");
    CHECK(refusal(bytes + bytes) == "unexpected data after the end");
}

TEST_CASE("snapshot: no bit of it may change") {
    Entries entries(11, 12);
    StateMachine machine;
    for (int i = 0; i < 120; ++i) {
        apply(machine, entries.next());
    }
    std::string bytes = snapshot_of(machine);
    REQUIRE(load(bytes));
    for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
        const auto mask = static_cast<char>(1 << (bit % 8));
        bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ mask);
        REQUIRE_FALSE(load(bytes));
        bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ mask);
    }
    CHECK(load(bytes));
}

TEST_CASE("snapshot: garbage is refused and breaks nothing") {
    std::mt19937_64 random(3);
    Entries entries(12, 12);
    StateMachine machine;
    for (int i = 0; i < 150; ++i) {
        apply(machine, entries.next());
    }
    const std::string whole = snapshot_of(machine);
    for (int round = 0; round < 20'000; ++round) {
        std::string bytes = whole;
        if (round % 3 == 0) {
            // Bytes moved and doubled: records out of their place.
            const std::size_t from = random() % bytes.size();
            bytes.insert(random() % bytes.size(), bytes.substr(from, random() % 100));
        }
        for (std::uint64_t changes = random() % 4; changes > 0; --changes) {
            bytes[random() % bytes.size()] = static_cast<char>(random());
        }
        if (round % 5 == 0) {
            bytes.erase(random() % bytes.size(), random() % 100);
        }
        if (round % 7 == 0) {
            // Nothing but noise behind a good header.
            bytes.resize(snapshot::header_bytes);
            for (std::uint64_t more = random() % 300; more > 0; --more) {
                bytes += static_cast<char>("vke\0\1\2"[random() % 6]);
            }
        }
        SnapshotLoader loader;
        for (std::string_view rest = bytes; !rest.empty();) {
            const std::size_t part = std::min<std::size_t>(1 + random() % 200, rest.size());
            loader.feed(rest.substr(0, part));
            rest.remove_prefix(part);
        }
        LoadFailure failure;
        CHECK(loader.finish(failure).has_value() == (bytes == whole));
        CHECK(failure.text.empty() == (bytes == whole));
    }
}
