// Chooses the format of the backups and changes that a client downloads. For the gateway thread.
#pragma once

#include <algorithm>
#include <charconv>

#include "server/gateway/routes/route.h"

namespace cairn::server {

// Returns the newest cluster version that the client is sure to read.
inline Result<fsm::Version> backup_version_for(const ApiRequest& request) {
    if (const std::string_view text = request.http.header("Cairn-Max-Version"); !text.empty()) {
        fsm::Version version = 0;
        if (std::from_chars(text.begin(), text.end(), version).ptr != text.end() ||
            version < fsm::stores_version) {
            return invalid("Cairn-Max-Version must be a cluster version of 14 or more.");
        }
        return std::min(version, fsm::latest_version);
    }
    // The command lines before that header all send the same request, with a timeout and without a
    // User-Agent. Only a token for all stores shows that one of them is recent.
    const bool is_command_line =
        request.parameters.timeout_ms != 0 && request.http.header("User-Agent").empty();
    const fsm::Token* const token = request.context.caller.token();
    return is_command_line
               ? std::max(fsm::stores_version, token ? fsm::version_of_grants(*token) : 0)
               : fsm::default_backup_version;
}

}  // namespace cairn::server
