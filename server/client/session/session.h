// What a running command works with, and how it reports a response. For the main thread. A
// result of type int is the exit status.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "server/client/api/call.h"
#include "server/client/api/endpoints.h"
#include "server/client/session/connection.h"
#include "server/client/terminal/failure.h"
namespace cairn::client {

struct Session {
    Connection connection;
    Endpoints endpoints;
    bool json = false;  // the output is for programs
    // Whether the text of a command that writes may have values. ClusterCommand decides that.
    bool shows_values = false;
};

// Ends a command because a request has failed.
struct RequestFailure {
    Asked asked;
    std::string where;  // what the command was doing, as one printable line; may be empty
};

// Like call(), but a failure throws RequestFailure.
template <class Request>
Response<typename Request::Result> call_or_throw(Session& session, const Request& request) {
    auto response = call(session.endpoints, request);
    if (!response) {
        throw RequestFailure{std::move(response.asked), {}};
    }
    return response;
}

// Returns the exit status of `work`, or reports the Failure or RequestFailure that it throws.
int report_failures(bool is_json, const std::function<int()>& work);

// The same for a part of a command that has more to do after a failure.
inline int report_failures(const Session& session, const std::function<int()>& work) {
    return report_failures(session.json, work);
}

// Prints `reason` to standard error, and with --json the node's error to standard output.
int fail(const Session& session, const Asked& asked, const std::string& reason);

// The same with the reason of the verdict.
int fail(const Session& session, const Asked& asked);

// If no value has this name and it ends with a slash, adds `command`, which takes a folder, to the
// reason. Returns `asked`.
Asked with_folder_hint(Asked asked, std::string_view name, std::string_view command);

// Describes a successful response that makes no sense.
Failure foreign_answer(Asked asked);

// Prints `text`, or with --json the response, or why the request has failed.
int report_response(const Session& session, const Asked& asked, std::string_view text);

}  // namespace cairn::client
