// The HTTP responses of a node that is no member. Pure functions.
#pragma once

#include <optional>
#include <span>
#include <string>

#include "server/lifecycle/evidence.h"
#include "server/program/standby.h"

namespace cairn::server {

// Returns nullopt while `received` lacks part of the head, whose size is limited; a body is
// ignored. An allowed POST /v1/cluster/init is recorded in `inbox`. `admin_token_hash` is empty if
// the node has no token.
std::optional<std::string> standby_response(std::span<char> received, const StandbyOptions& options,
                                            const Presence& presence,
                                            const std::string& admin_token_hash, Inbox& inbox);

}  // namespace cairn::server
