#include "server/client/session/session.h"

#include <cstdint>
#include <optional>

#include "server/base/duration.h"
#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/base/shell_word.h"
#include "server/client/api/call.h"
#include "server/client/api/reason.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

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

int report_request(bool is_json, const Asked& asked, const std::string& reason) {
    if (is_json && asked.reply.failure.empty() && parse_json(asked.reply.body).is_object()) {
        print(json_line(asked.reply.body));
    }
    complain(reason);
    return asked.verdict.exit_status;
}

int report_request(bool is_json, const Asked& asked) {
    const Verdict& verdict = asked.verdict;
    const std::string who = asked.endpoint.text() + ": " + verdict.reason;
    if (verdict.unknown) {
        return report_request(is_json, asked,
                              "the change may or may not have been applied: " + who);
    }
    if (verdict.exit_status == exit_unavailable) {
        return report_request(is_json, asked, "no node could handle the request: " + who);
    }
    if (asked.reply.status == 410 && asked.reply.failure.empty()) {
        return report_request(is_json, asked, with_local_oldest_time(verdict.reason));
    }
    return report_request(is_json, asked, asked.reply.failure.empty() ? verdict.reason : who);
}

}  // namespace

int fail(const Session& session, const Asked& asked, const std::string& reason) {
    return report_request(session.json, asked, reason);
}

int fail(const Session& session, const Asked& asked) {
    return report_request(session.json, asked);
}

Asked with_folder_hint(Asked asked, std::string_view name, std::string_view command) {
    if (asked.reply.status == 404 && name.ends_with('/') &&
        problem_reason(asked.reply) == Reason::no_such_value) {
        asked.verdict.reason += " For the folder, use: cairn " + std::string(command) + " " +
                                server::printable(server::shell_word(name));
    }
    return asked;
}

Failure foreign_answer(Asked asked) {
    mark_malformed(asked);
    return Failure(asked.verdict.reason);
}

int report_failures(bool is_json, const std::function<int()>& work) {
    try {
        return work();
    } catch (const RequestFailure& failure) {
        return report_request(is_json, failure.asked);
    } catch (const Failure& failure) {
        return failure.report();
    }
}

int report_response(const Session& session, const Asked& asked, std::string_view text) {
    if (asked.verdict.exit_status != exit_done) {
        return fail(session, asked);
    }
    return session.json ? printed(json_line(asked.reply.body)) : printed(text);
}

}  // namespace cairn::client
