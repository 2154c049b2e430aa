// Errors as application/problem+json (RFC 9457), with a `code` and a `reason` for programs and a
// `detail` for people.
//
// Pure functions for any thread. `detail` may contain anything that a client sent.
#pragma once

#include <string>
#include <string_view>

#include "server/service/problem.h"

namespace cairn::server {

struct HttpProblem {
    // Implicit, so that a route can return what the service returned.
    HttpProblem(Problem of_service);
    // One that only HTTP has.
    HttpProblem(int http_status, Code problem_code, Reason reason, std::string_view detail);

    int status;
    Code code;
    Problem problem;                // its cause doesn't count
    std::string more_members = {};  // JSON, each with a comma in front
};

// For a request that can't be read. It was not applied.
HttpProblem refusal(int status, std::string_view detail);

// For a response that a front end has made without the service. It agrees with end_of(Cause).
RequestEnd end_of_response(int status);

void append_problem_json(const HttpProblem& problem, std::string& out);

// "Not Found" for 404.
std::string_view reason_phrase(int status);
// "not_applied"; empty for none.
std::string_view name_of(Outcome outcome);

}  // namespace cairn::server
