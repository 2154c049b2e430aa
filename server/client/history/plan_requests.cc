#include "server/client/history/plan_requests.h"

#include <utility>
#include <variant>

#include <spdlog/fmt/fmt.h>

#include "server/client/api/encoding.h"

namespace cairn::client {
namespace {

// Each of these returns its route.
const char* add_action(const plan::Undo& undo, Json& body) {
    for (const auto [first, last] : undo.ranges) {
        body["indexes"].push_back(first == last ? Json(first)
                                                : Json(fmt::format("{}-{}", first, last)));
    }
    return "/v1/undo";
}

const char* add_action(const plan::Revert& revert, Json& body) {
    body["to"] = revert.to;
    if (revert.prefix == "") {
        body["all"] = true;
    } else if (revert.prefix) {
        set_bytes(body, "prefix", *revert.prefix);
    }
    if (revert.name) {
        set_bytes(body, "name", *revert.name);
    }
    return "/v1/revert";
}

const char* add_action(const plan::Copy& copy, Json& body) {
    set_bytes(body, "from", copy.from);
    set_bytes(body, "to", copy.to);
    if (copy.overwrites) {
        body["overwrite"] = true;
    }
    if (copy.prunes) {
        body["prune"] = true;
    }
    return copy.is_rename ? "/v1/rename" : "/v1/copy";
}

const char* add_action(const plan::Sync& /*sync*/, Json& /*body*/) {
    return "/v1/sync";
}

server::HttpQuestion plan_question(const plan::Request& request, Json body) {
    if (request.skips_conflicts) {
        body["skip_conflicts"] = true;
    }
    if (!request.restores_ttls) {
        body["restore_ttls"] = false;
    }
    const char* const route = std::visit(
        [&body](const auto& action) { return add_action(action, body); }, request.action);
    return json_request("POST", route, body);
}

}  // namespace

bool PlanPage::read(Json json) {
    index = number_of(json, "index");
    unchanged_count = number_of(json, "unchanged");
    next = bytes_of(json, "next");
    all = std::move(json);
    return index != 0;
}

server::HttpQuestion PreviewPlan::http() const {
    Json body{{"dry_run", true}};
    if (planned_at != 0) {
        body["planned_at"] = planned_at;
    }
    if (after) {
        set_bytes(body, "after", *after);
    }
    return plan_question(request, std::move(body));
}

server::HttpQuestion ApplyPlan::http() const {
    Json body{{"planned_at", planned_at}};
    if (!comment.empty()) {
        body["comment"] = comment;
    }
    server::HttpQuestion question = plan_question(request, std::move(body));
    question.headers.emplace_back("Idempotency-Key", idempotency_key);
    return question;
}

bool is_beyond_node(const Asked& asked) {
    return !asked.verdict.unknown && problem_reason(asked.reply) == Reason::too_many_changes;
}

}  // namespace cairn::client
