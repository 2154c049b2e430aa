// A variable can't spell the capitals, dashes and underscores in the key of a map, and only the
// application knows which of its settings are maps. So Spring also gets every such name exactly, in
// the variable SPRING_APPLICATION_JSON. Any thread, while no other changes the environment.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "server/client/processes/variables.h"

namespace cairn::client {

// Adds that variable to those that `values` have given, or a fault if it would take more
// than `bytes_max`. What overrides a plain variable still does: the user's own JSON, and a system
// property that `command` or Java's variables set.
void add_spring_json(const ValuesByRest& values, const std::vector<std::string>& command,
                     std::size_t bytes_max, Variables& variables, Faults& faults);

}  // namespace cairn::client
