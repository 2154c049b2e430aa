#include "server/client/failure.h"

#include <nlohmann/json.hpp>

#include "server/base/duration.h"
#include "server/base/moment.h"
#include "server/base/rfc3339.h"
#include "server/client/delete_preview.h"
#include "server/client/name_hints.h"
#include "server/client/output.h"
#include "server/client/reason.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

// A node names its oldest moment in UTC. This rounds up, so that the result is in the history.
std::string with_local_oldest_time(std::string reason) {
    constexpr std::size_t time_bytes = std::string_view("2026-01-02T03:04:05.678Z").size();
    const std::size_t end = reason.rfind('Z') + 1;
    const std::optional<std::int64_t> utc_ns =
        end < time_bytes ? std::nullopt
                         : server::parse_rfc3339(reason.substr(end - time_bytes, time_bytes));
    if (utc_ns && *utc_ns < INT64_MAX - server::ns_per_s) {
        reason.replace(end - time_bytes, time_bytes,
                       server::local_time_text(*utc_ns + server::ns_per_s - 1));
    }
    return reason;
}

}  // namespace

int fail(const Options& options, const Asked& asked, const std::string& reason) {
    if (options.json && asked.reply.failure.empty() && parse_json(asked.reply.body).is_object()) {
        print(json_line(asked.reply.body));
    }
    complain(reason);
    return asked.verdict.exit_status;
}

int fail(const Options& options, const Asked& asked) {
    const Verdict& verdict = asked.verdict;
    const std::string who = asked.endpoint.text() + ": " + verdict.reason;
    if (verdict.unknown) {
        return fail(options, asked, "the change may or may not have been applied: " + who);
    }
    if (verdict.exit_status == exit_unavailable) {
        return fail(options, asked, "no node could handle the request: " + who);
    }
    const bool needs_history = options.verb == Verb::changes || options.verb == Verb::forget;
    if ((needs_history && verdict.exit_status == exit_not_found) ||
        (!options.at.empty() && problem_reason(asked.reply) == Reason::unknown_parameter)) {
        fail(options, asked, asked.endpoint.text() + " is too old to have a history; upgrade it");
        return exit_refused;
    }
    if (verdict.exit_status == exit_not_found) {
        return fail(options, asked, verdict.reason + missing_name_hint(options));
    }
    if (asked.reply.status == 410 && asked.reply.failure.empty()) {
        return fail(options, asked, with_local_oldest_time(verdict.reason));
    }
    if (options.verb == Verb::remove && options.name.empty() && asked.reply.status == 400) {
        return fail(options, asked, empty_prefix_text);
    }
    return fail(options, asked, asked.reply.failure.empty() ? verdict.reason : who);
}

int foreign_answer(const Asked& asked) {
    complain(asked.endpoint.text() + ": the response is not from a Cairn node; check --endpoint");
    return exit_refused;
}

}  // namespace cairn::client
