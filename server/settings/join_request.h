// The file with which `cairn restore --join` makes an empty node join a restored cluster, whatever
// its other settings say. For the main thread; blocks.
#pragma once

#include <string>

#include "server/base/endpoint.h"
#include "server/base/expected.h"
#include "server/settings/options.h"

namespace cairn::server {

// The file is in the data directory.
inline constexpr const char* join_request_name = "join";

// Returns the file's content. `stays_learner`: the node asks to join as a member that never votes.
std::string join_request_text(const Endpoint& member, bool stays_learner);

// Sets --join, --rejoin and --wait-for-init if the data directory has the file, but no node's data.
// They apply only until the cluster has admitted the node.
Expected<> apply_join_request(ServeOptions& options);

}  // namespace cairn::server
