#include "server/client/failure.h"

#include <nlohmann/json.hpp>

#include "server/client/delete_preview.h"
#include "server/client/name_hints.h"
#include "server/client/output.h"
#include "server/client/reason.h"
#include "server/client/text.h"

namespace cairn::client {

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
