#include "server/connections/http/http_problem.h"

#include <utility>

#include <boost/beast/http/status.hpp>

#include "server/base/append.h"
#include "server/base/json_text.h"

namespace cairn::server {
namespace {

std::pair<Code, Reason> names_of_refusal(int status) {
    switch (status) {
        case 408:
            return {Code::timeout, Reason::timeout};
        case 413:
            return {Code::too_large, Reason::body_too_large};
        case 414:
            return {Code::uri_too_long, Reason::uri_too_long};
        case 431:
            return {Code::headers_too_large, Reason::headers_too_large};
        default:
            return {Code::invalid, Reason::invalid_request};
    }
}

void append_member(std::string_view name, std::string_view text, std::string& out) {
    append_all(out, ",\"", name, "\":");
    append_json_string(text, out);
}

void append_member(std::string_view name, std::uint64_t number, std::string& out) {
    append_all(out, ",\"", name, "\":", number);
}

}  // namespace

HttpProblem::HttpProblem(Problem of_service)
    : status(status_of(of_service.cause)),
      code(code_of(of_service.cause)),
      problem(std::move(of_service)) {}

HttpProblem::HttpProblem(int http_status, Code problem_code, Reason reason, std::string_view detail)
    : status(http_status), code(problem_code), problem(invalid(detail, reason)) {}

HttpProblem refusal(int status, std::string_view detail) {
    const auto [code, reason] = names_of_refusal(status);
    HttpProblem refused(status, code, reason, detail);
    refused.problem.outcome = Outcome::not_applied;
    return refused;
}

RequestEnd end_of_response(int status) {
    if (status == 401 || status == 403 || status == 429) {
        return {RequestEnd::Kind::denied, status};
    }
    const bool is_answer = status < 400 || status == 404 || status == 409 || status == 410 ||
                           status == 412 || status == 504;
    return {is_answer ? RequestEnd::Kind::answered : RequestEnd::Kind::refused, status};
}

void append_problem_json(const HttpProblem& problem, std::string& out) {
    const Problem& facts = problem.problem;
    out += "{\"type\":\"about:blank\"";
    append_member("title", reason_phrase(problem.status), out);
    append_member("status", static_cast<std::uint64_t>(problem.status), out);
    append_member("detail", facts.detail, out);
    append_member("code", name_of(problem.code), out);
    append_member("reason", name_of(reason_of(facts)), out);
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

// Beast 1.81 has the phrases from before RFC 9110.
std::string_view reason_phrase(int status) {
    namespace http = boost::beast::http;
    if (status == 413 || status == 422) {
        return status == 413 ? "Content Too Large" : "Unprocessable Content";
    }
    return http::obsolete_reason(static_cast<http::status>(status));
}

std::string_view name_of(Outcome outcome) {
    return outcome == Outcome::none ? "" : outcome == Outcome::unknown ? "unknown" : "not_applied";
}

}  // namespace cairn::server
