#include "server/connections/http/http_problem.h"

#include <utility>

#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/base/reason_phrase.h"

namespace cairn::server {
namespace {

void append_member(std::string_view name, std::string_view text, std::string& out) {
    append_all(out, ",\"", name, "\":");
    append_json_string(text, out);
}

void append_member(std::string_view name, std::uint64_t number, std::string& out) {
    append_all(out, ",\"", name, "\":", number);
}

}  // namespace

HttpProblem::HttpProblem(Problem of_service)
    : status(of_service.status()), problem(std::move(of_service)) {}

HttpProblem refusal(int status, std::string_view detail) {
    const Reason reason = status == 408   ? Reason::timeout
                          : status == 413 ? Reason::body_too_large
                          : status == 414 ? Reason::uri_too_long
                          : status == 431 ? Reason::headers_too_large
                                          : Reason::invalid_request;
    HttpProblem refused(Problem{reason, std::string(detail), Outcome::not_applied});
    refused.status = status;
    return refused;
}

void append_problem_json(const HttpProblem& problem, std::string& out) {
    const Problem& facts = problem.problem;
    out += "{\"type\":\"about:blank\"";
    append_member("title", reason_phrase(problem.status), out);
    append_member("status", static_cast<std::uint64_t>(problem.status), out);
    append_member("detail", facts.detail, out);
    append_member("code", name_of(facts.code()), out);
    append_member("reason", name_of(facts.reason), out);
    if (facts.outcome != Outcome::none) {
        append_member("outcome", name_of(facts.outcome), out);
    }
    if (facts.current_index != 0) {
        append_member("current_index", facts.current_index, out);
    }
    std::string_view before = ",\"failed\":[";
    for (const FailedOperation& failed : facts.failed) {
        append_all(out, std::exchange(before, ","), "{\"operation\":", failed.number, ",");
        append_bytes_member("name", failed.name, out);
        append_member("current_index", failed.current_index, out);
        out += '}';
    }
    out += facts.failed.empty() ? "" : "]";
    if (facts.max_value_bytes != 0) {
        append_member("max_value_bytes", facts.max_value_bytes, out);
    }
    if (facts.leader != 0) {
        append_member("leader", facts.leader, out);
    }
    out += problem.more_members;
    out += '}';
}

std::string_view name_of(Outcome outcome) {
    return outcome == Outcome::none ? "" : outcome == Outcome::unknown ? "unknown" : "not_applied";
}

}  // namespace cairn::server
