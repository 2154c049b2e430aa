#include "server/program/join.h"

#include <algorithm>
#include <charconv>
#include <thread>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/spdlog.h>

#include "raft/core/configuration.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/api/http_client.h"
#include "server/settings/initial_cluster.h"

namespace cairn::server {

namespace {

using std::chrono::steady_clock;

constexpr std::size_t detail_bytes_max = 500;
constexpr unsigned status_unauthorized = 401;
constexpr unsigned status_timeout = 408;
constexpr unsigned status_too_many = 429;
constexpr unsigned status_server_error = 500;

HttpReply ask_once(HttpClient& client, const Endpoint& member, const std::string& body,
                   std::chrono::milliseconds timeout) {
    return client.ask(member,
                      {.method = "POST",
                       .target = "/v1/cluster/members?timeout=5s",
                       .headers = {{"Content-Type", "application/json"}},
                       .body = body},
                      {.timeout = timeout});
}

bool may_succeed_later(unsigned status) {
    return status >= status_server_error || status == status_timeout || status == status_too_many;
}

}  // namespace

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

std::optional<StartRefusal> load_join_access(const ServeOptions& options, HttpAccess& access) {
    access = {.ca = options.peer_ca, .ca_option = "--peer-ca", .trusts_system = true};
    if (!options.admin_token_file.empty()) {
        ParseResult<std::string> token = read_token_file(options.admin_token_file);
        if (!token) {
            return StartRefusal{2, "--admin-token-file: " + token.error().text};
        }
        access.token = *std::move(token);
    }
    return std::nullopt;
}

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
            const ParseResult<Address> address =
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

std::optional<StartRefusal> join_cluster(const ServeOptions& options, raft::Identity& identity,
                                         const JoinPatience& patience) {
    const nlohmann::json request{{"id", options.id}, {"raft", options.own_raft().text()}};
    const std::string body = request.dump();
    const auto give_up_at = steady_clock::now() + patience.altogether;
    const std::string prefix = "can't join the cluster at " + options.join->text();
    HttpAccess access;
    if (std::optional<StartRefusal> refusal = load_join_access(options, access)) {
        return refusal;
    }
    HttpClient client(std::move(access));
    std::string last_failure;
    while (true) {
        const HttpReply attempt = ask_once(client, *options.join, body, patience.attempt);
        std::string failure = attempt.failure;
        if (failure.empty() && (attempt.status == 200 || attempt.status == 201)) {
            failure = parse_join_answer(attempt.body, identity);
            return failure.empty() ? std::nullopt
                                   : std::optional(StartRefusal{2, prefix + ": " + failure});
        }
        if (failure.empty()) {
            failure = problem_detail(attempt);
            if (attempt.status == status_unauthorized) {
                failure += " Set --admin-token-file to the token of an administrator.";
            }
            if (!may_succeed_later(attempt.status)) {
                return StartRefusal{2, prefix + ": " + failure};
            }
        }
        if (attempt.is_final) {
            return StartRefusal{2, prefix + ": " + failure};
        }
        if (steady_clock::now() + patience.pause >= give_up_at) {
            return StartRefusal{1, prefix + ": " + failure};
        }
        if (failure != last_failure) {
            spdlog::warn("{} yet: {}; retrying", prefix, failure);
            last_failure = failure;
        }
        std::this_thread::sleep_for(patience.pause);
    }
}

}  // namespace cairn::server
