#include "server/api/cluster_api.h"

#include <algorithm>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/api/gateway_statistics.h"
#include "server/base/address.h"
#include "server/base/base64.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/base/version.h"
#include "server/http/gzip.h"
#include "server/settings/initial_cluster.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;

void set_body(const Json& json, Exchange& exchange) {
    exchange.response.body = json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

// With three decimals at most.
double as_ms(std::int64_t ns) {
    const std::int64_t us = std::max<std::int64_t>(ns, 0) / 1000;
    return static_cast<double>(us) / 1000;
}

Json member_json(const MemberStatus& member) {
    Json json = {{"id", member.id}, {"raft", member.raft_address}};
    if (!member.http_address.empty()) {
        json["http"] = member.http_address;
    }
    json["role"] = member.voter ? "voter" : "learner";
    json["state"] = member.state;
    if (member.disk_id != 0) {
        json["disk_id"] = hexadecimal(member.disk_id);
    }
    if (member.match_index) {
        json["match_index"] = *member.match_index;
    }
    if (member.lag) {
        json["lag"] = *member.lag;
    }
    if (member.last_contact_ms) {
        json["last_contact_ms"] = std::max<std::int64_t>(*member.last_contact_ms, 0);
    }
    if (member.rtt_ns) {
        json["rtt_ms"] = as_ms(*member.rtt_ns);
    }
    if (member.hears) {
        json["hears"] = *member.hears;
    }
    if (member.reaches) {
        json["reaches"] = *member.reaches;
    }
    return json;
}

// True if the membership didn't change and the response says why.
bool respond_change_refusal(const Operation& operation, Exchange& exchange) {
    if (operation.membership == MembershipOutcome::conflict) {
        ProblemExtras extras;
        extras.status = 409;
        respond_problem(exchange, Code::conflict, operation.error, extras);
        return true;
    }
    if (operation.membership == MembershipOutcome::not_found) {
        respond_problem(exchange, Code::not_found, operation.error);
        return true;
    }
    return false;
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

// RFC 9530: the CRC in network byte order.
std::string digest_field(std::uint32_t crc) {
    std::string bytes;
    for (int shift = 24; shift >= 0; shift -= 8) {
        bytes.push_back(static_cast<char>(crc >> shift));
    }
    std::string field = "crc32c=:";
    append_base64(bytes, field);
    return field + ":";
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
    if (status.founding_id != 0) {
        json["founding_id"] = hexadecimal(status.founding_id);
    }
    if (!status.ready && !status.not_ready_reason.empty()) {
        json["not_ready_reason"] = status.not_ready_reason;
    }
    json["version"] = program_version;
    json["started_at"] = rfc3339_text(status.started_utc_ns);
    if (status.leader_since_utc_ns != 0) {
        json["leader_since"] = rfc3339_text(status.leader_since_utc_ns);
    }
    if (status.disk_ns != 0) {
        json["disk_ms"] = as_ms(status.disk_ns);
    }
    json["members"] = Json::array();
    for (const auto& member : status.members) {
        json["members"].push_back(member_json(member));
    }
    json["removed"] = status.removed;
    return json;
}

Decision decide_cluster(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                        Exchange& exchange) {
    exchange.takes_gzip = accepts_gzip(request);
    begin_operation(exchange, options, Operation::Kind::cluster_status, operation);
    operation.consistency = Consistency::local;
    return Decision::operate;
}

void render_cluster(const Operation& operation, Exchange& exchange) {
    set_body(cluster_json(operation.cluster), exchange);
    if (exchange.takes_gzip) {
        compress(exchange.response);
    }
}

Decision decide_livez(const HttpRequest& /*request*/, const ApiOptions& /*options*/,
                      Operation& /*operation*/, Exchange& exchange) {
    exchange.response.body = "{\"status\":\"ok\"}";
    return Decision::respond;
}

void render_readyz(const Operation& operation, Exchange& exchange) {
    const ClusterStatus& status = operation.cluster;
    if (status.ready) {
        exchange.response.body = "{\"status\":\"ok\"}";
        return;
    }
    ProblemExtras extras;
    extras.leader = status.leader;
    extras.retry_after_s = 1;
    respond_problem(exchange, Code::unavailable,
                    status.not_ready_reason.empty() ? "This node is not ready."
                                                    : std::string_view(status.not_ready_reason),
                    extras);
}

Decision decide_openapi(const HttpRequest& /*request*/, const ApiOptions& /*options*/,
                        Operation& /*operation*/, Exchange& exchange) {
    exchange.response.add_header("Cache-Control", "no-cache");
    exchange.response.body = openapi_document;
    return Decision::respond;
}

Decision decide_metrics(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                        Exchange& exchange) {
    exchange.takes_gzip = accepts_gzip(request);
    return decide_operation<Operation::Kind::metrics>(request, options, operation, exchange);
}

void render_metrics(const Operation& operation, Exchange& exchange) {
    exchange.response.content_type = metrics_content_type;
    const std::string& names = exchange.parameters.metric_names;
    exchange.response.body =
        names.empty() ? operation.piece : select_metrics(operation.piece, names);
    if (exchange.takes_gzip) {
        compress(exchange.response);
    }
}

void render_snapshot(const Operation& operation, Exchange& exchange) {
    if (operation.error.empty()) {
        set_body({{"index", operation.snapshot_index}}, exchange);
    } else {
        respond_problem(exchange, Code::internal, "The snapshot failed: " + operation.error + ".");
    }
}

Decision decide_transfer(const HttpRequest& request, const ApiOptions& options,
                         Operation& operation, Exchange& exchange) {
    if (refuse_content_type(request, exchange)) {
        return Decision::respond;
    }
    std::string fault;
    const nlohmann::json json = parse_json_body(request.body, fault);
    const bool is_valid = json.is_object() && json.size() == 1 && json.contains("id") &&
                          json["id"].is_number_unsigned() && json["id"].get<std::uint64_t>() != 0;
    if (!is_valid) {
        return respond_invalid(exchange,
                               "The body must be {\"id\":N}, with the id of the next leader.");
    }
    begin_operation(exchange, options, Operation::Kind::transfer_leadership, operation);
    operation.member = json["id"].get<std::uint64_t>();
    return Decision::operate;
}

void render_transferred(const Operation& operation, Exchange& exchange) {
    if (operation.error.empty()) {
        set_body({{"leader", operation.member}}, exchange);
    } else {
        respond_problem(exchange, Code::not_found, operation.error);
    }
}

Decision decide_add_member(const HttpRequest& request, const ApiOptions& options,
                           Operation& operation, Exchange& exchange) {
    if (refuse_content_type(request, exchange)) {
        return Decision::respond;
    }
    std::string fault;
    const nlohmann::json json = parse_json_body(request.body, fault);
    if (!fault.empty()) {
        return respond_invalid(exchange, "The body " + fault + ".");
    }
    if (!json.is_object()) {
        return respond_invalid(exchange,
                               "The body must be {\"id\":N,\"raft\":\"HOST:PORT\"}; add "
                               "\"learner\":true for a member that never votes.");
    }
    for (const auto& [key, value] : json.items()) {
        if (key != "id" && key != "raft" && key != "learner") {
            return respond_invalid(exchange, "The body has an unknown member " + shown(key) +
                                                 "; supported: id, raft, learner.");
        }
    }
    const auto id = json.find("id");
    if (id == json.end() || !id->is_number_unsigned() || id->get<std::uint64_t>() == 0 ||
        id->get<std::uint64_t>() > node_id_max) {
        return respond_invalid(exchange,
                               "\"id\" must be the new member's id, a whole number from 1 to " +
                                   std::to_string(node_id_max) + ".");
    }
    const auto raft = json.find("raft");
    if (raft == json.end() || !raft->is_string()) {
        return respond_invalid(exchange,
                               "\"raft\" must be the new member's Raft address, as \"HOST:PORT\".");
    }
    const ParseResult<Address> address =
        parse_address(raft->get_ref<const std::string&>(), PortZero::refused);
    if (!address) {
        return respond_invalid(exchange, "\"raft\": " + address.error().text + ".");
    }
    if (address->is_wildcard()) {
        return respond_invalid(exchange,
                               "\"raft\" must be an address that other nodes can connect to, not " +
                                   shown(address->text()) + ".");
    }
    const auto learner = json.find("learner");
    if (learner != json.end() && !learner->is_boolean()) {
        return respond_invalid(exchange, "\"learner\" must be true or false.");
    }
    begin_operation(exchange, options, Operation::Kind::add_member, operation);
    operation.member = id->get<std::uint64_t>();
    operation.member_address = address->text();
    operation.stays_learner = learner != json.end() && learner->get<bool>();
    return Decision::operate;
}

void render_member_added(const Operation& operation, Exchange& exchange) {
    if (respond_change_refusal(operation, exchange)) {
        return;
    }
    exchange.response.status = operation.membership == MembershipOutcome::done ? 201 : 200;
    set_body({{"id", operation.member},
              {"raft", operation.member_address},
              {"cluster", cluster_json(operation.cluster)}},
             exchange);
}

Decision decide_remove_member(const HttpRequest& /*request*/, const ApiOptions& options,
                              Operation& operation, Exchange& exchange) {
    const ParseResult<std::uint64_t> id = parse_node_id(exchange.name);
    if (!id) {
        return respond_invalid(exchange,
                               "The path must end with a member's id: " + id.error().text + ".");
    }
    begin_operation(exchange, options, Operation::Kind::remove_member, operation);
    operation.member = *id;
    return Decision::operate;
}

void render_member_removed(const Operation& operation, Exchange& exchange) {
    if (!respond_change_refusal(operation, exchange)) {
        set_body({{"id", operation.member}, {"cluster", cluster_json(operation.cluster)}},
                 exchange);
    }
}

void render_backup(const Operation& operation, Exchange& exchange) {
    if (!operation.download) {
        respond_problem(exchange, Code::internal, "The backup failed: " + operation.error + ".");
        return;
    }
    const Download& download = *operation.download;
    HttpResponse& response = exchange.response;
    response.content_type = "application/octet-stream";
    response.later_bytes = download.bytes;
    response.add_header("Content-Disposition",
                        fmt::format("attachment; filename=\"cairn-{:016x}-{}.backup\"",
                                    download.cluster_id, download.index));
    response.add_header("Repr-Digest", digest_field(download.crc));
    response.add_header("X-Content-Type-Options", "nosniff");
}

}  // namespace cairn::server
