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

    int status;  // that of the reason, unless HTTP has a more exact one, such as 408 or 501
    Problem problem;
    std::string more_members = {};  // JSON, each with a comma in front
};

// For a request that can't be read. It was not applied.
HttpProblem refusal(int status, std::string_view detail);

void append_problem_json(const HttpProblem& problem, std::string& out);

// "not_applied"; empty for none.
std::string_view name_of(Outcome outcome);

}  // namespace cairn::server
