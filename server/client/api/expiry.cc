#include "server/client/api/expiry.h"

#include <ctime>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/name_check.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/client/api/reason.h"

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
Asked probe_for_lease(const std::string& name, Endpoints& endpoints) {
    const Json check{{"name", name}, {"index", 0}};
    const Json put{{"name", name + "~"}, {"value", ""}, {"lease", name}};
    const Json body{{"operations", Json::array({Json{{"check", check}}, Json{{"put", put}}})}};
    return call(endpoints, Transaction{body.dump()}, {.is_harmless = true}).asked;
}

// Reads expiry and lease, and writes them back with the new content.
Asked rewrite_by_copying(const std::string& name, std::uint64_t index, const std::string& bytes,
                         Endpoints& endpoints) {
    const auto before = call(endpoints, GetValue{name});
    if (!before) {
        return before.asked;
    }
    const NodeClock clock(before.asked.reply);
    std::string base64;
    server::append_base64(bytes, base64);
    Json body{{"value_base64", std::move(base64)}};
    if (!before->value.lease.empty()) {
        body["lease"] = before->value.lease;
    } else if (Asked probe = probe_for_lease(name, endpoints); probe.reply.status == 400) {
        return refusal(probe, exit_refused,
                       server::in_quotes(name) +
                           " has a lease that this node can't keep; upgrade the node first");
    } else if (probe.verdict.exit_status != exit_condition) {
        return probe;
    }
    if (const auto expire_ns = before->expire_ns) {
        const std::optional<std::string> ttl = clock.ttl_until(*expire_ns);
        if (!ttl) {
            return refusal(before.asked, exit_not_found, server::in_quotes(name) + " has expired");
        }
        body["ttl"] = *ttl;
    }
    server::HttpQuestion question =
        json_request("PUT", server::name_target("/v1/values/", name), body);
    question.headers.emplace_back("If-Match", fmt::format("\"{}\"", index));
    question.headers.emplace_back("Idempotency-Key", new_idempotency_key());
    return endpoints.ask(question, Repeat::keyed);
}

}  // namespace

NodeClock::NodeClock(const server::HttpReply& reply) {
    if (const std::optional<std::int64_t> now_ns = server::parse_rfc3339(reply.now)) {
        start_.utc_ns = *now_ns;
        return;
    }
    std::tm parts{};
    if (::strptime(reply.date.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &parts) == nullptr ||
        parts.tm_year < 70 || parts.tm_year > 300) {
        return;
    }
    const std::int64_t ahead_ns = ::timegm(&parts) * server::ns_per_s - start_.utc_ns;
    // The header has whole seconds. If this machine's clock agrees with it, that is more exact.
    if (ahead_ns > 0 || ahead_ns < -2 * server::ns_per_s) {
        start_.utc_ns += ahead_ns + server::ns_per_s / 2;
    }
}

std::optional<std::string> NodeClock::ttl_until(std::int64_t expire_ns) const {
    const std::int64_t left_ms = (expire_ns - utc_ns()) / server::ns_per_ms;
    return left_ms > 0 ? std::optional(fmt::format("{}ms", left_ms)) : std::nullopt;
}

Asked ask_for_time(Endpoints& endpoints, const Json& token) {
    const Json& grants = member_of(token, "grants");
    ListValues list{.limit = 1, .keys_only = true, .with_details = true, .consistency = {"local"}};
    for (const Json& grant : grants) {
        if (!bytes_of(grant, "name")) {
            list.prefix = name_of(grant, "prefix") + name_of(grant, "from");
            return call(endpoints, list).asked;
        }
    }
    return grants.empty()
               ? call(endpoints, list).asked
               : call(endpoints, GetValue{.name = name_of(grants.front()), .with_details = true})
                     .asked;
}

Response<WrittenValue> rewrite_value(const std::string& name, std::uint64_t index,
                                     const std::string& bytes, Endpoints& endpoints) {
    const PutValue put{
        .name = name, .bytes = bytes, .keep_expiry = true, .if_match = std::to_string(index)};
    Response<WrittenValue> written = call(endpoints, put, {.is_last = lacks_keep_expiry});
    // A cluster that is too old for keep_expiry has no other names.
    if (lacks_keep_expiry(written.asked) && fsm::valid_name(name)) {
        written.asked = rewrite_by_copying(name, index, bytes, endpoints);
        if (written && !written->read(parse_json(written.asked.reply.body))) {
            mark_malformed(written.asked);
        }
    }
    return written;
}

}  // namespace cairn::client
