#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/values/list.h"

namespace cairn::fsm {
namespace {

struct Searched {
    void apply(const std::string& command, std::int64_t stamp_ns) {
        std::vector<Event> events;
        machine.apply(machine.applied_index() + 1, stamp_ns, command, events);
    }
    void set(const std::string& name, std::string_view bytes,
             std::optional<std::int64_t> ttl_ns = {}) {
        std::string command;
        encode_set(name, bytes, ttl_ns, false, command);
        apply(command, 1);
    }
    std::string find(std::string_view words, std::string_view prefix = {},
                     std::string_view after = {}, std::size_t limit = 100) {
        std::string found;
        const Page page =
            list(machine, {.prefix = prefix, .after = after, .limit = limit, .search = words});
        next = page.next;
        looked_at += page.work;
        for (const ListItem& item : page.items) {
            found += (found.empty() ? "" : " ") + item.name;
        }
        return found;
    }

    StateMachine machine;
    std::string next;
    std::size_t looked_at = 0;
};

TEST_CASE("search: every word is in the name or in the value") {
    Searched all;
    all.set("app/Web", "port 8080");
    all.set("app/db", std::string("PORT\0 5432", 10));
    all.set("other", "web, port");
    CHECK(all.find("web") == "app/Web other");
    CHECK(all.find(" WEB  port ") == "app/Web other");
    CHECK(all.find("5432 db port") == "app/db");
    CHECK(all.find("web 5432").empty());
    CHECK(all.find("port", "app/") == "app/Web app/db");
    CHECK(all.find("port", "app/", "app/Web") == "app/db");
    CHECK(all.find(" ") == "app/Web app/db other");
    CHECK(all.next.empty());
    CHECK(all.find("port", {}, {}, 2) == "app/Web app/db");
    CHECK(all.next == "app/db");
}

TEST_CASE("search: values that are overdue aren't found") {
    Searched all;
    std::string command;
    encode_version(latest_version, command);
    all.apply(command, 1);
    for (std::size_t i = 0; i <= expiry_limits(latest_version).values; ++i) {
        all.set("n/" + std::to_string(i), "v", 5);
    }
    CHECK_FALSE(all.find("n").empty());
    all.apply("", 10);
    CHECK(all.machine.size() == 1);  // the next entry ends it
    CHECK(all.find("n").empty());
}

TEST_CASE("search: one call examines a limited number of values and bytes") {
    Searched all;
    const std::string text(searched_part_bytes, 'x');
    for (int i = 100; i < 150; ++i) {
        all.set("a/" + std::to_string(i), text);
    }
    all.set("b", "y");
    CHECK(all.find("y").empty());
    CHECK_FALSE(all.next.empty());
    CHECK(all.looked_at > search_bytes_max / 128);
    CHECK(all.find("y", {}, all.next) == "b");
    CHECK(all.next.empty());
    // Each word costs time.
    all.find("y");
    const std::string last = all.next;
    all.find("x x x x y");
    CHECK(all.next < last);

    all.set("large", text + "the end");
    CHECK(all.find("end", "large").empty());

    for (std::size_t i = 0; i <= skipped_values_max; ++i) {
        all.set("n/" + std::to_string(100'000 + i), "");
    }
    CHECK(all.find("nothing", "n/").empty());
    CHECK(all.next == "n/" + std::to_string(100'000 + skipped_values_max - 1));
    CHECK(all.find("nothing", "n/", all.next).empty());
    CHECK(all.next.empty());
}

}  // namespace
}  // namespace cairn::fsm
