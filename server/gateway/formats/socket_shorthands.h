// What people send on /v1/stream before they have read the manual. Pure functions, for any thread.
#pragma once

#include <string_view>

#include <nlohmann/json_fwd.hpp>

namespace cairn::server {

// Rewrites a message into the documented form, if it can mean only one thing. Call it only for a
// message that was refused, so that no valid one changes its meaning. Returns whether it did.
bool expand_shorthands(nlohmann::json& message);

// Returns a sentence with an example of the kind of message that `message` seems to be.
std::string_view example_for(const nlohmann::json& message);

}  // namespace cairn::server
