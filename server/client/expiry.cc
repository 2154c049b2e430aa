#include "server/client/expiry.h"

#include <ctime>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/percent.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/client/reason.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

// An older node rejects the parameter. A newer one waits for all members to be upgraded.
bool lacks_keep_expiry(const Asked& asked) {
    return !asked.verdict.unknown && (is_too_old_for(asked.reply, "keep_expiry") ||
                                      problem_reason(asked.reply) == Reason::cluster_too_old);
}

Asked refusal(Asked asked, int exit_status, std::string reason) {
    asked.reply = {};
    asked.verdict = {.exit_status = exit_status, .reason = std::move(reason)};
    return asked;
}

// Older nodes don't show a value's lease, but they refuse to use a tied value as a lease: with 400
// instead of 412. This transaction never changes anything, because one of its parts always fails.
Asked probe_for_lease(Options options, Endpoints& endpoints) {
    const Json check{{"name", options.name}, {"index", 0}};
    const Json put{{"name", options.name + "~"}, {"value", ""}, {"lease", options.name}};
    const Json body{{"operations", Json::array({Json{{"check", check}}, Json{{"put", put}}})}};
    options.verb = Verb::transact;
    options.if_match.clear();
    return endpoints.ask(make_question(options, body.dump()), Repeat::harmless);
}

// Reads expiry and lease, and writes them back with the new content.
Asked rewrite_by_copying(Options options, const std::string& bytes, Endpoints& endpoints) {
    options.verb = Verb::get;
    options.json = true;
    Asked read = endpoints.ask(make_question(options, {}), Repeat::harmless);
    if (read.verdict.exit_status != exit_done) {
        return read;
    }
    const NodeClock clock(read.reply);
    const Json before = parse_json(read.reply.body);
    std::string base64;
    server::append_base64(bytes, base64);
    Json body{{"value_base64", std::move(base64)}};
    if (before.contains("lease")) {
        body["lease"] = before["lease"];
    } else if (Asked probe = probe_for_lease(options, endpoints); probe.reply.status == 400) {
        return refusal(probe, exit_refused,
                       server::in_quotes(options.name) +
                           " has a lease that this node can't keep; upgrade the node first");
    } else if (probe.verdict.exit_status != exit_condition) {
        return probe;
    }
    if (const auto expire_ns = server::parse_rfc3339(string_of(before, "expire"))) {
        const std::optional<std::string> ttl = clock.ttl_until(*expire_ns);
        if (!ttl) {
            return refusal(read, exit_not_found, server::in_quotes(options.name) + " has expired");
        }
        body["ttl"] = *ttl;
    }
    server::HttpQuestion question{.method = "PUT",
                                  .target = "/v1/values/",
                                  .headers = {{"Content-Type", "application/json"},
                                              {"If-Match", "\"" + options.if_match + "\""},
                                              {"Idempotency-Key", new_idempotency_key()}},
                                  .body = body.dump()};
    server::percent_encode_path(options.name, question.target);
    return endpoints.ask(question, Repeat::keyed);
}

}  // namespace

NodeClock::NodeClock(const server::HttpReply& reply) {
    constexpr std::int64_t second_ns = 1000 * server::ns_per_ms;
    std::tm parts{};
    if (::strptime(reply.date.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &parts) == nullptr ||
        parts.tm_year < 70 || parts.tm_year > 300) {
        return;
    }
    const std::int64_t ahead_ns = ::timegm(&parts) * second_ns - server::system_clock().utc_ns();
    // The header has whole seconds. If this machine's clock agrees with it, that is more exact.
    if (ahead_ns > 0 || ahead_ns < -2 * second_ns) {
        ahead_ns_ = ahead_ns + second_ns / 2;
    }
}

std::optional<std::string> NodeClock::ttl_until(std::int64_t expire_ns) const {
    const std::int64_t left_ms =
        (expire_ns - (server::system_clock().utc_ns() + ahead_ns_)) / server::ns_per_ms;
    return left_ms > 0 ? std::optional(fmt::format("{}ms", left_ms)) : std::nullopt;
}

Asked rewrite_value(Options options, const std::string& bytes, Endpoints& endpoints) {
    Options keeping = options;
    keeping.verb = Verb::update;
    keeping.keep_expiry = true;
    keeping.idempotency_key = new_idempotency_key();
    Asked asked =
        endpoints.ask(make_question(keeping, bytes), Repeat::keyed, {}, lacks_keep_expiry);
    // A cluster that is too old for keep_expiry has no other names.
    return lacks_keep_expiry(asked) && fsm::valid_name(options.name)
               ? rewrite_by_copying(std::move(options), bytes, endpoints)
               : asked;
}

}  // namespace cairn::client
