#include "fsm/values/name_range.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/etcd_model.h"
#include "tests/support/etcd_requests.h"
#include "tests/unit/fsm/teams.h"

namespace {

using namespace cairn::fsm;
using namespace cairn::fsm::test;
using namespace std::string_literals;

std::vector<std::string> all_texts(const std::string& letters, std::size_t length_max) {
    std::vector<std::string> texts{""};
    for (std::size_t i = 0; texts[i].size() < length_max; ++i) {
        for (const char letter : letters) {
            texts.push_back(texts[i] + letter);
        }
    }
    return texts;
}

// Of the names in a range; none if there are none.
std::optional<std::string> shared_start(const std::string& first, const std::string& end,
                                        const std::vector<std::string>& names) {
    std::optional<std::string> shared;
    for (const std::string& name : names) {
        if (is_in_range(name, first, end)) {
            shared =
                std::string(name.begin(), std::ranges::mismatch(name, shared.value_or(name)).in1);
        }
    }
    return shared;
}

}  // namespace

TEST_CASE("name range: its prefix is the longest that all its names have") {
    // The lowest and highest bytes. Names also have one between them.
    const std::string letters = "\0\1\xfe\xff"s;
    const std::vector<std::string> names = all_texts(letters + "m", 4);
    for (const std::string& first : all_texts(letters, 3)) {
        for (const std::string& end : all_texts(letters, 2)) {
            const std::string prefix(NameRange{first, end}.prefix());
            if (!first.empty() && prefix != shared_start(first, end, names).value_or(first)) {
                FAIL(range_op(first, end).ShortDebugString());
            }
        }
    }
    CHECK(NameRange{"/registry/", "/registry0"}.prefix() == "/registry/");
    CHECK(NameRange{"/registry/pods/b\0"s, "/registry/pods0"}.prefix() == "/registry/pods/");
    CHECK(NameRange{"a", "c"}.prefix().empty());
}

TEST_CASE("name range: cursors and usage have the same names, and no numbered leases") {
    const std::vector<std::string> names = {"\0"s,
                                            ".etcd-leases",
                                            ".etcd-leases/",
                                            name_of_lease(1),
                                            name_of_lease(-1),
                                            ".etcd-leases/\xff",
                                            ".etcd-leases0",
                                            "a",
                                            "a\0"s,
                                            "\xff"};
    Teams teams;
    for (const std::string& name : names) {
        REQUIRE(teams.set(admin, name, name.size()).status == Status::ok);
    }
    std::vector<std::string> ends = names;
    ends.insert(ends.end(), {"", ".etcd-leases/5", "b"});
    for (const std::string& first : names) {
        for (const std::string& end : ends) {
            CAPTURE(first);
            CAPTURE(end);
            const NameRange range{first, end};
            RangeCursor cursor(teams.machine.values(), range);
            Usage usage;
            for (const std::string& name : names) {
                REQUIRE(range.contains(name) == is_in_range(name, first, end));
                if (range.contains(name)) {
                    REQUIRE(cursor.get() == teams.machine.values().find(name));
                    usage = {usage.values + 1, usage.bytes + cursor.get()->data_bytes()};
                    cursor.next();
                    REQUIRE(RangeCursor(teams.machine.values(), range, name).get() == cursor.get());
                }
            }
            CHECK(cursor.get() == nullptr);
            CHECK(usage_of(teams.machine.values(), range) == usage);
        }
    }
}
