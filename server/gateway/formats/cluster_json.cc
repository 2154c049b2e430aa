#include "server/gateway/formats/cluster_json.h"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "server/base/duration.h"
#include "server/base/json_members.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/base/version.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;

// With three decimals at most.
double as_ms(std::int64_t ns) {
    const std::int64_t us = std::max<std::int64_t>(ns, 0) / 1000;
    return static_cast<double>(us) / 1000;
}

Json problems_json(const NodeProblems& problems) {
    Json list = Json::array();
    for (const NodeProblem& problem : problems.all()) {
        Json& json = list.emplace_back();
        json = {{"kind", name_of(problem.kind)}, {"detail", problem.detail}};
        set_unless_default("advice", std::string(advice_for(problem.kind)), json);
    }
    return list;
}

Json member_json(const MemberStatus& member) {
    Json json = {{"id", member.id}, {"raft", member.raft_address}};
    set_unless_default("http", member.http_address, json);
    json["role"] = member.voter ? "voter" : "learner";
    json["state"] = member.state;
    if (member.disk_id != 0) {
        json["disk_id"] = hexadecimal(member.disk_id);
    }
    set_unless_default("disk_problem", member.disk_problem, json);
    set_unless_default("catching_up", member.is_catching_up, json);
    set_if_known("match_index", member.match_index, json);
    set_if_known("lag", member.lag, json);
    if (member.last_contact_ms) {
        json["last_contact_ms"] = std::max<std::int64_t>(*member.last_contact_ms, 0);
    }
    if (member.rtt_ns) {
        json["rtt_ms"] = as_ms(*member.rtt_ns);
    }
    set_if_known("hears", member.hears, json);
    set_if_known("reaches", member.reaches, json);
    set_if_known("max_data_bytes", member.max_data_bytes, json);
    if (member.problems) {
        json["problems"] = problems_json(*member.problems);
    }
    return json;
}

Json upgrade_json(const UpgradeStatus& upgrade, std::int64_t now_utc_ns) {
    Json json = {{"next_version", upgrade.next_version},
                 {"older_members", upgrade.older_members},
                 {"silent_members", upgrade.silent_members}};
    if (upgrade.left_ns) {
        json["finishes_at"] = rfc3339_text((now_utc_ns + *upgrade.left_ns) / ns_per_s * ns_per_s);
    }
    return json;
}

}  // namespace

Json cluster_json(const ClusterStatus& status) {
    Json json = {{"cluster_id", hexadecimal(status.cluster_id)},
                 {"node", status.node},
                 {"state", status.state},
                 {"leader", status.leader},
                 {"term", status.term},
                 {"commit_index", status.commit_index},
                 {"applied_index", status.applied_index},
                 {"last_index", status.last_index},
                 {"snapshot_index", status.snapshot_index},
                 {"ready", status.ready}};
    set_unless_default("store", status.store, json);
    set_unless_default("suspended", status.is_suspended, json);
    if (status.founding_id != 0) {
        json["founding_id"] = hexadecimal(status.founding_id);
    }
    if (!status.ready && !status.not_ready_reason.empty()) {
        json["not_ready_reason"] = status.not_ready_reason;
    }
    json["problems"] = problems_json(status.problems);
    json["version"] = program_version;
    set_unless_default("cluster_version", status.cluster_version, json);
    if (status.upgrade) {
        json["upgrade"] = upgrade_json(*status.upgrade, status.now_utc_ns);
    }
    json["started_at"] = rfc3339_text(status.started_utc_ns);
    if (status.leader_since_utc_ns != 0) {
        json["leader_since"] = rfc3339_text(status.leader_since_utc_ns);
    }
    if (status.disk_ns != 0) {
        json["disk_ms"] = as_ms(status.disk_ns);
    }
    json["usage"] = {{"values", status.data.usage.values}, {"bytes", status.data.usage.bytes}};
    set_if_known("max_bytes", status.data.max_bytes, json["usage"]);
    set_unless_default("short_histories", status.short_histories, json);
    set_unless_default("only_in_memory", status.problems.has(ProblemKind::only_in_memory), json);
    if (const BackupAge& age = status.backup_age; age.is_known) {
        json["backup_age_seconds"] = age.seconds ? Json(*age.seconds) : Json();
    }
    json["members"] = Json::array();
    for (const auto& member : status.members) {
        json["members"].push_back(member_json(member));
    }
    json["removed"] = status.removed;
    set_unless_default("rejoins", status.rejoins, json);
    return json;
}

}  // namespace cairn::server
