// Marks and moves in the state machine, in snapshots and in the replay of a history.
#include <random>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/history/redo.h"
#include "server/history/record.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test::marks {
namespace {

using PutMessage = server::v1::TransactionOperation::Put;

PutMessage& add_put(Operations& operations, const std::string& name, std::int64_t ttl_s = 0) {
    operations.put(name, 1);
    PutMessage& put = *operations.transaction.mutable_operations()->rbegin()->mutable_put();
    if (ttl_s != 0) {
        put.mutable_ttl()->set_seconds(ttl_s);
    }
    return put;
}

Operations move_of(const std::string& from, const std::string& to) {
    Operations operations;
    auto& move = *operations.transaction.add_operations()->mutable_move();
    move.set_from(from);
    move.set_to(to);
    return operations;
}

bool is_lock(const Teams& teams, const std::string& name) {
    return teams.machine.get(name).value().is_lock();
}

TEST_CASE("marks: before their version, a write has the effect that an earlier release gives it") {
    Teams told({}, marks_version - 1);
    Teams untold({}, marks_version - 1);
    for (Teams* const teams : {&told, &untold}) {
        Operations operations;
        REQUIRE(teams->run(heavy, Operations().put("old", 1).put("tied", 1, "old")) == Status::ok);
        PutMessage& put = add_put(operations, "new", 60);
        if (teams == &told) {
            set_wanted_marks({false, ValueType::string}, put);
            put.set_moved_from("old");
            put.mutable_expire()->set_seconds(1000);
            operations.transaction.set_spares_leases(true);
        }
        CHECK(teams->run(heavy, operations.remove("old").get("new"), "key") == Status::ok);
    }
    CHECK(told.machine.digest() == untold.machine.digest());
    CHECK(told.run(heavy, move_of("new", "newer")) == Status::invalid);
}

TEST_CASE("marks: an older value with a TTL is a lock until it is written again") {
    Teams teams({}, marks_version - 1);
    Operations older;
    for (const char* const name : {"renewed", "updated", "replaced", "permanent"}) {
        add_put(older, name, 60);
    }
    REQUIRE(teams.run(heavy, older) == Status::ok);
    teams.limit({});
    teams.reload();
    Operations newer;
    add_put(newer, "updated", 60).set_prev_index(0);
    add_put(newer, "replaced", 60);
    add_put(newer, "permanent").set_prev_index(0);
    REQUIRE(teams.run(heavy, newer) == Status::ok);
    REQUIRE(teams.run(heavy, Operations().touch("renewed", 60)) == Status::ok);
    CHECK((is_lock(teams, "renewed") && is_lock(teams, "updated")));
    CHECK_FALSE((is_lock(teams, "replaced") || is_lock(teams, "permanent")));
}

TEST_CASE("marks: the transaction of a plan fails if one of its names has become a lease") {
    Teams teams;
    REQUIRE(teams.run(heavy, Operations().put("a", 1).put("tied", 1, "a")) == Status::ok);
    for (Operations operations : {Operations().remove("a"), Operations().put("a", 2)}) {
        operations.transaction.set_spares_leases(true);
        CHECK(teams.run(heavy, operations) == Status::conflict);
    }
    CHECK(teams.machine.size() == 2);
}

TEST_CASE("marks: the check of a folder notices each change of its permanent values") {
    const auto status_after = [](const Operations& change, Version version = latest_version) {
        Teams teams({}, version);
        REQUIRE(teams.run(heavy, Operations().put("f/a", 1).put("f/b", 1)) == Status::ok);
        Operations checked;
        auto& check = *checked.put("other", 1).transaction.add_operations()->mutable_check();
        check.set_name("f/");
        check.set_index(teams.machine.applied_index());
        check.set_permanent_count(2);
        REQUIRE(teams.run(heavy, change) == Status::ok);
        return teams.run(heavy, checked);
    };
    Operations lock;
    add_put(lock, "f/lock", 60);
    CHECK(status_after(lock.put("f0", 1)) == Status::ok);
    CHECK(status_after(lock, marks_version - 1) == Status::invalid);
    CHECK(status_after(Operations().remove("f/a")) == Status::conflict);
    CHECK(status_after(Operations().touch("f/a", 60)) == Status::conflict);
    CHECK(status_after(Operations().put("f/b", 1)) == Status::conflict);
    CHECK(status_after(Operations().remove("f/a").put("f/c", 1)) == Status::conflict);
}

Operations draw_write(std::mt19937& random) {
    const std::string name(1, static_cast<char>('a' + random() % 5));
    const std::string other(1, static_cast<char>('a' + random() % 5));
    Operations operations;
    switch (random() % 6) {
        case 0:
            return move_of(other, name);
        case 1:
            return operations.remove(name);
        case 2:
            return operations.touch(name, 3);
        case 3:
            add_put(operations, name).set_moved_from(other);
            return random() % 2 == 0 ? operations.remove(other) : operations.put(other, 2);
        default:
            PutMessage& put = add_put(operations, name, random() % 2 == 0 ? 0 : 3);
            put.set_create(random() % 2 == 0);
            put.set_lease(random() % 4 == 0 ? other : "");
            put.set_type(static_cast<server::v1::ValueType>(random() % 3));
            return operations;
    }
}

std::string records_of(const StateMachine& machine) {
    std::string text;
    for (const char* const name : {"a", "b", "c", "d", "e"}) {
        for (const PastValue& version : machine.versions(name)) {
            const Move move = version.notes.attribution.move();
            text += std::to_string(version.marks.bits()) + "<" + std::string(move.from) + ">" +
                    std::string(move.to) + ";";
        }
    }
    return text;
}

TEST_CASE("marks: snapshots and the history keep those of seeded writes") {
    for (unsigned seed = 0; seed < 30; ++seed) {
        CAPTURE(seed);
        std::mt19937 random(seed);
        Teams teams;
        Teams restarted;
        Teams restored;
        Redo redo(restored.machine);
        for (int step = 0; step < 60; ++step, teams.now_ns += second_ns / 2) {
            const std::string command = command_of(draw_write(random), heavy);
            const Index index = teams.machine.applied_index() + 1;
            std::vector<Event> events;
            restarted.now_ns = teams.now_ns;
            restarted.apply(command);
            restarted.reload();
            teams.machine.apply(index, teams.now_ns, command, events);
            if (teams.machine.has_side_effects()) {
                REQUIRE(redo.add_side_effects(index, teams.now_ns,
                                              Redo::side_effects_of(teams.machine, command)));
            }
            for (const Event& event : events) {
                std::string record;
                history::append_record(event, record);
                std::string_view rest = record;
                REQUIRE(redo.add(history::event_of(history::take_record(rest).value()).value()));
            }
        }
        REQUIRE(redo.finish());
        CHECK(restarted.machine.digest() == teams.machine.digest());
        CHECK(restarted.machine.sizes().versions_bytes == teams.machine.sizes().versions_bytes);
        CHECK(records_of(restarted.machine) == records_of(teams.machine));
        CHECK(records_of(restored.machine) == records_of(teams.machine));
        CHECK(restored.bytes() == teams.bytes());
    }
}

}  // namespace
}  // namespace cairn::fsm::test::marks
