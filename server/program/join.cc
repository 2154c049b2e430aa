#include "server/program/join.h"

#include <algorithm>
#include <charconv>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "raft/core/configuration.h"
#include "server/base/printable.h"
#include "server/client/api/http_client.h"
#include "server/program/standby.h"
#include "server/settings/initial_cluster.h"
#include "server/settings/options.h"

namespace cairn::server {

namespace {

constexpr std::size_t detail_bytes_max = 500;

// Why a request failed: printable, and of limited length.
std::string problem_detail(const HttpReply& attempt) {
    if (!attempt.failure.empty()) {
        return attempt.failure + ".";
    }
    const nlohmann::json json = nlohmann::json::parse(attempt.body, nullptr, false);
    const bool has_detail =
        json.is_object() && json.contains("detail") && json["detail"].is_string();
    return has_detail ? printable(json["detail"].get<std::string>().substr(0, detail_bytes_max))
                      : "HTTP status " + std::to_string(attempt.status);
}

AdmissionReply failed_admission(const HttpReply& reply) {
    using Kind = AdmissionReply::Kind;
    Kind kind = Kind::rejected;
    if (!reply.failure.empty()) {
        kind = reply.is_final ? Kind::rejected : Kind::no_response;
    } else if (reply.status == 401 || reply.status == 403) {
        kind = Kind::unauthorized;
    } else if ((reply.status == 503 || reply.status == 504) && !reply.is_standby) {
        kind = Kind::no_majority;
    } else if (reply.status >= 500 || reply.status == 408 || reply.status == 429 ||
               reply.is_standby) {
        kind = Kind::no_response;
    }
    return {kind, problem_detail(reply)};
}

HttpReply get_cluster(HttpClient& client, const Endpoint& member) {
    return client.ask(member, {.target = "/v1/cluster"}, {.timeout = std::chrono::seconds(2)});
}

AdmissionReply read_admission(const std::string& body, const LifeSettings& settings) {
    using Kind = AdmissionReply::Kind;
    raft::Identity identity{.node_id = settings.id, .disk_id = settings.disk_id, .joined = true};
    const std::string error = parse_join_answer(body, identity);
    if (!settings.rejoins) {
        return {error.empty() ? Kind::admitted : Kind::rejected, error, identity};
    }
    nlohmann::json cluster =
        error.empty() ? nlohmann::json::parse(body)["cluster"] : nlohmann::json();
    const auto is_self = [&](nlohmann::json member) {
        return member["disk_id"] == hexadecimal(settings.disk_id);
    };
    if (std::none_of(cluster["members"].begin(), cluster["members"].end(), is_self)) {
        return {Kind::rejected, "The cluster has not recorded this node yet."};
    }
    if (cluster["rejoins"].is_number_unsigned()) {
        identity.rejoins = cluster["rejoins"].get<std::uint64_t>();
    }
    return {Kind::admitted, {}, identity};
}

}  // namespace

std::string parse_join_answer(std::string_view body, raft::Identity& identity) {
    std::string foreign = "the response is not from a Cairn node";
    constexpr std::size_t members_max = 2 * raft::voters_max + raft::learners_max;
    std::uint64_t cluster_id = 0;
    std::vector<std::pair<raft::NodeId, std::string>> members;
    bool is_voter = false;
    try {
        const nlohmann::json cluster = nlohmann::json::parse(body).at("cluster");
        const auto& digits = cluster.at("cluster_id").get_ref<const std::string&>();
        const char* end = digits.data() + digits.size();
        const std::from_chars_result read = std::from_chars(digits.data(), end, cluster_id, 16);
        if (read.ec != std::errc() || read.ptr != end || cluster_id == 0) {
            return foreign;
        }
        for (const nlohmann::json& member : cluster.at("members")) {
            const std::uint64_t id = member.at("id").get_ref<const std::uint64_t&>();
            const Expected<Address> address =
                parse_peer_address(member.at("raft").get_ref<const std::string&>());
            const bool twice =
                std::ranges::any_of(members, [id](const auto& known) { return known.first == id; });
            if (id == 0 || id > node_id_max || !address || twice || members.size() == members_max) {
                return foreign;
            }
            members.emplace_back(id, address->text());
            is_voter |=
                id == identity.node_id && member.contains("role") && member["role"] == "voter";
        }
    } catch (const nlohmann::json::exception&) {
        return foreign;
    }
    if (members.empty()) {
        return foreign;
    }
    if (is_voter) {
        return "node " + std::to_string(identity.node_id) +
               " is already a voter of this cluster, with a different data directory; if that one "
               "is lost, start this node with --rejoin";
    }
    identity.cluster_id = cluster_id;
    identity.members = std::move(members);
    return {};
}

JoinStatus get_join_status(HttpClient& client, const Endpoint& address) {
    using Kind = JoinStatus::Kind;
    const HttpReply reply = get_cluster(client, address);
    if (!reply.failure.empty()) {
        return {reply.is_final || reply.may_have_arrived ? Kind::unclear : Kind::nothing,
                reply.failure};
    }
    nlohmann::json json = nlohmann::json::parse(reply.body, nullptr, false);
    if (!json.is_object() || reply.is_standby) {
        return {Kind::nothing, "no member of a cluster is at this address"};
    }
    if (reply.status == 503 || json["term"] == 0) {
        return {Kind::starting};
    }
    raft::Identity shown;  // stays empty if the node shows no members
    parse_join_answer(R"({"cluster":)" + reply.body + "}", shown);
    return {Kind::cluster, {}, members_of(shown.members)};
}

AdmissionReply request_admission(HttpClient& client, const Endpoint& member, const Lifecycle& life,
                                 std::chrono::milliseconds timeout) {
    // Old data is only given up for the cluster that it came from, and --join can lead to another.
    if (const std::optional<raft::Identity>& disk = life.disk()) {
        const HttpReply reply = get_cluster(client, member);
        nlohmann::json json = nlohmann::json::parse(reply.body, nullptr, false);
        if (reply.status != 200 || !json.is_object()) {
            return {AdmissionReply::Kind::no_response, problem_detail(reply)};
        }
        if (json["cluster_id"] != hexadecimal(disk->cluster_id)) {
            return {AdmissionReply::Kind::no_response, "It belongs to another cluster."};
        }
    }
    const LifeSettings& settings = life.settings();
    nlohmann::json request{{"id", settings.id}, {"raft", settings.raft_address}};
    if (settings.rejoins) {
        request["disk_id"] = hexadecimal(settings.disk_id);
    }
    if (settings.stays_learner) {
        request["learner"] = true;
    }
    const HttpReply reply =
        client.ask(member,
                   {.method = "POST",
                    .target = fmt::format("/v1/cluster/members?timeout={}ms", timeout.count()),
                    .headers = {{"Content-Type", "application/json"}},
                    .body = request.dump()},
                   {.timeout = 2 * timeout});
    return reply.failure.empty() && (reply.status == 200 || reply.status == 201)
               ? read_admission(reply.body, settings)
               : failed_admission(reply);
}

}  // namespace cairn::server
