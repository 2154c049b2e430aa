// The order in which earlier versions and deleted names are forgotten when their budget is used up.
//
// A name belongs to the share (shares.h) of the token that wrote its last earlier version. Deleted
// names have shares of their own, so that short-lived names don't push out the versions of those
// that stay. A version's age begins when it is replaced or deleted.
//
// Owned by the state machine. The order follows from the replicated state alone. Names are views:
// they must stay where they are while they are listed.
#pragma once

#include <cstdint>
#include <string_view>

#include "fsm/history/deleted_values.h"
#include "fsm/shares.h"
#include "fsm/types.h"
#include "fsm/values/stored.h"

namespace cairn::fsm {

// What they count for in the budget: about their memory. That of a deleted name is without its
// past.
std::uint64_t budget_bytes(const PastValue& version);
std::uint64_t budget_bytes(const Past& past);
std::uint64_t budget_bytes(const DeletedValue& deleted);

class VersionShares {
 public:
    // Lists a value whose past has changed by `grown_bytes`, or is new.
    void update(Stored& stored, std::int64_t grown_bytes);
    void add(DeletedValue& deleted);
    // Before it is moved or destroyed. A value need not be listed.
    void remove(Stored& stored);
    void remove(DeletedValue& deleted);

    // The name that is the first to lose something, unless postpone() says otherwise.
    std::string_view first() const { return shares_.first_to_go().second.name; }
    // Overwriting a value doesn't move it in the order, which would slow down every write. This
    // does. False if it was in its place.
    bool postpone(Stored& stored);

 private:
    struct AgedName {
        Index since = 0;  // no later than the entry that ended its oldest version
        std::string_view name;
        friend auto operator<=>(const AgedName&, const AgedName&) = default;
    };

    void unlist(std::string_view name, Past& past, std::uint64_t bytes);

    Shares<AgedName> shares_;
};

}  // namespace cairn::fsm
