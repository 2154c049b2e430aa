// The routes of the cluster and the node: status, health, metrics, members, leadership, snapshots
// and backups.
#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "server/base/address.h"
#include "server/base/digest_field.h"
#include "server/base/json_members.h"
#include "server/base/launcher.h"
#include "server/connections/http/gzip.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/formats/cluster_json.h"
#include "server/gateway/routes/route.h"
#include "server/service/cluster_calls.h"
#include "server/settings/initial_cluster.h"

namespace cairn::server {

// openapi.json with the program's version; made a constant by embed_openapi during the build.
extern const std::string_view openapi_document;

namespace {

HttpResponse compressed_if_accepted(const ApiRequest& request, HttpResponse response) {
    if (accepts_gzip(request.http)) {
        compress(response);
    }
    return response;
}

// ---- status and health

nlohmann::ordered_json with_launcher(nlohmann::ordered_json cluster) {
    static const Launcher launcher = find_launcher();
    cluster["started_by"] = launcher.kind;
    set_unless_default("systemd_unit", launcher.systemd_unit, cluster);
    return cluster;
}

// This node's view, also without a leader.
Awaitable<HttpResponse> get_cluster(ApiRequest& request) {
    const Result<ClusterStatus> status = co_await request.call(GetStatus{{Consistency::local}});
    if (!status) {
        co_return status.error();
    }
    nlohmann::ordered_json json = with_launcher(cluster_json(*status));
    json["max_value_bytes"] = request.service.options().max_value_bytes;
    json["max_operations"] = fsm::transaction_operations_max;
    json["max_txn_ops"] = request.service.options().max_txn_ops;
    json["has_client_ca"] = request.options.has_client_ca;
    json["requires_client_cert"] = request.options.requires_client_cert;
    json["has_etcd"] = request.options.has_etcd ||
                       std::ranges::any_of(status->members, [&](const MemberStatus& member) {
                           return member.id != status->node && !member.etcd_url.empty();
                       });
    json["client_settings"] = nlohmann::ordered_json::parse(request.options.client_settings);
    set_unless_default("cluster_name", request.options.cluster_name, json);
    co_return compressed_if_accepted(request, json_response(json));
}

Awaitable<HttpResponse> get_livez(ApiRequest& /*request*/) {
    co_return HttpResponse("{\"status\":\"ok\"}");
}

HttpResponse readyz_response(const ApiRequest& request, const ClusterStatus& status) {
    if (!status.ready) {
        const std::string& reason = status.not_ready_reason;
        Problem problem =
            passing(Reason::not_ready, reason.empty() ? "This node is not ready." : reason);
        problem.leader = status.leader;
        return problem;
    }
    if (request.http.method == "OPTIONS") {
        HttpResponse response;
        response.status = 204;
        response.add_header("Allow", "GET, HEAD, OPTIONS");
        return response;
    }
    // If every node lacks its audit log, they all stay ready for reads.
    if (const NodeProblem* const audit = status.problems.find(ProblemKind::audit_log_failed)) {
        return json_response({{"status", "ok"}, {"detail", audit->detail}});
    }
    return HttpResponse("{\"status\":\"ok\"}");
}

Awaitable<HttpResponse> get_openapi(ApiRequest& /*request*/) {
    HttpResponse response{std::string(openapi_document)};
    response.add_header("Cache-Control", "no-cache");
    co_return response;
}

// The lines of the metrics with these names, which are separated by commas.
std::string select_metrics(std::string_view text, std::string_view names) {
    const std::string wanted = fmt::format(",{},", names);
    std::string selected;
    for (bool is_wanted = false; !text.empty();) {
        const std::string_view line =
            text.substr(0, std::min(text.find('\n'), text.size() - 1) + 1);
        // Each metric begins with this line.
        if (constexpr std::string_view help = "# HELP "; line.starts_with(help)) {
            const std::string_view name =
                line.substr(help.size(), line.find(' ', help.size()) - help.size());
            is_wanted = wanted.find(fmt::format(",{},", name)) != std::string::npos;
        }
        if (is_wanted) {
            selected += line;
        }
        text.remove_prefix(line.size());
    }
    return selected;
}

Awaitable<HttpResponse> get_metrics(ApiRequest& request) {
    Result<std::string> text = co_await request.call(GetMetrics{});
    if (!text) {
        co_return text.error();
    }
    const std::string& names = request.parameters.metric_names;
    HttpResponse response(names.empty() ? std::move(*text) : select_metrics(*text, names));
    response.content_type = metrics_content_type;
    co_return compressed_if_accepted(request, std::move(response));
}

Awaitable<HttpResponse> get_recent_metrics(ApiRequest& request) {
    Result<std::string> json = co_await request.call(GetMetrics{.is_recent = true});
    if (!json) {
        co_return json.error();
    }
    co_return compressed_if_accepted(request, HttpResponse(std::move(*json)));
}

// ---- leadership and members

Result<TransferLeadership> parse_transfer(const ApiRequest& request) {
    const auto [json, fault, id] = parse_json_body(request.http.body);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    if (json.size() != 1 || !json.contains("id") || id.value_or(0) == 0) {
        return invalid("The body must be {\"id\":N}, with the id of the next leader.");
    }
    return TransferLeadership{*id};
}

Awaitable<HttpResponse> post_leader(ApiRequest& request) {
    const Result<TransferLeadership> transfer = co_await request.parse(parse_transfer);
    if (!transfer) {
        co_return transfer.error();
    }
    const auto transferred = co_await request.call(*transfer);
    if (!transferred) {
        co_return transferred.error();
    }
    co_return json_response({{"leader", transfer->member}});
}

Result<ChangeMember> parse_new_member(const ApiRequest& request) {
    auto [json, fault, id] = parse_json_body(request.http.body);
    erase_nulls(json, {"learner", "disk_id"});
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    if (!json.is_object()) {
        return invalid(
            "The body must be {\"id\":N,\"raft\":\"HOST:PORT\"}; add "
            "\"learner\":true for a member that never votes.");
    }
    for (const auto& [key, value] : json.items()) {
        if (auto problem = check_member(key, {"id", "raft", "learner", "disk_id"})) {
            return *std::move(problem);
        }
    }
    if (!id || *id == 0 || *id > node_id_max) {
        return invalid("\"id\" must be the new member's id, a whole number from 1 to " +
                       std::to_string(node_id_max) + ".");
    }
    const auto raft = json.find("raft");
    if (raft == json.end() || !raft->is_string()) {
        return invalid("\"raft\" must be the new member's Raft address, as \"HOST:PORT\".");
    }
    const Expected<Address> address =
        parse_address(raft->get_ref<const std::string&>(), PortZero::refused);
    if (!address) {
        return invalid("\"raft\": " + address.error().text + ".");
    }
    if (address->is_wildcard()) {
        return invalid("\"raft\" must be an address that other nodes can connect to, not " +
                       shown(address->text()) + ".");
    }
    const auto learner = json.find("learner");
    if (learner != json.end() && !learner->is_boolean()) {
        return invalid("\"learner\" must be true or false.");
    }
    const auto disk = json.find("disk_id");
    const std::uint64_t disk_id =
        disk != json.end() && disk->is_string() ? hexadecimal_id_of(disk->get<std::string>()) : 0;
    if (disk != json.end() && disk_id == 0) {
        return invalid("\"disk_id\" must be 16 hexadecimal digits, not all 0.");
    }
    return ChangeMember{.member = *id,
                        .address = address->text(),
                        .stays_learner = learner != json.end() && learner->get<bool>(),
                        .disk_id = disk_id};
}

Awaitable<HttpResponse> post_member(ApiRequest& request) {
    const Result<ChangeMember> change = co_await request.parse(parse_new_member);
    if (!change) {
        co_return change.error();
    }
    const Result<MemberChanged> changed = co_await request.call(*change);
    if (!changed) {
        co_return changed.error();
    }
    co_return json_response({{"id", change->member},
                             {"raft", change->address},
                             {"cluster", cluster_json(changed->cluster)}},
                            success_status(*changed));
}

Awaitable<HttpResponse> delete_member(ApiRequest& request) {
    const Expected<std::uint64_t> id = parse_node_id(request.name);
    if (!id) {
        co_return invalid("The path must end with a member's id: " + id.error().text + ".");
    }
    ChangeMember change{.member = *id, .remove = true};
    const Result<MemberChanged> changed = co_await request.call(std::move(change));
    if (!changed) {
        co_return changed.error();
    }
    co_return json_response({{"id", *id}, {"cluster", cluster_json(changed->cluster)}});
}

HttpResponse upgrade_response(const ApiRequest& /*request*/, const FinishUpgrade::Answer& done) {
    return json_response({{"cluster_version", done.version}, {"changed", done.is_changed}});
}

// ---- snapshots and backups

HttpResponse snapshot_response(const ApiRequest& /*request*/, const TakeSnapshot::Answer& taken) {
    return json_response({{"index", taken.index}});
}

Awaitable<HttpResponse> get_backup(ApiRequest& request) {
    const Result<CreateBackup::Answer> backup =
        co_await request.call(CreateBackup{request.parameters.read});
    if (!backup) {
        co_return backup.error();
    }
    const Download& download = **backup;
    HttpResponse response;
    response.content_type = "application/octet-stream";
    response.download = *backup;
    response.add_header("Content-Disposition",
                        fmt::format("attachment; filename=\"cairn-{:016x}-{}.backup\"",
                                    download.cluster_id, download.index));
    response.add_header("Repr-Digest", digest_field(download.crc));
    response.add_header("X-Content-Type-Options", "nosniff");
    co_return response;
}

}  // namespace

std::span<const Route> cluster_routes() {
    static constexpr Route routes[] = {
        {"/v1/cluster", "GET, HEAD", Input::timeout, get_cluster, RouteKind::administration},
        {"/v1/cluster/snapshot", "POST", Input::timeout,
         serve_call<default_call<TakeSnapshot>, snapshot_response>, RouteKind::cluster},
        {"/v1/cluster/backup", "GET", Input::read, get_backup, RouteKind::cluster},
        {"/v1/cluster/leader", "POST", Input::timeout | Input::json_body, post_leader,
         RouteKind::cluster},
        {"/v1/cluster/members", "POST", Input::timeout | Input::json_body, post_member,
         RouteKind::cluster},
        {"/v1/cluster/members/{id}", "DELETE", Input::timeout, delete_member, RouteKind::cluster},
        {"/v1/cluster/upgrade", "POST", Input::timeout,
         serve_call<default_call<FinishUpgrade>, upgrade_response>, RouteKind::cluster},
        {"/metrics", "GET, HEAD", Input::timeout | Input::metric_names, get_metrics,
         RouteKind::metrics},
        {"/metrics/recent", "GET, HEAD", Input::timeout, get_recent_metrics, RouteKind::metrics},
        {"/livez", "GET, HEAD", 0, get_livez, RouteKind::liveness, true},
        {"/readyz", "GET, HEAD", Input::timeout,
         serve_call<default_call<CheckHealth>, readyz_response>, RouteKind::readiness, true},
        {"/openapi.json", "GET, HEAD", 0, get_openapi, RouteKind::plain, true},
    };
    return routes;
}

}  // namespace cairn::server
