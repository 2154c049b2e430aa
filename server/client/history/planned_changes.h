// Prints the items of a plan, and keeps their writes. It doesn't matter whether a node or this
// process has made the plan.
//
// For the main thread; blocks. The values wait in a temporary file, so a change takes 24 bytes of
// memory, unless an undo moves it back. Throws Failure and RequestFailure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/api/expiry.h"
#include "server/client/import/spool.h"
#include "server/client/session/session.h"
#include "server/client/values/batch_writer.h"
#include "server/client/values/change.h"
#include "server/client/values/plan_writer.h"
#include "server/plan/plan.h"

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

        std::size_t change_count() const {
            return changes.created + changes.updated + changes.deleted;
        }
    };

    explicit PlannedChanges(Session& session) : session_(session) {}

    // Takes the items in the order of their names.
    void add(const plan::Item& item);
    void add_unchanged(std::size_t count) { totals_.untouched.equal += count; }
    // Prints the differences that were added since the last call. They wait for it, because a plan
    // with a conflict shows none.
    void print_differences();
    // Prints the first few to standard error, and with --json all of them to standard output.
    void print_conflicts() const;
    // Forgets all that was added.
    void clear();

    const Totals& totals() const { return totals_; }
    // Valid as long as this object. Without `has_checks`, it lacks the names that a copy or a
    // rename only reads.
    BatchSource operations(bool has_checks);

 private:
    void add_change(const plan::Item& item);
    void add_left_out(const plan::Item& item);
    void add_conflict(const plan::Item& item);
    void show(FileChange change, std::string_view source);
    // Returns its offset.
    std::uint64_t spool(const BatchOperation& operation, std::int64_t expire_ns);
    void join_moves();
    BatchOperation operation_at(std::size_t position, bool has_checks);

    Session& session_;
    Totals totals_;
    importing::Spool text_;  // to print
    importing::Spool conflict_json_;
    std::vector<std::string> conflict_messages_;
    importing::Spool writes_;
    std::vector<std::uint64_t> offsets_;       // in `writes_`
    std::vector<bool> joins_next_;             // for each of them
    std::vector<std::uint64_t> tied_offsets_;  // they come last, after their leases
    // The writes that are linked by moves, until join_moves() adds them to `offsets_`.
    struct Moved {
        std::uint64_t offset = 0;
        std::string from;
        std::string to;
    };
    std::map<std::string, Moved> moved_;
    std::string record_;              // the names and the value of the last operation_at()
    std::optional<NodeClock> clock_;  // read for the first value with a TTL
};

}  // namespace cairn::client
