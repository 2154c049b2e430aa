#include "server/client/import/target.h"

#include <algorithm>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/percent.h"
#include "server/client/output.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client::importing {

Target::Target(Endpoints& endpoints) : endpoints_(endpoints) {
    // For the clock any response will do, also an error.
    const Asked asked = endpoints_.ask(make_question({.verb = Verb::status}, {}), Repeat::harmless);
    if (asked.reply.status == 0) {
        throw RequestFailure{asked, {}};
    }
    clock_.emplace(asked.reply);
    const Json cluster = parse_json(asked.reply.body);
    const Json& usage = member_of(cluster, "usage");
    if (const std::uint64_t max_bytes = number_of(usage, "max_bytes"); max_bytes != 0) {
        store_quota_ = Quota{std::nullopt, max_bytes, number_of(usage, "bytes")};
    }
}

std::vector<Quota> Target::token_quotas() {
    const auto has_quota = [](const Json& token) {
        return std::ranges::any_of(member_of(token, "grants"), [](const Json& grant) {
            return number_of(grant, "max_bytes") != 0;
        });
    };
    // This succeeds for administrators, and in a cluster without tokens.
    const Asked listed =
        endpoints_.ask(make_question({.verb = Verb::list_tokens}, {}), Repeat::harmless);
    if (listed.verdict.exit_status == exit_done) {
        const Json list = parse_json(listed.reply.body);
        if (std::ranges::none_of(member_of(list, "tokens"), has_quota)) {
            return {};
        }
    }
    // Only a session shows a token its own grants.
    const Asked session =
        endpoints_.ask({.method = "POST", .target = "/v1/session"}, Repeat::harmless);
    if (session.verdict.exit_status != exit_done) {
        complain("warning: the token's quota was not checked: " + session.verdict.reason);
        return {};
    }
    const Json token = parse_json(session.reply.body);
    std::vector<Quota> quotas;
    for (const Json& grant : member_of(token, "grants")) {
        if (const std::uint64_t max_bytes = number_of(grant, "max_bytes"); max_bytes != 0) {
            const std::string prefix = name_of(grant, "prefix");
            Asked usage = endpoints_.ask(make_question({.verb = Verb::usage, .name = prefix}, {}),
                                         Repeat::harmless);
            if (usage.verdict.exit_status != exit_done) {
                throw RequestFailure{std::move(usage), {}};
            }
            quotas.push_back({prefix, max_bytes, number_of(parse_json(usage.reply.body), "bytes")});
        }
    }
    return quotas;
}

bool Target::is_expired(const Entry& entry) const {
    return entry.expire_ns && !clock_->ttl_until(*entry.expire_ns);
}

std::optional<std::string> Target::ttl_of(const Entry& entry) const {
    if (!entry.expire_ns) {
        return entry.ttl_ns != 0 ? server::format_duration(entry.ttl_ns) : "";
    }
    std::optional<std::string> ttl = clock_->ttl_until(*entry.expire_ns);
    if (ttl && !server::parse_duration(*ttl)) {  // as for the year 9999
        return server::format_duration(server::duration_max_ns);
    }
    return ttl;
}

std::uint64_t Target::count_tied(std::string_view lease, std::string_view prefix) {
    Options options{.verb = Verb::list};
    options.keys_only = true;
    std::uint64_t count = 0;
    // Ends, because each page starts after the one before.
    while (true) {
        server::HttpQuestion question = make_question(options, {});
        question.target += "&lease=";
        server::percent_encode_path(lease, question.target);
        Asked asked = endpoints_.ask(question, Repeat::harmless);
        if (asked.reply.status == 403) {
            if (options.name == prefix) {
                return count;
            }
            options.name = prefix;
            continue;
        }
        if (asked.verdict.exit_status != exit_done) {
            throw RequestFailure{std::move(asked), {}};
        }
        const Json page = parse_json(asked.reply.body);
        count += member_of(page, "values").size();
        const std::string next = name_of(page, "next");
        if (next <= options.after_name) {
            return count;
        }
        options.after_name = next;
    }
}

Asked Target::probe(std::string_view operations) {
    operations.remove_suffix(1);
    return endpoints_.ask(
        make_question({.verb = Verb::transact}, fmt::format("{{\"operations\":[{}]}}", operations)),
        Repeat::harmless);
}

}  // namespace cairn::client::importing
