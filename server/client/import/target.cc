#include "server/client/import/target.h"

#include <cstdlib>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/json_text.h"
#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"
#include "server/client/values/write_limits.h"

namespace cairn::client::importing {

bool Target::is_expired(const Entry& entry) const {
    return entry.expire_ns && !limits_.clock().ttl_until(*entry.expire_ns);
}

std::optional<std::string> Target::ttl_of(const Entry& entry) const {
    if (!entry.expire_ns) {
        return entry.ttl_ns != 0 ? server::format_duration(entry.ttl_ns) : "";
    }
    std::optional<std::string> ttl = limits_.clock().ttl_until(*entry.expire_ns);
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
    operations.pop_back();
    const std::string body = fmt::format("{{\"operations\":[{}]}}", operations);
    Asked asked = endpoints_.ask(Transaction{body}.http(), Repeat::harmless);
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
            const bool has_marks =
                value.is_lock == entry.is_lock &&
                (value.type == entry.type || entry.type == fsm::ValueType::unknown);
            found[entry.name] = {stored_bytes(entry.name, value.bytes, value.lease), value.lease,
                                 expires_alike && has_marks && value.bytes == entry.value &&
                                     value.lease == entry.lease};
        }
    }
}

}  // namespace cairn::client::importing
