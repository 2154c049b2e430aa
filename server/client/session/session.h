// What a running command works with, and how it reports a response. For the main thread. A
// result of type int is the exit status.
#pragma once

#include <string>
#include <string_view>

#include "server/client/api/endpoints.h"
#include "server/client/session/connection.h"
namespace cairn::client {

struct Session {
    Connection connection;
    Endpoints endpoints;
    bool json = false;  // the output is for programs
};

// Prints `reason` to standard error, and with --json the node's error to standard output.
int fail(const Session& session, const Asked& asked, const std::string& reason);

// The same with the reason of the verdict.
int fail(const Session& session, const Asked& asked);

// If no value has this name and it ends with a slash, adds `command`, which takes a folder, to the
// reason. Returns `asked`.
Asked with_folder_hint(Asked asked, std::string_view name, std::string_view command);

// Reports a successful response that makes no sense.
int foreign_answer(Asked asked);

// Prints `text`, or with --json the response, or why the request has failed.
int report_response(const Session& session, const Asked& asked, std::string_view text);

}  // namespace cairn::client
