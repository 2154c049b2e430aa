// Tells the user how to take back a command that wrote in several transactions. For the main
// thread.
#pragma once

#include <cstdint>
#include <span>

#include "server/client/session/session.h"
namespace cairn::client {

// Prints the `cairn undo` for the ascending `indexes` to standard error. A command that has
// succeeded with one transaction needs none. Returns `status`, the command's exit status.
int print_undo_line(const Session& session, std::span<const std::uint64_t> indexes, int status);

}  // namespace cairn::client
