// The planner of an undo, on a history that a node can't be made to write, or that is too large.
#include <algorithm>
#include <array>
#include <random>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "server/plan/planner.h"

namespace cairn::plan {
namespace {

class ListedHistory final : public Reads {
 public:
    Procedure<Result<ValuesPage>> list(ValuesQuery /*query*/) override { co_return ValuesPage(); }
    Procedure<Result<std::optional<Value>>> get(std::string /*name*/,
                                                std::optional<Index> /*at*/) override {
        co_return std::optional<Value>();
    }
    Procedure<Result<ChangesPage>> changes(ChangesQuery query) override {
        const fsm::NameBounds bounds = query.bounds.value_or(fsm::NameBounds::of_prefix(""));
        const fsm::NameRange names{bounds.first, bounds.end, true};
        ChangesPage page;
        ++work;
        for (std::size_t end = query.after.empty() ? events.size() : std::stoul(query.after);
             end > 0 && events[end - 1].index > query.since; --end) {
            const std::size_t at = end - 1;
            if (events[at].index > query.until || !names.contains(events[at].name)) {
                continue;
            }
            if (page.changes.size() == query.limit) {
                page.next = std::to_string(end);
                break;
            }
            page.changes.push_back(events[at]);
        }
        work += page.changes.size();
        co_return page;
    }
    bool may_read_under(std::string_view /*prefix*/) const override { return true; }
    bool may_write(std::string_view /*name*/) const override { return true; }

    std::vector<Change> events;  // oldest first
    std::size_t work = 0;        // queries, and the changes that they have returned
};

Procedure<> keep_summary(Procedure<Result<Summary>> planner, Result<Summary>& summary) {
    summary = co_await planner;
}

std::vector<Item> all_pages_of_undo(ListedHistory& history, std::size_t items_max = 200) {
    const Index last = history.events.back().index;
    Request request{.action = Undo{{{history.events.front().index, last}}}, .items_max = items_max};
    std::vector<Item> items;
    const Sink sink = [&items](Item item) {
        items.push_back(std::move(item));
        return true;
    };
    for (bool has_more = true; has_more;) {
        Planning planning{history, last, 1'000};
        Result<Summary> summary;
        server::Procedures([] {}).spawn(keep_summary(make_plan(request, planning, sink), summary));
        REQUIRE(summary.has_value());
        has_more = summary->next.has_value();
        request.after = summary->next.value_or("");
    }
    return items;
}

TEST_CASE("undo: a name can have several changes in one entry") {
    const Value old_value{fsm::Bytes("old"), 3};
    const Value expired{fsm::Bytes("old"), 3, 500};
    const Value new_value{fsm::Bytes("new"), 9};
    ListedHistory history;
    history.events = {{.name = "c", .index = 9, .is_expiry = true, .before = expired},
                      {.name = "a", .index = 9, .is_expiry = true, .before = expired},
                      {.name = "a", .index = 9, .after = new_value},
                      {.name = "b", .index = 9, .before = old_value},
                      {.name = "b", .index = 9, .after = new_value}};
    const std::vector<Item> items = all_pages_of_undo(history);
    REQUIRE(items.size() == 3);
    CHECK((items[0].kind == Item::Kind::change && !items[0].wanted && items[0].now->index == 9));
    CHECK((items[1].kind == Item::Kind::change && *items[1].wanted->bytes == "old"));
    CHECK(items[2].reason == Item::Reason::expired);
}

TEST_CASE("undo: a page reads unrecorded changes with equal contents only a few times") {
    constexpr std::size_t count = 7'000;
    const std::array values{Value{fsm::Bytes("true"), 3}, Value{fsm::Bytes("false"), 3}};
    ListedHistory history;
    for (std::size_t number = 0; number < count; ++number) {
        history.events.push_back({.name = std::to_string(1'000'000 + number),
                                  .index = 9,
                                  .before = values.at(number % 2),
                                  .after = values.at(1 - number % 2),
                                  .may_be_move = true});
    }
    CHECK(all_pages_of_undo(history, 1000).size() == count);
    CHECK(history.work < 30 * count);
}

TEST_CASE("undo: five times the writes take about five times the reads") {
    const auto work_for = [](std::size_t count, std::size_t entry_size, bool is_shuffled) {
        std::vector<std::string> names;
        names.reserve(count);
        for (std::size_t number = 0; number < count; ++number) {
            names.push_back(std::to_string(1'000'000 + number));
        }
        if (is_shuffled) {
            std::ranges::shuffle(names, std::mt19937(1));
        }
        ListedHistory history;
        for (const std::string& name : names) {
            const Index index = 1 + history.events.size() / entry_size;
            history.events.push_back(
                {.name = name, .index = index, .after = Value{fsm::Bytes("x"), index}});
        }
        CHECK(all_pages_of_undo(history).size() == count);
        return history.work;
    };
    for (const std::size_t entry_size : {1U, 500U}) {
        for (const bool is_shuffled : {false, true}) {
            CAPTURE(entry_size);
            CAPTURE(is_shuffled);
            CHECK(work_for(10'000, entry_size, is_shuffled) <
                  12 * work_for(2'000, entry_size, is_shuffled));
        }
    }
}

}  // namespace
}  // namespace cairn::plan
