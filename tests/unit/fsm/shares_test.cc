// What goes first when the budget for earlier versions or idempotency results is used up, and
// tables that share their memory.
#include <random>
#include <set>
#include <string>

#include "fsm/shared_set.h"
#include "fsm/values/list.h"
#include "tests/support/past_list.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {
namespace {

constexpr Limits small{
    .versions_bytes_max = 100'000, .outcomes_max = 100, .outcome_bytes_max = 100'000};
constexpr std::size_t all_versions = Past::versions_max + 1;

void overwrite(Teams& teams, TokenId sender, const std::string& name, std::size_t bytes) {
    for (std::size_t i = 0; i < all_versions; ++i) {
        REQUIRE(teams.set(sender, name, bytes).status == Status::ok);
    }
}

TEST_CASE("versions: those of a team that idles go first, from the oldest") {
    for (const TokenId other : {light, heavy}) {
        Teams teams(small);
        for (int name = 0; name < 20; ++name) {
            overwrite(teams, heavy, "h" + std::to_string(name), 850);
        }
        CHECK(teams.versions("h9") == 1);
        CHECK(teams.machine.versions("h9").back().notes.is_truncated);
        CHECK(teams.versions("h10") == all_versions);
        overwrite(teams, other, "l", 350);
        CHECK(teams.versions("l") == all_versions);
        CHECK(teams.versions("h10") == all_versions - 5);
        CHECK(teams.versions("h11") == all_versions);
        CHECK(teams.machine.sizes().versions_bytes == small.versions_bytes_max);
    }
}

TEST_CASE("versions: a name that is overwritten all the time has the youngest") {
    Teams teams(small);
    overwrite(teams, heavy, "busy", 850);
    for (int name = 0; name < 20; ++name) {
        overwrite(teams, heavy, "h" + std::to_string(name), 850);
        overwrite(teams, heavy, "busy", 850);
    }
    overwrite(teams, heavy, "last", 850);
    CHECK(teams.versions("busy") == all_versions);
}

TEST_CASE("versions: no flood of others, of large values or of deleted names takes them") {
    for (const auto& [sender, bytes, deletes] :
         {std::tuple(heavy, 10, false), {light, 5000, false}, {light, 10, true}}) {
        Teams teams(small);
        overwrite(teams, light, "config", 100);
        teams.set(light, "gone", 100);
        teams.run(admin, Operations().remove("gone"));
        for (int i = 0; i < 200; ++i) {
            const std::string name = "flood" + std::to_string(i);
            overwrite(teams, sender, name, bytes);
            if (deletes) {
                teams.run(sender, Operations().remove(name));
            }
            REQUIRE(teams.machine.sizes().versions_bytes <= small.versions_bytes_max);
        }
        CHECK(teams.versions("config") == all_versions);
        CHECK(teams.versions("gone") == (deletes ? 0 : 2));
    }
}

TEST_CASE("versions: an upgrade to a smaller budget deletes none; later writes do") {
    Teams teams({}, limits_version - 1);
    for (int name = 0; name < 20; ++name) {
        overwrite(teams, heavy, "h" + std::to_string(name), 850);
    }
    teams.limit(small);
    teams.reload();
    teams.set(light, "new", 850);
    CHECK(teams.machine.sizes().versions_bytes == 200'000);
    teams.set(light, "new", 850);
    CHECK(teams.machine.sizes().versions_bytes == 199'000);
    for (int name = 0; name < 10; ++name) {
        overwrite(teams, heavy, "later" + std::to_string(name), 850);
    }
    CHECK(teams.machine.sizes().versions_bytes == small.versions_bytes_max);
}

TEST_CASE("versions: one entry forgets only so many, and the next ones do the rest") {
    constexpr std::size_t count = 3 * forgotten_versions_per_entry;
    constexpr std::uint64_t budget = 150 * count;
    Teams teams({.versions_bytes_max = budget});
    for (std::size_t name = 0; name < count / Past::versions_max; ++name) {
        overwrite(teams, heavy, std::to_string(name), 0);
    }
    teams.set(light, "large", budget / 2 - 1000);
    teams.set(light, "large", 0);
    CHECK(teams.machine.sizes().versions_bytes > budget);
    teams.apply("");
    CHECK(teams.machine.sizes().versions_bytes <= budget);
    CHECK(teams.versions("large") == 2);
}

TEST_CASE("idempotency: a token that floods loses its own results") {
    for (const auto& [sender, bytes] : {std::pair(heavy, 0), {heavy, 20'000}, {light, 20'000}}) {
        Teams teams(small);
        teams.set(sender, "value", bytes);
        teams.set(light, "counter", 1, "mine");
        for (int i = 0; i < 300; ++i) {
            teams.run(sender, Operations().get("value").remove("x"), std::to_string(i));
            REQUIRE(teams.machine.kept().outcomes().size() <= small.outcomes_max);
            REQUIRE(teams.machine.kept().bytes() <= small.outcome_bytes_max + bytes + 100);
        }
        CHECK(teams.set(light, "counter", 1, "mine").replayed);
        CHECK(teams.machine.kept().find("299", teams.now_ns) != nullptr);
        CHECK(teams.machine.kept().find("0", teams.now_ns) == nullptr);
    }
}

TEST_CASE("idempotency: a result beyond the budget is kept until the next, and takes no others") {
    Teams teams(small);
    teams.set(heavy, "value", 2 * small.outcome_bytes_max);
    teams.set(light, "counter", 1, "mine");
    teams.run(heavy, Operations().get("value").remove("x"), "large");
    teams.reload();
    CHECK(teams.machine.kept().outcomes().size() == 2);
    teams.set(light, "counter", 1, "next");
    CHECK(teams.machine.kept().bytes() <= small.outcome_bytes_max);
    CHECK(teams.set(light, "counter", 1, "mine").replayed);
}

TEST_CASE("idempotency: many tokens with ever larger results exceed the budget by one at most") {
    Teams teams(small);
    for (TokenId id = 10; id < 40; ++id) {
        teams.create(token_of(id, {{"", Access::write}}));
        teams.set(id, "value", 20'000 + id);
        teams.run(id, Operations().get("value").remove("x"), std::to_string(id));
        REQUIRE(teams.machine.kept().bytes() <= small.outcome_bytes_max + 21'000);
    }
}

TEST_CASE("idempotency: lower limits are reached step by step") {
    Teams teams;
    for (int i = 0; i < 200; ++i) {
        teams.set(heavy, "a", 1, "old" + std::to_string(i));
    }
    teams.limit(small);
    teams.reload();
    CHECK(teams.machine.kept().outcomes().size() == 200);
    for (int i = 0; i < 100; ++i) {
        teams.set(heavy, "a", 1, "new" + std::to_string(i));
    }
    CHECK(teams.machine.kept().outcomes().size() == small.outcomes_max);
}

TEST_CASE("recent changes: large values of one name cut off only those who follow it") {
    Teams teams;
    teams.machine.limit_history({.bytes_max = 105'000});
    teams.run(light, Operations().put("light/a", 1).put("light/b", 1).put("heavy", 20'000));
    const Index start = teams.machine.applied_index();
    teams.set(light, "light/a", 2);
    for (int i = 0; i < 100; ++i) {
        teams.set(heavy, "heavy", 20'000);
        REQUIRE(teams.machine.history().bytes() <= 105'000);
    }
    const Index end = teams.machine.applied_index();
    std::vector<Event> events;
    const auto replays = [&](Index after, std::string_view prefix) {
        std::size_t work = 0;
        return teams.machine.history().replay({after}, {prefix, end_of_prefix(prefix)}, SIZE_MAX,
                                              events, work);
    };
    CHECK_FALSE(replays(start, ""));
    CHECK(events.empty());
    CHECK(replays(start, "light/"));
    CHECK(events.size() == 1);
    const Page page = list_at(teams.machine, {.prefix = "light/"}, start).value_or(Page());
    REQUIRE(page.items.size() == 2);
    CHECK(page.items[0].value.bytes.size() == 1);
    CHECK_FALSE(list_at(teams.machine, {.prefix = "h"}, start));

    teams.reload();
    CHECK(replays(end - 1, "heavy"));
    CHECK(events.size() == 2);
    CHECK_FALSE(replays(end - 3, "heavy"));
}

std::string random_command(std::mt19937& random) {
    const auto some_name = [&] { return std::to_string(random() % 40); };
    const std::size_t bytes = random() % 20 == 0 ? large_item_bytes_min : random() % 300;
    Operations operations;
    switch (random() % 12) {
        case 0:
            operations.remove(some_name()).get(some_name());
            break;
        case 1:
            operations.touch(some_name(), 1);
            break;
        case 2:
            operations.put(some_name(), bytes, some_name()).put(some_name(), 1);
            break;
        default:
            operations.put(some_name(), bytes);
    }
    return command_of(operations, random() % 8 == 0 ? light : heavy,
                      random() % 2 == 0 ? std::to_string(random()) : "");
}

std::string evict_command(const Limits& sizes) {
    server::v1::Command command;
    encode_limits(sizes, *command.mutable_evict());
    return command.SerializeAsString();
}

TEST_CASE("shares: an eviction shrinks a store once, and needs its cluster version") {
    const std::string evict = evict_command({.versions_bytes_max = 4000, .outcomes_max = 2});
    CHECK(Teams(small, eviction_version - 1).apply(evict).status == Status::invalid);
    Teams teams(small);
    for (int round = 0; round < 2; ++round) {
        for (std::size_t i = 0; i < all_versions; ++i) {
            teams.set(heavy, "h", 850, std::to_string(teams.machine.applied_index()));
        }
        REQUIRE(teams.versions("h") == all_versions);
        CHECK(teams.apply(evict).status == Status::ok);
        CHECK(teams.machine.sizes().versions_bytes == 4000);
        CHECK(teams.machine.kept().outcomes().size() == 2);
    }
}

TEST_CASE("shares: a node that starts from a snapshot, or moves its values, forgets the same") {
    std::mt19937 random(3);
    Teams live({}, limits_version - 1);
    for (int round = 0; round < 24; ++round) {
        if (round % 5 == 2) {
            live.limit({.versions_bytes_max = 10'000 + random() % 90'000,
                        .outcomes_max = 30,
                        .outcome_bytes_max = 5000});
        }
        const std::uint64_t digest = live.machine.digest();
        std::string snapshot;
        std::vector<std::string> commands;
        live.now_ns += second_ns / 2;
        live.machine.begin_snapshot();
        for (bool has_more = true; has_more || commands.size() < 150;) {
            live.apply(commands.emplace_back(
                random() % 100 == 0 ? evict_command({.versions_bytes_max = 9000, .outcomes_max = 9})
                                    : random_command(random)));
            has_more = has_more && live.machine.read_snapshot(2000, snapshot);
        }
        live.machine.end_snapshot();

        Teams restarted;
        restarted.machine = loaded_from(snapshot);
        restarted.now_ns = live.now_ns;
        REQUIRE(restarted.machine.digest() == digest);
        std::string relocated_up_to;
        for (const std::string& command : commands) {
            restarted.apply(command);
            relocated_up_to = restarted.machine.relocate(relocated_up_to, 3, SIZE_MAX);
        }
        REQUIRE(restarted.machine.digest() == live.machine.digest());
        REQUIRE(restarted.machine.sizes().versions_bytes == live.machine.sizes().versions_bytes);
    }
}

TEST_CASE("shared set: a changed copy leaves its original alone") {
    std::mt19937 random(5);
    SharedSet<unsigned> set;
    std::set<unsigned> model;
    for (int round = 0; round < 200; ++round) {
        SharedSet<unsigned> copy = set;
        const std::vector<unsigned> before(model.begin(), model.end());
        for (int i = 0; i < 40; ++i) {
            const unsigned item = random() % 2000;
            const auto next = model.lower_bound(item);
            const unsigned* const found = copy.lower_bound(item);
            REQUIRE((next == model.end() ? found == nullptr : found != nullptr && *found == *next));
            if (round < 100 && model.insert(item).second) {
                copy.insert(item);
            } else if (next != model.end()) {
                copy.erase(*next);
                model.erase(next);
            }
        }
        std::vector<unsigned> original;
        set.for_each([&](unsigned item) { original.push_back(item); });
        REQUIRE(original == before);
        REQUIRE(copy.size() == model.size());
        set = std::move(copy);
    }
}

TEST_CASE("tokens: a change copies no other token") {
    Teams teams;
    const SharedTokens before = teams.machine.tokens();
    REQUIRE(teams.create(token_of(4, {{"", Access::read}})) == Status::ok);
    CHECK(before->find(4) == nullptr);
    CHECK(teams.machine.tokens()->find(heavy) == before->find(heavy));
}

}  // namespace
}  // namespace cairn::fsm::test
