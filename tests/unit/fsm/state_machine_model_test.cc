// The state machine against a model of it that is too simple to be wrong, over long random
// histories.
#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "atomix/multiraft/atomic/value/v1/fsm.pb.h"
#include "cairn/server/v1/transaction.pb.h"
#include "fsm/command.h"
#include "fsm/snapshot/snapshot.h"
#include "fsm/state_editor.h"
#include "fsm/state_machine.h"
#include "fsm/values/list.h"
#include "tests/support/model_text.h"
#include "tests/support/value_model.h"

namespace {

using namespace cairn;
using namespace cairn::fsm;
using namespace cairn::fsm::test;

// A TTL in a transaction.
void set_ttl(std::int64_t ttl_ns, google::protobuf::Duration& ttl) {
    ttl.set_nanos(static_cast<std::int32_t>(ttl_ns));
}

class Generator {
 public:
    explicit Generator(std::uint64_t seed) : random_(seed) {}

    std::uint64_t below(std::uint64_t bound) { return random_() % bound; }

    // Back now and then; and far enough that what is kept under keys is forgotten, or just not.
    std::int64_t step_ns() {
        const auto step_ns = static_cast<std::int64_t>(below(12)) - 1;
        const std::int64_t jumps_ns[] = {600'000'000'000, 599'999'999'990, 200'000'000'000};
        return below(60) == 0 ? step_ns + jumps_ns[below(std::size(jumps_ns))] : step_ns;
    }

    std::string any_name() {
        static const std::vector<std::string> pool = {
            "a", "b", "a/b", "a/c", "ab", "zz/y", std::string(40, 'l'), "\xc3\xa4"};
        return pool[below(pool.size())];
    }

    std::string command(const ValueModel& model) {
        std::string command;
        const std::uint64_t kind = below(12);
        const std::string name = any_name();
        const std::string bytes(below(40), static_cast<char>('a' + below(26)));
        std::optional<std::int64_t> ttl_ns;
        if (below(2) == 0) {
            ttl_ns = static_cast<std::int64_t>(below(60)) - (below(10) == 0 ? 30 : 0);
        }
        const std::string key(below(2) == 0 ? 1 + below(2) * 254 : 0,
                              static_cast<char>('k' + below(6)));
        const Idempotency idempotency{key, below(8) == 0 ? 0 : ~std::uint64_t{below(2)}};
        if (kind <= 1) {
            encode_set(name, bytes, ttl_ns, below(3) == 0, command, idempotency);
        } else if (kind <= 4) {
            encode_update(name, bytes, ttl_ns, some_index(model, name), command, idempotency);
        } else if (kind == 5) {
            encode_delete(name, some_index(model, name), command, idempotency);
        } else if (kind == 6) {
            ::atomix::multiraft::atomic::value::v1::AtomicValueInput input;
            input.mutable_get();
            encode_input(name, input.SerializeAsString(), command, idempotency);
        } else if (kind <= 10) {
            encode_transaction(transaction(model), command, idempotency);
        } else if (below(40) == 0) {
            encode_version(below(2) == 0 ? attributes_version - 1 : latest_version, command);
        }
        return command;
    }

 private:
    // Of the value more often than not.
    Index some_index(const ValueModel& model, const std::string& name) {
        const auto found = model.values.find(name);
        const Index current = found == model.values.end() ? 1 : found->second.index;
        const Index choices[] = {0, current, current, current + 1, current - 1};
        return choices[below(std::size(choices))];
    }

    server::v1::Transaction transaction(const ValueModel& model) {
        server::v1::Transaction transaction;
        if (below(6) == 0) {
            auto& touch = *transaction.add_operations()->mutable_touch();
            touch.set_name(any_name());
            touch.set_prev_index(below(3) == 0 ? some_index(model, touch.name()) : 0);
            set_ttl(static_cast<std::int64_t>(1 + below(60)), *touch.mutable_ttl());
            return transaction;
        }
        if (below(20) == 0) {
            transaction.add_operations()->mutable_delete_prefix()->set_prefix("a");
            return transaction;
        }
        std::set<std::string> written;
        for (std::uint64_t left = 1 + below(5); left > 0; --left) {
            const std::string name = any_name();
            const std::uint64_t kind = below(8);
            if (kind == 0) {
                auto& check = *transaction.add_operations()->mutable_check();
                check.set_name(name);
                check.set_index(model.values.contains(name) ? some_index(model, name) : 0);
            } else if (kind == 1 || !written.insert(name).second) {
                transaction.add_operations()->mutable_get()->set_name(name);
            } else if (kind == 2) {
                auto& removal = *transaction.add_operations()->mutable_delete_();
                removal.set_name(name);
                removal.set_prev_index(below(3) == 0 ? some_index(model, name) : 0);
            } else {
                fill(model, name, *transaction.add_operations()->mutable_put());
            }
        }
        return transaction;
    }

    void fill(const ValueModel& model, const std::string& name,
              server::v1::TransactionOperation::Put& put) {
        put.set_name(name);
        put.set_value(std::string(below(10), static_cast<char>('A' + below(26))));
        put.set_create(below(8) == 0);
        if (!put.create() && below(4) == 0) {
            put.set_prev_index(some_index(model, name));
        }
        if (!put.create() && below(4) == 0) {
            put.set_keep_expiry(true);
            return;
        }
        if (below(3) == 0) {
            set_ttl(static_cast<std::int64_t>(1 + below(60)), *put.mutable_ttl());
        }
        const std::string lease = any_name();
        if (below(2) == 0 && lease != name) {
            put.set_lease(lease);
        }
    }

    std::mt19937_64 random_;
};

void check_state(const StateMachine& machine, const ValueModel& model, Generator& generator) {
    CHECK(machine.size() == model.values.size());
    CHECK(machine.time_ns() == model.time_ns);
    std::int64_t next_deadline_ns = 0;
    std::uint64_t bytes = 0;
    std::vector<std::string> expected;
    for (const auto& [name, value] : model.values) {
        const auto found = machine.get(name);
        REQUIRE(found != std::nullopt);
        CHECK(text(*found) == value.text());
        CHECK(texts(machine.versions(name)) == model.versions(name));
        bytes += name.size() + found->bytes.size();
        expected.push_back(name + " " + value.text());
        if (value.deadline_ns != 0 &&
            (next_deadline_ns == 0 || value.deadline_ns < next_deadline_ns)) {
            next_deadline_ns = value.deadline_ns;
        }
    }
    CHECK(machine.next_deadline_ns() == next_deadline_ns);
    CHECK(machine.bytes() == bytes);
    // All of it in pages of a random size.
    const std::size_t limit = 1 + generator.below(4);
    std::vector<std::string> listed;
    std::string after;
    for (bool more = true; more;) {
        const Page page = list(machine, {.after = after, .limit = limit});
        const auto& items = page.items;
        more = !page.next.empty();
        CHECK(items.size() <= limit);
        for (const ListItem& item : items) {
            listed.push_back(item.name + " " + text(item.value));
            after = item.name;
        }
        REQUIRE((items.size() == limit || !more));
    }
    CHECK(listed == expected);
    const std::string deleted = generator.any_name();
    CHECK(texts(machine.versions(deleted)) == model.versions(deleted));
}

void check_places(const std::vector<Event>& events, Index index) {
    for (std::size_t i = 0; i < events.size(); ++i) {
        CHECK(events[i].at_index == index);
        CHECK(events[i].at_position == i);
        CHECK(events[i].last_of_index == (i + 1 == events.size()));
    }
}

void check_expiries(const std::vector<Event>& events, std::int64_t time_before_ns,
                    std::int64_t time_ns) {
    for (const Event& event : events) {
        const bool ends_with_lease =
            event.value.deadline_ns == 0 || event.value.deadline_ns > time_ns;
        if (event.expired && !ends_with_lease) {
            CHECK(event.value.deadline_ns <= time_ns);        // never early
            CHECK(event.value.deadline_ns > time_before_ns);  // at the first entry that may
        }
    }
}

// Takes snapshots of a machine while it goes on, and puts what they were loaded into in its place.
class Snapshots {
 public:
    // `replica` is in the same state.
    void step(std::unique_ptr<StateMachine>& machine, StateMachine& replica, Generator& generator) {
        if (!machine->snapshot_in_progress()) {
            expected_.clear();
            read_.clear();
            replica.begin_snapshot();
            CHECK_FALSE(replica.read_snapshot(SIZE_MAX, expected_));
            replica.end_snapshot();
            machine->begin_snapshot();
        }
        if (machine->read_snapshot(1 + generator.below(100), read_)) {
            return;
        }
        machine->end_snapshot();
        REQUIRE(read_ == expected_);
        expected_.clear();
        read_.clear();
        machine->begin_snapshot();
        machine->read_snapshot(SIZE_MAX, read_);
        SnapshotLoader loader;
        CHECK(loader.feed(read_));
        LoadFailure failure;
        auto loaded = loader.finish(failure);
        REQUIRE(loaded);
        machine = std::make_unique<StateMachine>(std::move(*loaded));
        if (machine->version() < attributes_version) {  // without recent events, or their leases
            StateEditor(*machine).forget_history();
            StateEditor(replica).forget_history();
        }
    }

 private:
    std::string expected_;
    std::string read_;
};

void run_history(std::uint64_t seed, int entries) {
    CAPTURE(seed);
    Generator generator(seed);
    ValueModel model;
    auto machine = std::make_unique<StateMachine>();
    StateMachine replica;
    Snapshots snapshots;
    Index index = 0;
    std::int64_t stamp_ns = 1;
    for (int i = 0; i < entries; ++i) {
        index += 1 + generator.below(2);
        stamp_ns += generator.step_ns();
        const std::int64_t time_before_ns = model.time_ns;
        const std::string command = generator.command(model);

        const std::string expected = model.apply(index, stamp_ns, command);
        std::vector<Event> events;
        const Output output = machine->apply(index, stamp_ns, command, events);
        REQUIRE(text(output) == expected);
        REQUIRE(texts(events) == model.events);
        check_places(events, index);
        check_expiries(events, time_before_ns, model.time_ns);
        check_state(*machine, model, generator);

        std::vector<Event> replica_events;
        CHECK(text(replica.apply(index, stamp_ns, command, replica_events)) == expected);
        CHECK(replica.digest() == machine->digest());
        snapshots.step(machine, replica, generator);
        if (generator.below(50) == 0) {
            machine = std::make_unique<StateMachine>(std::move(*machine));
        }
    }
}

}  // namespace

TEST_CASE("state machine: random histories against a model") {
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        run_history(seed, 1'500);
    }
}

TEST_CASE("state machine: random bytes are applied the same everywhere and break nothing") {
    std::mt19937_64 random(7);
    StateMachine one;
    StateMachine other;
    std::vector<Event> events;
    std::string valid;
    encode_update("a", "some bytes", 5'000, 3, valid);
    encode_set("a", "x", {}, true, valid, {"key", 7});
    for (Index index = 1; index <= 20'000; ++index) {
        std::string command = valid.substr(0, random() % (valid.size() + 1));
        for (std::uint64_t flips = random() % 4; flips > 0 && !command.empty(); --flips) {
            command[random() % command.size()] = static_cast<char>(random());
        }
        const auto stamp_ns = static_cast<std::int64_t>(index);
        events.clear();
        const Output output = one.apply(index, stamp_ns, command, events);
        CHECK(text(other.apply(index, stamp_ns, command, events)) == text(output));
        CHECK(one.digest() == other.digest());
    }
    CHECK(one.size() > 0);
}
