// Changes a state outside of the log, for a restore, a recovery or an import. All nodes of the new
// cluster must make the same changes, before its first entry.
//
// For the thread that owns the state machine.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "fsm/state_machine.h"

namespace cairn::fsm {

class StateEditor {
 public:
    explicit StateEditor(StateMachine& machine) : machine_(machine) {}

    void remove_tokens();
    void set_tokens(TokenTable tokens);
    void raise_to_latest_version();
    void add_ancestor(std::uint64_t founding_id);
    void set_suspension(Suspension suspension);
    // Does nothing before cluster version 18.
    void set_store_name(std::string name);
    // Marks a store that is leaving as "may have moved", since later entries can be missing.
    void make_move_uncertain();
    // Ends the changes of the catalog that were under way, and a freeze, but no suspension. Removes
    // the stores for which `is_lost` returns true. Includes make_move_uncertain().
    void remove_stores(const std::function<bool(const StoreEntry&)>& is_lost);
    void forget_history();
    // Call it right before applying an entry that skips indexes, which other clusters may have
    // used.
    void leap_to(Index index);
    // Adds a value of another store, without an event. The version is at least 10, the name is new
    // and storable, the index has been applied, and the lease exists and has none itself.
    void inherit(std::string_view name, Value value);

 private:
    StateMachine& machine_;
};

}  // namespace cairn::fsm
