// The time that server::system_clock() shows in this program, to the node and the command line.
//
// Any thread. std::chrono::steady_clock stays real, so sockets and stuck commands still time out.
#pragma once

#include <cstdint>

namespace cairn::scripts {

// Sets it to 2030-01-01T00:00:00Z, less `early_ns`. No node may exist.
void reset_time(std::int64_t early_ns);
void pass_time(std::int64_t duration_ns);

}  // namespace cairn::scripts
