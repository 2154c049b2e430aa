#include "fsm/values/list.h"

#include <map>
#include <random>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/state_editor.h"
#include "tests/support/past_list.h"

namespace cairn::fsm {
namespace {

using Names = std::vector<std::pair<std::string, Index>>;

struct Kept {
    explicit Kept(const HistoryOptions& options = {}) { machine.limit_history(options); }

    void apply(std::string_view command, std::int64_t stamp_ns) {
        std::vector<Event> events;
        machine.apply(machine.applied_index() + 1, stamp_ns, command, events);
    }
    void set(std::string_view name, std::int64_t stamp_ns = 0,
             std::optional<std::int64_t> ttl_ns = {}) {
        std::string command;
        encode_set(name, "v", ttl_ns, false, command);
        apply(command, stamp_ns);
    }
    void remove(std::string_view name, std::int64_t stamp_ns = 0) {
        std::string command;
        encode_delete(name, 0, command);
        apply(command, stamp_ns);
    }
    Names present() const { return names(list(machine, {}).items); }
    std::optional<Names> past(Index at, std::string_view prefix = {}, std::string_view after = {},
                              std::size_t limit = 1000) {
        const auto page = list_at(machine, {.prefix = prefix, .after = after, .limit = limit}, at);
        more = page && !page->next.empty();
        return page ? std::optional(names(page->items)) : std::nullopt;
    }
    // The names on all pages, with a bar between two pages.
    std::string pages(ListQuery query) const {
        std::string text;
        for (Page page;; text += "| ") {
            query.after = page.next;
            page = list(machine, query);
            for (const ListItem& item : page.items) {
                text += item.name + " ";
            }
            if (page.next.empty()) {
                return text;
            }
        }
    }
    static Names names(const std::vector<ListItem>& items) {
        Names names;
        for (const ListItem& item : items) {
            names.emplace_back(item.name, item.value.index);
        }
        return names;
    }

    StateMachine machine;
    bool more = false;
};

}  // namespace

TEST_CASE("past list: what was there, what wasn't, and what has changed") {
    Kept kept;
    kept.set("a");
    kept.set("b");
    kept.set("c");
    const Names then = kept.present();
    kept.remove("a");
    kept.set("b");
    kept.set("bb");
    kept.set("b");
    kept.remove("c");
    kept.set("c");
    CHECK(kept.past(3) == then);
    CHECK_FALSE(kept.more);
    CHECK(kept.past(3, {}, "a", 1) == Names{{"b", 2}});
    CHECK(kept.more);
    CHECK(kept.past(3, "b") == Names{{"b", 2}});
    CHECK(kept.past(3, {}, "c") == Names{});
    CHECK(kept.past(1) == Names{{"a", 1}});
    CHECK(kept.past(9) == kept.present());
}

TEST_CASE("past list: none when the history doesn't go back so far") {
    Kept kept(HistoryOptions{2, 1U << 20U});
    for (int i = 0; i < 5; ++i) {
        kept.set("a");
    }
    CHECK_FALSE(kept.past(2));
    CHECK(kept.past(3) == Names{{"a", 3}});
    CHECK(kept.past(5) == Names{{"a", 5}});
    StateEditor(kept.machine).forget_history();
    CHECK_FALSE(kept.past(4));
    CHECK(kept.past(5) == Names{{"a", 5}});
}

TEST_CASE("past list: a step skips a limited number of newer values") {
    Kept kept;
    for (const char* name : {"a", "y", "z"}) {
        kept.set(name);
    }
    for (std::size_t i = 0; i <= 2 * skipped_values_max; ++i) {
        kept.set("n" + std::to_string(i));
    }
    kept.remove("a");
    kept.remove("y");
    PastList past({}, 3);
    std::size_t steps = 1;
    for (std::size_t work_left = 100; past.step(kept.machine, work_left) == ScanProgress::more;
         work_left = 100) {
        ++steps;
    }
    CHECK(steps > 2 * skipped_values_max / 100);
    CHECK(Kept::names(past.page().items) == Names{{"a", 1}, {"y", 2}, {"z", 3}});
}

TEST_CASE("list: a page skips a limited number of overdue values") {
    Kept kept;
    for (std::size_t i = 0; i < expiry_limits(1).values; ++i) {
        kept.set("removed" + std::to_string(i), 0, 50);
    }
    for (std::size_t i = 1; i < 2 * skipped_values_max; ++i) {
        kept.set("n/" + std::to_string(i), 0, 100);
    }
    kept.set("o:", 0, 100);  // looks like a folder, and is the last that the second page skips
    for (const char* name : {"a", "o:1", "z"}) {
        kept.set(name);
    }
    kept.apply({}, 200);
    CHECK(kept.pages({}) == "a | | o:1 z ");
    CHECK(kept.pages({.delimiter = '/'}) == "a | | o:1 z ");
    CHECK(kept.pages({.delimiter = ':'}) == "a | o: | z ");
    CHECK(list(kept.machine, {}).work == skipped_values_max + 1);
    const Index then = kept.machine.applied_index();
    kept.apply({}, 200);
    CHECK(kept.past(then) == Names{{"a", then - 3}, {"o:1", then - 2}, {"z", then - 1}});
}

// More than one entry may expire: those left were not to be seen, and are not in the past either.
TEST_CASE("past list: values that the bound on expiries left") {
    Kept kept;
    for (std::size_t i = 0; i < expiry_limits(1).values + 5; ++i) {
        kept.set("n" + std::to_string(i), 0, 100);
    }
    kept.set("z");
    const Index before = kept.machine.applied_index();
    const Names then = kept.present();
    kept.apply({}, 200);  // leaves five
    REQUIRE(kept.machine.has_overdue());
    CHECK(kept.present() == Names{{"z", before}});
    CHECK(kept.past(before, {}, {}, SIZE_MAX - 1) == then);
    CHECK(kept.past(before + 1) == kept.present());
    kept.set("y", 200);
    REQUIRE_FALSE(kept.machine.has_overdue());
    CHECK(kept.past(before + 1) == Names{{"z", before}});
    CHECK(kept.past(before, {}, {}, SIZE_MAX - 1) == then);
}

TEST_CASE("past list: random histories, against what was noted then") {
    for (unsigned seed = 1; seed <= 20; ++seed) {
        std::mt19937 random(seed);
        const auto pick = [&](unsigned count) { return random() % count; };
        const auto name = [&] {
            return std::string(1, static_cast<char>('a' + pick(3))) + std::to_string(pick(12));
        };
        Kept kept(HistoryOptions{120, 1U << 20U});
        std::map<Index, Names> noted;
        std::int64_t now_ns = 0;
        std::size_t answered = 0;
        for (int step = 0; step < 400; ++step) {
            now_ns += pick(20);
            if (pick(3) == 0) {
                kept.remove(name(), now_ns);
            } else {
                kept.set(name(), now_ns,
                         pick(2) == 0 ? std::nullopt : std::optional<std::int64_t>(1 + pick(200)));
            }
            noted[kept.machine.applied_index()] = kept.present();
            const Index at = 1 + pick(static_cast<unsigned>(kept.machine.applied_index()));
            const std::string prefix = pick(2) == 0 ? "" : std::string(1, "abc"[pick(3)]);
            // All pages of it, whatever their size.
            std::string after;
            Names pages;
            bool kept_it = true;
            do {
                const auto page = kept.past(at, prefix, after, 1 + pick(9));
                kept_it = page.has_value();
                if (kept_it) {
                    pages.insert(pages.end(), page->begin(), page->end());
                    after = page->empty() ? after : page->back().first;
                }
            } while (kept_it && kept.more);
            CHECK(kept_it == (Cursor{at} >= kept.machine.history().oldest()));
            if (kept_it) {
                Names expected = noted[at];
                std::erase_if(expected,
                              [&](const auto& item) { return !item.first.starts_with(prefix); });
                CHECK(pages == expected);
                ++answered;
            }
        }
        CHECK(answered > 100);
    }
}

}  // namespace cairn::fsm
