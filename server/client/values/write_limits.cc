#include "server/client/values/write_limits.h"

#include <set>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/limits.h"
#include "fsm/transaction.h"
#include "server/base/printable.h"
#include "server/base/reason_phrase.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/reason.h"
#include "server/client/session/session.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

Asked foreseen_error(Reason reason, const std::string& detail, std::size_t max_value_bytes = 0) {
    const server::ReasonRow& row = row_of(reason);
    Json problem{{"title", server::reason_phrase(row.status)},
                 {"code", name_of(row.code)},
                 {"reason", row.name}};
    if (max_value_bytes != 0) {
        problem["max_value_bytes"] = max_value_bytes;
    }
    problem.update(Json{{"type", "about:blank"},
                        {"status", row.status},
                        {"detail", detail},
                        {"outcome", "not_applied"}});
    Asked asked{.verdict = {.exit_status = exit_refused, .reason = detail}};
    asked.reply.status = static_cast<unsigned>(row.status);
    asked.reply.body = problem.dump();
    return asked;
}

bool grant_covers(const Json& grant, std::string_view name, bool is_prefix) {
    if (const std::optional<std::string> only = bytes_of(grant, "name")) {
        return !is_prefix && name == *only;
    }
    const std::optional<std::string> end = bytes_of(grant, "to");
    return name.starts_with(name_of(grant, "prefix")) && name >= name_of(grant, "from") &&
           (!end || (name < *end && !(is_prefix && end->starts_with(name))));
}

// Whether a grant covers the name, or all names that start with it.
bool token_grants(const Json& token, std::string_view access, std::string_view name,
                  bool is_prefix = true) {
    return !token.contains("grants") ||
           std::ranges::any_of(token["grants"], [&](const Json& grant) {
               const std::string given = string_of(grant, "access");
               return (given == access || given == "admin" ||
                       (given == "write" && access == "read")) &&
                      grant_covers(grant, name, is_prefix);
           });
}

std::string store_named_in(const Json& object) {
    return object.contains("store") ? string_of(object, "store") : "default";
}

}  // namespace

std::uint64_t stored_bytes(std::string_view name, std::string_view value, std::string_view lease) {
    return name.size() + value.size() + lease.size() + fsm::value_overhead_bytes;
}

WriteLimits::WriteLimits(Endpoints& endpoints)
    : endpoints_(endpoints),
      cluster_(endpoints.ask(GetCluster().http(), Repeat::harmless)),
      status_(parse_json(cluster_.reply.body)),
      clock_(cluster_.reply) {
    if (cluster_.reply.status == 0 || cluster_.reply.status == 401) {
        throw RequestFailure{cluster_, {}};
    }
    token_ = member_of(call(endpoints_, GetIdentity())->all, "token");
}

const NodeClock& WriteLimits::clock() const {
    if (!std::exchange(has_asked_for_time_, true)) {
        const server::HttpReply reply = ask_for_time(endpoints_, token_).reply;
        clock_ = reply.now.empty() ? clock_ : NodeClock(reply);
    }
    return clock_;
}

bool WriteLimits::may_write(std::string_view name, bool is_prefix) const {
    return token_grants(token_, "write", name, is_prefix);
}

std::size_t WriteLimits::max_operations() const {
    return std::clamp<std::size_t>(number_of(status_, "max_operations"),
                                   fsm::small_transaction_operations_max,
                                   fsm::transaction_operations_max);
}

std::optional<std::size_t> WriteLimits::max_value_bytes() const {
    const std::size_t stated = number_of(status_, "max_value_bytes");
    return stated != 0 ? std::optional(stated) : std::nullopt;
}

std::vector<Quota> WriteLimits::quotas() {
    std::vector<Quota> found;
    const auto cluster = call(endpoints_, GetCluster());
    for (const Json& grant : member_of(token_, "grants")) {
        // A token's quota doesn't apply in the other stores that it administers.
        if (!grant.contains("max_bytes") ||
            store_named_in(token_) != store_named_in(cluster->all)) {
            continue;
        }
        const std::string prefix = name_of(grant, "prefix");
        if (const auto usage = call(endpoints_, GetUsage{prefix})) {
            found.push_back(
                {Quota::Owner::token, prefix, number_of(grant, "max_bytes"), usage->bytes});
        } else {
            complain("warning: the token's quota was not checked: " + usage.asked.verdict.reason);
        }
    }
    const Json& usage = member_of(cluster->all, "usage");
    found.push_back(
        {Quota::Owner::store, "", number_of(usage, "max_bytes"), number_of(usage, "bytes")});
    if (usage.contains("max_bytes") && store_named_in(token_) == "default" &&
        token_grants(token_, "admin", "")) {
        Quota& all = found.emplace_back(Quota{.owner = Quota::Owner::cluster});
        const auto list = call(endpoints_, ListStores());
        for (const Json& store : list->stores) {
            all.used_bytes += number_of(store, "bytes");
            // That store has no quota, so it shows the cluster's limit.
            all.max_bytes +=
                string_of(store, "name") == "default" ? number_of(store, "max_bytes") : 0;
        }
    }
    std::erase_if(found, [](const Quota& quota) { return quota.max_bytes == 0; });
    return found;
}

std::vector<std::string> WriteLimits::readable_roots(const std::string& prefix) const {
    std::set<std::string> candidates{prefix};
    for (const Json& grant : member_of(token_, "grants")) {
        candidates.insert(name_of(grant, "prefix"));
    }
    std::vector<std::string> roots;
    for (const std::string& root : candidates) {
        if (root.starts_with(prefix) && token_grants(token_, "read", root) &&
            (roots.empty() || !root.starts_with(roots.back()))) {
            roots.push_back(root);
        }
    }
    return roots;
}

bool WriteLimits::read_comments(const std::string& prefix) {
    // This bounds the time and the memory.
    std::size_t pages_left = 1000;
    for (const std::string& root : readable_roots(prefix)) {
        for (std::optional<std::string> after = ""; after && pages_left > 0; --pages_left) {
            const auto page =
                call(endpoints_,
                     ListValues{
                         .prefix = root, .keys_only = true, .with_details = true, .after = *after});
            for (const Json& value : page->values) {
                if (const std::size_t bytes = string_of(value, "comment").size()) {
                    comment_bytes_[name_of(value)] = bytes;
                }
            }
            after = page->next;
        }
    }
    return !comment_bytes_.empty();
}

std::size_t WriteLimits::comment_bytes(std::string_view name) const {
    const auto found = comment_bytes_.find(name);
    return found == comment_bytes_.end() ? 0 : found->second;
}

Asked forbidden_write(std::string_view name) {
    return foreseen_error(Reason::not_permitted,
                          "Your token doesn't allow writing " + server::in_quotes(name) + ".");
}

Asked oversized_write(std::size_t max_value_bytes) {
    return foreseen_error(
        Reason::value_too_large,
        fmt::format("The value is too large; the limit is {} bytes (--max-value-bytes).",
                    max_value_bytes),
        max_value_bytes);
}

Asked write_over_quota(const Quota& quota, const std::string& detail) {
    return foreseen_error(
        quota.owner == Quota::Owner::token ? Reason::grant_full : Reason::store_full, detail);
}

}  // namespace cairn::client
