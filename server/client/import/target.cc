#include "server/client/import/target.h"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/json_text.h"
#include "server/base/percent.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/value_requests.h"
#include "server/client/import/plan.h"
#include "server/client/terminal/output.h"

namespace cairn::client::importing {

Target::Target(Endpoints& endpoints) : endpoints_(endpoints) {
    // For the clock any response will do, also an error.
    const Asked asked = endpoints_.ask(GetCluster().http(), Repeat::harmless);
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
    if (const auto list = call(endpoints_, ListTokens());
        list && std::ranges::none_of(list->tokens, has_quota)) {
        return {};
    }
    // On older nodes, only a session shows a token its own grants.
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
            auto usage = call(endpoints_, GetUsage{prefix});
            if (!usage) {
                throw RequestFailure{std::move(usage.asked), {}};
            }
            quotas.push_back({prefix, max_bytes, usage->bytes});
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
    ListValues request{.keys_only = true, .lease = std::string(lease)};
    std::uint64_t count = 0;
    // Ends, because each page starts after the one before.
    while (true) {
        auto [asked, page] = call(endpoints_, request);
        if (asked.reply.status == 403) {
            if (request.prefix == prefix) {
                return count;
            }
            request.prefix = prefix;
            continue;
        }
        if (asked.verdict.exit_status != exit_done) {
            throw RequestFailure{std::move(asked), {}};
        }
        count += page.values.size();
        const std::string next = page.next.value_or("");
        if (next <= request.after) {
            return count;
        }
        request.after = next;
    }
}

void Target::look_up(std::span<const Entry> entries, std::map<std::string, ExistingValue>& found) {
    if (entries.empty()) {
        return;
    }
    std::string operations;
    for (const Entry& entry : entries) {
        operations += "{\"get\":{";
        server::append_bytes_member("name", entry.name, operations);
        operations += "}},";
    }
    Asked asked = probe(operations);
    // The values are too large for one response, or the names for one request.
    if ((asked.reply.status == 400 || asked.reply.status == 413) && entries.size() > 1) {
        look_up(entries.first(entries.size() / 2), found);
        look_up(entries.subspan(entries.size() / 2), found);
        return;
    }
    const Json response = parse_json(asked.reply.body);
    const Json& results = member_of(response, "results");
    if (asked.verdict.exit_status == exit_done &&
        (!results.is_array() || results.size() != entries.size())) {
        mark_malformed(asked);
    }
    if (asked.verdict.exit_status != exit_done) {
        throw RequestFailure{std::move(asked), {}};
    }
    for (std::size_t i = 0; i < entries.size(); ++i) {
        const Entry& entry = entries[i];
        if (FoundValue stored; stored.read(results[i])) {
            const auto& [value, expire_ns] = stored;
            // An import sets a TTL, so its expiry is a little later than the file's.
            const bool expires_alike =
                entry.ttl_ns == 0 &&
                std::abs(expire_ns.value_or(0) - entry.expire_ns.value_or(0)) < server::ns_per_s;
            found[entry.name] = {
                stored_bytes(entry.name, value.bytes, value.lease), value.lease,
                expires_alike && value.bytes == entry.value && value.lease == entry.lease};
        }
    }
}

Asked Target::probe(std::string_view operations) {
    operations.remove_suffix(1);
    const std::string body = fmt::format("{{\"operations\":[{}]}}", operations);
    return endpoints_.ask(Transaction{body}.http(), Repeat::harmless);
}

}  // namespace cairn::client::importing
