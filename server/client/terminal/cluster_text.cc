#include "server/client/terminal/cluster_text.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>

#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/terminal/status_problems.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

struct NewestFirst {
    bool operator()(const std::string& a, const std::string& b) const {
        return ::strverscmp(a.c_str(), b.c_str()) > 0;
    }
};

// "0.2.0 on node 1; 0.1.0 on nodes 2, 3"
std::string versions_text(const Json& members) {
    std::map<std::string, std::string, NewestFirst> nodes;  // ids by version
    for (const Json& member : members) {
        std::string& ids = nodes[shown(member, "version")];
        ids += (ids.empty() ? "" : ", ") + shown(member, "id");
    }
    std::string text;
    for (const auto& [version, ids] : nodes) {
        const char* const node = ids.contains(',') ? "nodes " : "node ";
        text += fmt::format("{}{} on {}", text.empty() ? "" : "; ",
                            version.empty() ? "unknown" : version,
                            nodes.size() == 1 ? "all members" : node + ids);
    }
    return text;
}

bool has_old_data(const Json& member) {
    const Json& problems = member_of(member, "problems");
    return std::any_of(problems.begin(), problems.end(),
                       [](const Json& each) { return string_of(each, "kind") == "old_data"; });
}

// Whether the version rises without a delay, as soon as a member with this release leads.
bool awaits_served_version(const Json& cluster) {
    const Json& members = member_of(cluster, "members");
    return has_old_data(cluster) || std::any_of(members.begin(), members.end(), has_old_data);
}

// Lines of the status; none while the node doesn't know the cluster version.
std::string upgrade_text(const Json& cluster) {
    if (awaits_served_version(cluster)) {
        return "upgrade  the cluster version rises as soon as a node with the new release leads\n";
    }
    const std::string version = shown(cluster, "cluster_version");
    const Json& upgrade = member_of(cluster, "upgrade");
    if (!upgrade.is_object()) {
        return version.empty() ? ""
                               : "upgrade  none in progress; cluster version " + version + "\n";
    }
    std::string text = fmt::format(
        "upgrade  from cluster version {} to {}; you can go back until {}\n", version,
        shown(upgrade, "next_version"),
        upgrade.contains("finishes_at") ? shown(upgrade, "finishes_at") : "it is finished");
    for (const auto& [field, why] : {std::pair("older_members", "runs an older release"),
                                     std::pair("silent_members", "doesn't respond")}) {
        for (const Json& member : member_of(upgrade, field)) {
            text += fmt::format("         it waits for node {}, which {}\n", member.dump(), why);
        }
    }
    return text + "         once all members run the new release, cairn upgrade finish ends it\n";
}

// Which member can be restarted without an outage: the oldest version first, the leader last.
std::string restart_text(const Json& cluster) {
    constexpr std::uint64_t lag_max = 1'000;  // under load, it is never 0
    const Json& members = member_of(cluster, "members");
    if (awaits_served_version(cluster)) {
        return "wait until the cluster version has risen";
    }
    const Json* next = nullptr;
    std::size_t voters = 0;
    const auto is_before = [](const Json& a, const Json& b) {
        const int order =
            ::strverscmp(string_of(a, "version").c_str(), string_of(b, "version").c_str());
        return order < 0 || (order == 0 && string_of(b, "state") == "leader");
    };
    for (const Json& member : members) {  // the others may be waiting for it
        if (string_of(member, "version").empty()) {
            return fmt::format("wait until node {} is ready", shown(member, "id"));
        }
    }
    bool is_mixed = false;
    for (const Json& member : members) {
        if (member_of(member, "ready") != true || member_of(member, "catching_up") == true ||
            number_of(member, "lag") > lag_max) {
            return fmt::format("wait until node {} is ready", shown(member, "id"));
        }
        is_mixed = is_mixed || member_of(member, "version") != members[0]["version"];
        voters += string_of(member, "role") == "voter" ? 1 : 0;
        if (next == nullptr || is_before(member, *next)) {
            next = &member;
        }
    }
    for (const Json& store : member_of(cluster, "stores")) {
        if (number_of(store, "leader") == 0 || store.contains("damaged_on")) {
            return fmt::format("wait until the store {} {}", shown(store, "name"),
                               store.contains("damaged_on") ? "is repaired" : "has a leader");
        }
    }
    return next == nullptr
               ? "-"
               : fmt::format(
                     "{}node {}{}",
                     is_mixed ? "next is " : "not needed; a rolling restart would begin with ",
                     shown(*next, "id"), voters < 3 ? "; requests fail until it is back" : "");
}

// Which voters the limit comes from, unless all have the same.
std::string limit_origin_text(const Json& members, std::uint64_t max_bytes) {
    std::string ids;
    bool is_mixed = false;
    for (const Json& member : members) {
        const std::uint64_t own_bytes = number_of(member, "max_data_bytes");
        if (string_of(member, "role") == "voter" && own_bytes == max_bytes) {
            ids += (ids.empty() ? "" : ", ") + shown(member, "id");
        } else if (string_of(member, "role") == "voter") {
            is_mixed = is_mixed || own_bytes != 0;
        }
    }
    const char* const node = ids.contains(',') ? "nodes" : "node";
    return is_mixed && !ids.empty() ? fmt::format("; the limit is that of {} {}", node, ids) : "";
}

std::string data_text(const Json& cluster) {
    const Json usage = total_usage(cluster);
    const std::uint64_t max_bytes = number_of(usage, "max_bytes");
    return fmt::format(
        "data     {}, {} value{}{}\n", use_text(usage), shown(usage, "values"),
        number_of(usage, "values") == 1 ? "" : "s",
        max_bytes == 0 ? "" : limit_origin_text(member_of(cluster, "members"), max_bytes));
}

// A line of the status: the oldest backup, and the stores without one. Empty if that isn't known.
std::string backup_age_text(const Json& cluster) {
    constexpr std::size_t names_max = 10;
    const bool has_stores = member_of(cluster, "stores").is_array();
    std::optional<std::pair<std::uint64_t, std::string>> oldest;
    Json never = Json::array();
    std::size_t more = 0;
    for (const Json& store : has_stores ? member_of(cluster, "stores") : Json::array({cluster})) {
        if (member_of(store, "backup_age_seconds").is_number()) {
            oldest =
                std::max(oldest, std::optional(std::pair(number_of(store, "backup_age_seconds"),
                                                         shown(store, "name"))));
        } else if (store.contains("backup_age_seconds") && never.size() < names_max) {
            never.push_back(shown(store, "name"));
        } else if (store.contains("backup_age_seconds")) {
            ++more;
        }
    }
    if (!oldest) {
        return never.empty() ? "" : "backup   never backed up\n";
    }
    const auto seconds =
        static_cast<std::int64_t>(std::clamp<std::uint64_t>(oldest->first, 1, UINT32_MAX));
    return fmt::format("backup   {} old{}{}{}\n",
                       server::format_duration(seconds * server::ns_per_s),
                       has_stores ? " (the oldest, of the store " + oldest->second + ")" : "",
                       never.empty() ? "" : "; never backed up: " + comma_list(never),
                       more == 0 ? "" : fmt::format(" and {} more", more));
}

std::string store_state_text(const Json& store) {
    const Json& move = member_of(store, "move");
    const std::string stage = string_of(move, "stage");
    const std::string other =
        string_of(move, "endpoint").empty() ? "another cluster" : shown(move, "endpoint");
    return !store.contains("suspended") ? "serving"
           : stage == "leaving"         ? "suspended, moving to " + other
           : stage == "left"            ? "suspended, moved to " + other
           : stage == "unknown"         ? "suspended, may have moved"
           : stage == "arriving"        ? "suspended, moving here from " + other
                                        : "suspended";
}

std::string problems_text(const Json& cluster) {
    std::string text;
    for (const StatusProblem& problem : status_problems(cluster)) {
        text += "problem  " + problem.text + "\n";
    }
    return text;
}

}  // namespace

std::string members_text(const Json& cluster) {
    Rows rows{{"ID", "ROLE", "STATE", "RAFT", "HTTP", "MATCH", "LAG", "LAST CONTACT"}};
    for (const Json& member : member_of(cluster, "members")) {
        const std::string contact_ms = shown(member, "last_contact_ms");
        rows.push_back({shown(member, "id"), shown(member, "role"), shown(member, "state"),
                        or_dash(shown(member, "raft")), or_dash(shown(member, "http")),
                        or_dash(shown(member, "match_index")), or_dash(shown(member, "lag")),
                        contact_ms.empty() ? "-" : contact_ms + " ms ago"});
    }
    return table(rows);
}

std::string stores_text(const Json& stores) {
    const bool has_suspended = std::any_of(stores.begin(), stores.end(), [](const Json& store) {
        return store.contains("suspended");
    });
    Rows rows{{"NAME", "LEADER", "VALUES", "SIZE", has_suspended ? "STATE" : ""}};
    for (const Json& store : stores) {
        rows.push_back({shown(store, "name"),
                        number_of(store, "leader") == 0 ? "none" : shown(store, "leader"),
                        shown(store, "values"), use_text(store),
                        has_suspended ? store_state_text(store) : ""});
    }
    return table(rows);
}

std::string cluster_label(const Json& cluster) {
    const std::string name = shown(cluster, "cluster_name");
    return (name.empty() ? "" : name + ", id ") + shown(cluster, "cluster_id");
}

std::string access_text(const Json& token) {
    std::string access;
    for (const Json& grant : member_of(token, "grants")) {
        const std::optional<std::string> prefix = bytes_of(grant, "prefix");
        access += (access.empty() ? "" : ", ") + shown(grant, "access") +
                  (prefix ? " " + server::in_quotes(*prefix) : "");
        for (const std::string key : {"name", "from", "to"}) {  // the ranges of a user
            if (const std::optional<std::string> name = bytes_of(grant, key)) {
                access += " " + key + " " + server::in_quotes(*name);
            }
        }
        if (const std::uint64_t max_bytes = number_of(grant, "max_bytes"); max_bytes != 0) {
            access += " up to " + server::byte_size_text(max_bytes);
        }
    }
    if (const std::string common_name = string_of(token, "certificate"); !common_name.empty()) {
        access += "; certificate " + server::in_quotes(common_name, common_name.size());
    }
    if (const Json& claims = member_of(token, "claims"); claims.is_object()) {
        access += "; for " + shown(token, "issuer") + " with";
        for (const auto& claim : claims.items()) {
            const std::string value = string_of(claims, claim.key().c_str());
            access +=
                " " + server::printable(claim.key()) + "=" + server::in_quotes(value, value.size());
        }
    }
    if (member_of(token, "signed_in") == true) {
        access += access.empty() ? "nothing; signed in" : "; signed in";
    }
    return access;
}

std::string tokens_text(const Json& tokens) {
    Rows rows{{"ID", "NAME", "EXPIRES", "LAST USED", "ACCESS"}};
    for (const Json& token : tokens) {
        rows.push_back({shown(token, "id"), shown(token, "name"), or_dash(shown(token, "expire")),
                        or_dash(shown(token, "last_used")), access_text(token)});
    }
    return table(rows);
}

std::string status_text(const Json& cluster) {
    const std::uint64_t leader = number_of(cluster, "leader");
    const std::string store = shown(cluster, "store");
    const Json& stores = member_of(cluster, "stores");
    const std::string founding_id = string_of(cluster, "founding_id");
    return fmt::format(
               "cluster  {}{}\n{}"
               "leader   {}, term {}\n"
               "seen by  node {} ({}, {})\n{}"
               "log      last index {}, committed {}, applied {}\n{}"
               "version  {}\n"
               "restart  {}\n{}\n",
               cluster_label(cluster),
               founding_id.empty() ? "" : ", founding id " + shown(cluster, "founding_id"),
               store.empty() ? "" : "store    " + store + "\n",
               leader == 0 ? "none" : fmt::format("node {}", leader), shown(cluster, "term"),
               shown(cluster, "node"), shown(cluster, "state"),
               member_of(cluster, "ready") == true ? "ready" : "not ready", problems_text(cluster),
               shown(cluster, "last_index"), shown(cluster, "commit_index"),
               shown(cluster, "applied_index"), data_text(cluster) + backup_age_text(cluster),
               versions_text(member_of(cluster, "members")), restart_text(cluster),
               upgrade_text(cluster)) +
           members_text(cluster) + (stores.is_array() ? "\n" + stores_text(stores) : "");
}

}  // namespace cairn::client
