// Brings the state of a backup up to a later entry, from the history instead of the log.
//
// The history has the events of each entry, and its side effects: deadlines that were extended, and
// what happened to the clock, the tokens and the limits. It lacks the results for idempotency keys
// and the renewals of etcd's leases. For the thread that owns the state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "cairn/server/v1/history.pb.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

class Redo {
 public:
    // Right after apply() of `command`, if the state has_side_effects(). A serialized SideEffects.
    static std::string side_effects_of(const StateMachine& machine, std::string_view command);
    // The first version that can replay this command of the history; stores_version at least.
    static Version version_of(const server::v1::Command& command);

    // The state outlives it, and takes no snapshot meanwhile.
    explicit Redo(StateMachine& machine) : machine_(machine) {}

    // These take the history in its order, in which the side effects of an entry come first. They
    // return false if it doesn't fit the state, which is worthless then.
    [[nodiscard]] bool add_side_effects(Index index, std::int64_t utc_ns, std::string_view message);
    [[nodiscard]] bool add(const Event& event);
    // Call this only after a whole entry. The state is then that of a restored cluster, without
    // recent events.
    [[nodiscard]] bool finish();

 private:
    bool begin_entry(Index index, std::int64_t utc_ns);
    bool end_entry();
    bool carry_out(const Event& event);
    bool run(std::string command);
    void require(Version version);

    StateMachine& machine_;
    bool is_in_entry_ = false;
    server::v1::SideEffects side_effects_;
    std::uint32_t position_ = 0;  // of the entry's next event
    bool lacks_events_ = false;   // the entry has more
    // The events that the last change caused. Deleting a lease deletes the values that are tied to
    // it, too.
    std::vector<Event> caused_;
    std::size_t matched_ = 0;
};

}  // namespace cairn::fsm
