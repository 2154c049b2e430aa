// What a running command works with, and how it reports a response. For the main thread. Each
// function returns the exit status.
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

// Reports a successful response that makes no sense.
int foreign_answer(Asked asked);

// Prints `text`, or with --json the response, or why the request has failed.
int report_response(const Session& session, const Asked& asked, std::string_view text);

}  // namespace cairn::client
