// Prints and counts the pages of a plan's preview.
//
// For the main thread; blocks. The text waits in a temporary file. Throws Failure.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/session/session.h"
#include "server/client/values/change.h"
#include "server/client/values/spool.h"

namespace cairn::client {

class PlannedChanges {
 public:
    static constexpr std::size_t conflicts_shown_max = 10;

    struct Totals {
        ChangeCounts changes;
        Untouched untouched;
        std::size_t conflict_count = 0;
        std::size_t existing_count = 0;   // targets that only --overwrite would replace
        std::size_t only_copy_count = 0;  // conflicts that can't be skipped
        // The first and the last name that isn't a lock or a lease.
        std::string first_name;
        std::string last_name;
    };

    explicit PlannedChanges(Session& session) : session_(session) {}

    void add_page(const Json& page);
    // Prints the differences that were added since the last call. They wait for it, because a plan
    // with a conflict shows none.
    void print_differences();
    // Prints the first few to standard error, and with --json all of them to standard output.
    void print_conflicts() const;

    Totals totals;
    std::function<bool(const std::string& name)> hides_content;  // may be empty

 private:
    void add_change(const Json& entry);
    void add_left_out(const Json& entry);
    void add_conflict(const Json& entry);

    Session& session_;
    Spool text_;  // to print
    Spool conflict_json_;
    std::vector<std::string> conflict_messages_;
};

}  // namespace cairn::client
