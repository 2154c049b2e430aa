// `cairn store move`, with the steps of fsm/stores/suspension.h. It keeps no state of its own: the
// two clusters say where to continue. For the main thread; blocks.
#pragma once

#include <string>

#include "fsm/stores/suspension.h"
#include "server/client/session/session.h"

namespace cairn::client {

// Returns the exit status. Neither session chooses a store. `is_forced` accepts a target that
// lacks a setting of the source.
int move_store(const std::string& name, Session& source, Session& target, bool is_forced);

// Names the other side of a move, for messages.
std::string other_cluster_text(const fsm::StoreMove& move);

}  // namespace cairn::client
