// Chooses the format of the backups and changes that a client downloads. For the gateway thread.
#pragma once

#include <algorithm>
#include <charconv>

#include "server/gateway/routes/route.h"

namespace cairn::server {

// Recognizes a cairn command from before Cairn-Max-Version. All those releases send no User-Agent.
// They send a timeout with their downloads, but none with the POST of a restore.
inline bool is_old_command_line(const ApiRequest& request) {
    return (request.parameters.timeout_ms != 0 || request.http.method == "POST") &&
           request.http.header("User-Agent").empty() &&
           request.http.header("Cairn-Max-Version").empty();
}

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
    // Only a token for all stores shows that an old command line is one of the recent ones.
    const fsm::Token* const token = request.context.caller.token();
    return is_old_command_line(request)
               ? std::max(fsm::stores_version, token ? fsm::version_of_grants(*token) : 0)
               : fsm::default_backup_version;
}

// Whether the client can get users, which need a later version than it may have asked for. Other
// programs than cairn only store the file, and send none of these headers.
inline bool reads_users(const ApiRequest& request, fsm::Version version) {
    return version >= fsm::users_version || request.http.header("Cairn-Reads") == "users" ||
           (request.http.header("Cairn-Max-Version").empty() && !is_old_command_line(request));
}

// The same for comments. Without them, a backup still has all values.
inline bool reads_comments(const ApiRequest& request) {
    return request.http.header("Cairn-Reads-Comments") == "true" ||
           (request.http.header("Cairn-Max-Version").empty() && !is_old_command_line(request));
}

}  // namespace cairn::server
