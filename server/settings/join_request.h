// The file with which `cairn restore --join` makes an empty node join a restored cluster, whatever
// its other settings say. For the main thread; blocks.
#pragma once

#include "server/base/expected.h"
#include "server/settings/options.h"

namespace cairn::server {

// The file is in the data directory, and has the URL of a member.
inline constexpr const char* join_request_name = "join";

// Sets --join, --rejoin and --wait-for-init if the data directory has the file, but no node's data.
Expected<> apply_join_request(ServeOptions& options);

}  // namespace cairn::server
