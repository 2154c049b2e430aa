#include <array>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "server/client/export/defaults.h"
#include "server/client/terminal/failure.h"

namespace cairn::client::exporting {
namespace {

struct NamePair {
    std::string earlier;
    std::string later;
    bool clashes_as_files;
    bool clashes_as_settings;
    bool is_refused_as_settings = false;
};

// Each of four folders also has a value of its own, which must stay.
void check_name_pair(const NamePair& pair, std::size_t earlier, std::size_t later,
                     bool are_settings) {
    INFO(pair.earlier, " in folder ", earlier, ", ", pair.later, " in folder ", later,
         std::string(are_settings ? ", as settings" : ", as files"));
    std::vector<Values> folders{{{"w", {.bytes = "0"}}},
                                {{"x", {.bytes = "1"}}},
                                {{"y", {.bytes = "2"}}},
                                {{"z", {.bytes = "3"}}}};
    folders[earlier][pair.earlier].bytes = "earlier";
    folders[later][pair.later].bytes = "later";
    if (are_settings && pair.is_refused_as_settings) {
        CHECK_THROWS_AS(with_defaults(folders, true), Failure);
        return;
    }
    std::map<std::string, std::string> expected{
        {"w", "0"}, {"x", "1"}, {"y", "2"}, {"z", "3"}, {pair.earlier, "earlier"}};
    if (!(are_settings ? pair.clashes_as_settings : pair.clashes_as_files)) {
        expected[pair.later] = "later";
    }
    CHECK(bytes_of(with_defaults(std::move(folders), are_settings)) == expected);
}

TEST_CASE("defaults: the earlier of any two folders wins each kind of clash") {
    for (const NamePair& pair : std::to_array<NamePair>({
             {"db/host", "db/host", true, true},
             {"db", "db/host", true, true},
             {"db/host", "db", true, true},
             {"db", "DB/host", false, true},
             {"db.host", "db/host", false, true},
             {"db/maxSize", "db/max-size", false, true, true},
             {"Db:Host", "db/host", false, true, true},
             {"hosts", "hosts[0]", false, true},
             {"db/host", "db/port", false, false},
             {"db", "dbs/host", false, false},
         })) {
        for (std::size_t later = 1; later < 4; ++later) {
            for (std::size_t earlier = 0; earlier < later; ++earlier) {
                check_name_pair(pair, earlier, later, false);
                check_name_pair(pair, earlier, later, true);
            }
        }
    }
}

}  // namespace
}  // namespace cairn::client::exporting
