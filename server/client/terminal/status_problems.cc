#include "server/client/terminal/status_problems.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include <boost/algorithm/string/replace.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

using StatusProblems = std::vector<StatusProblem>;

bool is_silent(const Json& member) {
    return member_of(member, "silent") == true;
}

// Whether another line says the same, and names the cause, the node or the store.
bool is_said_better(const Json& cluster, const Json& member, const std::string& kind) {
    const Json& own = member_of(member, "problems");
    const bool is_full = std::any_of(own.begin(), own.end(), [](const Json& problem) {
        return string_of(problem, "kind") == "disk_full";
    });
    const Json& stores = member_of(cluster, "stores");
    const auto has_store = [&](const auto& has_trouble) {
        return std::any_of(stores.begin(), stores.end(), has_trouble);
    };
    const Json& members = member_of(cluster, "members");
    return (kind == "disk_failing" && is_full) ||
           (kind == "member_unreachable" &&
            std::any_of(members.begin(), members.end(), is_silent)) ||
           (kind == "store_no_leader" &&
            has_store([](const Json& store) { return number_of(store, "leader") == 0; }));
}

StatusProblems problems_of_member(const Json& cluster, const Json& member) {
    StatusProblems problems;
    for (const Json& problem : member_of(member, "problems")) {
        std::string advice = shown(problem, "advice");
        if (member.contains("http")) {
            boost::replace_all(advice, "THIS_NODE", shown(member, "http"));
        }
        if (!is_said_better(cluster, member, string_of(problem, "kind"))) {
            problems.push_back(
                {shown(problem, "detail") + (advice.empty() ? "" : " " + advice), !advice.empty()});
        }
    }
    return problems;
}

// Nodes with the same problem share a line.
void add_node_problems(const Json& cluster, StatusProblems& problems) {
    std::vector<std::pair<StatusProblem, Json>> shared;  // each with the ids of its nodes
    for (const Json& member : member_of(cluster, "members")) {
        if (is_silent(member)) {
            problems.push_back(
                {fmt::format("Node {} doesn't respond. Start it, or check its log and the network.",
                             shown(member, "id"))});
        }
        for (StatusProblem& problem : problems_of_member(cluster, member)) {
            auto found = std::ranges::find(shared, problem.text,
                                           [](const auto& each) { return each.first.text; });
            if (found == shared.end()) {
                found = shared.emplace(found, std::move(problem), Json::array());
            }
            found->second.push_back(member_of(member, "id"));
        }
    }
    for (const auto& [problem, ids] : shared) {
        problems.push_back({fmt::format("Node{} {}: {}", ids.size() == 1 ? "" : "s",
                                        comma_list(ids), problem.text),
                            problem.needs_action});
    }
}

void add_endpoint_problems(const Json& cluster, StatusProblems& problems) {
    for (const Json& other : member_of(cluster, "other_clusters")) {
        problems.push_back({fmt::format(
            "The endpoint {} belongs to another cluster (id {}, founding id {}), so clients may "
            "get different data. Stop one of the two clusters, or correct the endpoints.",
            shown(other, "endpoint"), shown(other, "cluster_id"),
            or_dash(shown(other, "founding_id")))});
    }
    for (const Json& failed : member_of(cluster, "failed_endpoints")) {
        problems.push_back({fmt::format("The endpoint {} fails: {}", shown(failed, "endpoint"),
                                        shown(failed, "reason"))});
    }
}

// Usage is a problem from 80% of the limit on, which is also the alerts' threshold.
void add_capacity_problem(const std::string& subject, const Json& usage, StatusProblems& problems) {
    const std::uint64_t bytes = number_of(usage, "bytes");
    const std::uint64_t max_bytes = number_of(usage, "max_bytes");
    const bool refuses_writes = member_of(usage, "full") == true;
    if (refuses_writes || (max_bytes != 0 && bytes >= max_bytes - max_bytes / 5)) {
        problems.push_back(
            {fmt::format("The {} is {}full: it takes {}.", subject,
                         refuses_writes || bytes >= max_bytes ? "" : "nearly ", use_text(usage))});
    }
}

std::uint64_t free_bytes(const Json& usage) {
    const std::uint64_t max_bytes = number_of(usage, "max_bytes");
    return max_bytes == 0 ? UINT64_MAX : max_bytes - std::min(max_bytes, number_of(usage, "bytes"));
}

void add_store_problems(const Json& cluster, StatusProblems& problems) {
    const Json total = total_usage(cluster);
    add_capacity_problem(cluster.contains("store") ? "store " + shown(cluster, "store") : "cluster",
                         total, problems);
    for (const Json& store : member_of(cluster, "stores")) {
        const std::string subject = "store " + shown(store, "name");
        if (number_of(store, "leader") == 0) {
            problems.push_back({fmt::format("The {} has no leader.", subject)});
        }
        if (const Json& nodes = member_of(store, "damaged_on"); !nodes.empty()) {
            problems.push_back(
                {fmt::format("The {} is damaged on node{} {}; the log there says more.", subject,
                             nodes.size() == 1 ? "" : "s", comma_list(nodes))});
        }
        if (member_of(store, "full") == true && free_bytes(total) < free_bytes(store)) {
            problems.push_back(
                {fmt::format("The {} refuses writes, because the cluster is full.", subject)});
        } else if (!store.contains("suspended")) {
            add_capacity_problem(subject, store, problems);
        }
        if (store.contains("short_history_seconds")) {
            const auto seconds = static_cast<std::int64_t>(std::clamp<std::uint64_t>(
                number_of(store, "short_history_seconds"), 1, UINT32_MAX));
            problems.push_back({fmt::format("The history of the {} reaches back only {}.", subject,
                                            server::format_duration(seconds * server::ns_per_s))});
        }
    }
}

}  // namespace

Json total_usage(const Json& cluster) {
    Json usage = member_of(cluster, "usage");
    const Json& stores = member_of(cluster, "stores");
    if (usage.is_object() && stores.is_array()) {
        for (const char* const key : {"values", "bytes"}) {
            std::uint64_t sum = 0;
            for (const Json& store : stores) {
                sum += number_of(store, key);
            }
            usage[key] = sum;
        }
    }
    return usage;
}

std::vector<StatusProblem> status_problems(const Json& cluster) {
    StatusProblems problems;
    add_endpoint_problems(cluster, problems);
    add_node_problems(cluster, problems);
    add_store_problems(cluster, problems);
    return problems;
}

}  // namespace cairn::client
