#include "server/client/plans/plan_request.h"

#include <utility>

namespace cairn::client {

bool PlanPage::read(Json json) {
    index = number_of(json, "index");
    next = bytes_of(json, "next");
    steps = string_of(json, "steps");
    all = std::move(json);
    return member_of(all, "changes").is_array() && member_of(all, "skipped").is_array();
}

server::HttpQuestion SendPlan::http() const {
    server::HttpQuestion question{
        "POST", std::string(route), {{"Content-Type", "application/json"}}, std::string(body)};
    if (!idempotency_key.empty()) {
        question.headers.emplace_back("Idempotency-Key", idempotency_key);
    }
    return question;
}

std::optional<Asked> refusal_of(const PlanPage& page) {
    const Json& refusal = member_of(page.all, "refusal");
    if (!refusal.is_object()) {
        return std::nullopt;
    }
    Asked asked;
    asked.reply.status = static_cast<unsigned>(number_of(refusal, "status"));
    asked.reply.body = refusal.dump();
    asked.verdict = judge(asked.reply, Repeat::harmless, false);
    if (asked.verdict.exit_status == exit_done) {
        mark_malformed(asked);
    }
    return asked;
}

}  // namespace cairn::client
