#include "server/program/rejoin.h"

#include <algorithm>
#include <thread>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/spdlog.h>

#include "server/base/random_number.h"
#include "server/program/join.h"
#include "server/program/service_manager.h"

namespace cairn::server {

namespace {

constexpr std::chrono::milliseconds probe_pause{100};
constexpr std::chrono::milliseconds rejoin_pause{500};
// Members that aren't in --initial-cluster get this time to connect before a cluster is created.
constexpr std::chrono::milliseconds bootstrap_delay{1500};
// They need longer if they have to find this node's new address through a DNS cache.
constexpr std::chrono::milliseconds dns_bootstrap_delay{10'000};

void report_standby_alive() {
    notify_service_manager("READY=1\nWATCHDOG=1");
}

class Rejoiner {
 public:
    Rejoiner(const ServeOptions& options, const StandbyOptions& network, HttpAccess access,
             raft::DataDirectory& directory)
        : options_(options),
          directory_(directory),
          standby_(network),
          client_(std::move(access)),
          seeds_(options.seeds) {
        const auto self = std::ranges::find(seeds_, options.id, &InitialMember::id);
        const bool is_listed = self != seeds_.end();
        probe_.from = options.id;
        probe_.is_probe = true;
        probe_.raft_address =
            (is_listed && !options.advertise_raft ? self->raft : options.own_raft()).text();
        probe_.cluster_id = cluster_id_of(seeds_.empty() ? options.founders() : seeds_);
        may_bootstrap_ = !directory.identity() && (is_listed || (seeds_.empty() && !options.join));
        for (const auto& [id, text] : directory.identity().value_or(raft::Identity()).members) {
            const ParseResult<Address> address = parse_address(text, PortZero::refused);
            if (address && !has_member(seeds_, id)) {
                seeds_.push_back({id, *address});
            }
        }
        std::erase_if(seeds_, [&](const InitialMember& seed) { return seed.id == options.id; });
    }

    std::optional<StartRefusal> run() {
        if (const std::string error = standby_.start(); !error.empty()) {
            return StartRefusal{1, error};
        }
        const bool uses_dns = std::ranges::any_of(seeds_, [](const InitialMember& seed) {
            return !seed.raft.is_ip() && !seed.raft.is_loopback();
        });
        const auto delay = uses_dns ? dns_bootstrap_delay : bootstrap_delay;
        auto bootstrap_at = std::chrono::steady_clock::time_point::max();
        while (true) {
            const bool is_due = std::chrono::steady_clock::now() >= bootstrap_at;
            survey();
            standby_.offer_bootstrap(may_bootstrap_ ? probe_.cluster_id : 0);
            if (obstacle_.empty()) {  // the names resolve now, and soon do for other members
                bootstrap_at = std::min(bootstrap_at, std::chrono::steady_clock::now() + delay);
            }
            if (may_bootstrap_ && obstacle_.empty() && is_due) {
                return std::nullopt;
            }
            for (const Endpoint& member : members_) {
                if (request_admission(member)) {
                    return refusal_;
                }
            }
            show_status();
            report_standby_alive();
            std::this_thread::sleep_for(may_bootstrap_ ? probe_pause : rejoin_pause);
        }
    }

 private:
    // Collects the nodes that have a cluster. After the first one, this process never creates one.
    void survey() {
        members_.clear();
        obstacle_.clear();
        is_refused_by_leader_ = false;
        bool is_bootstrapping = false;
        for (const InitialMember& seed : seeds_) {
            report_standby_alive();
            std::string failure;
            const auto reply = standby_.probe(seed.raft, probe_, failure);
            if (reply && reply->empty_node == seed.id) {
                is_bootstrapping = is_bootstrapping || !reply->http_address.empty();
                continue;
            }
            if (reply && reply->empty_node == 0 && !reply->http_address.empty()) {
                add_member(reply->http_address);
            }
            obstacle_ = fmt::format(
                "Node {} at {}: {}.", seed.id, seed.raft.text(),
                !reply ? failure
                : reply->text.empty()
                    ? "it is starting, knows an existing cluster, or has another --initial-cluster"
                    : reply->text);
        }
        if (options_.join && has_cluster_at_join(is_bootstrapping)) {
            may_bootstrap_ = false;
            members_.insert(members_.begin(), *options_.join);
        }
        if (const std::optional<raft::Hello> caller = standby_.last_caller()) {
            may_bootstrap_ = false;
            // Without TLS, anybody can connect and name an address to get the token.
            if (options_.admin_token_file.empty() ||
                (!options_.peer_ca.empty() && !options_.insecure)) {
                add_member(caller->http_address);
            } else if (obstacle_.empty()) {
                obstacle_ = "Set --join to the HTTP address of a member.";
            }
        }
    }

    void add_member(const std::string& http_address) {
        may_bootstrap_ = false;
        const ParseResult<Endpoint> member = parse_endpoint(http_address);
        if (member && std::ranges::count(members_, *member) == 0) {
            members_.push_back(*member);
        }
    }

    HttpReply get_status(const Endpoint& member) {
        report_standby_alive();
        return client_.ask(member, {.target = "/v1/cluster"}, {.timeout = std::chrono::seconds(2)});
    }

    // The address may also lead to a proxy without backends, to a node in standby, or to an initial
    // member that has just begun to create the cluster (`is_bootstrapping`).
    bool has_cluster_at_join(bool is_bootstrapping) {
        const HttpReply reply = get_status(*options_.join);
        if (!reply.failure.empty()) {
            if (reply.is_final || reply.may_have_arrived || !may_bootstrap_) {
                obstacle_ = "--join: " + reply.failure + ".";
            }
            return false;
        }
        nlohmann::json json = nlohmann::json::parse(reply.body, nullptr, false);
        if (!json.is_object() || problem_detail(reply).starts_with(standby_status_prefix)) {
            return false;
        }
        if (!may_bootstrap_ || (reply.status != 503 && json["term"] != 0)) {
            return true;
        }
        if (!is_bootstrapping) {  // it may have begun after its probe
            obstacle_ = "--join: the node at this address is not ready.";
        }
        return false;
    }

    // Old data is only given up for the cluster that it came from.
    bool is_own_cluster(const Endpoint& member) {
        if (!directory_.identity()) {
            return true;
        }
        const HttpReply reply = get_status(member);
        nlohmann::json json = nlohmann::json::parse(reply.body, nullptr, false);
        obstacle_ = reply.status == 200 ? member.text() + " belongs to another cluster."
                                        : problem_detail(reply);
        return json.is_object() &&
               json["cluster_id"] == fmt::format("{:016x}", directory_.identity()->cluster_id);
    }

    // Returns whether the wait is over, with or without `refusal_`.
    bool request_admission(const Endpoint& member) {
        if (!is_own_cluster(member)) {
            return false;
        }
        report_standby_alive();
        const nlohmann::json request{{"id", options_.id},
                                     {"raft", probe_.raft_address},
                                     {"disk_id", fmt::format("{:016x}", disk_id_)}};
        // The leader listens for a running node with this id for two election timeouts.
        const std::chrono::milliseconds timeout(
            std::min(2000 + 4 * options_.election_timeout_ms, 60'000));
        const HttpReply reply =
            client_.ask(member,
                        {.method = "POST",
                         .target = fmt::format("/v1/cluster/members?timeout={}ms", timeout.count()),
                         .headers = {{"Content-Type", "application/json"}},
                         .body = request.dump()},
                        {.timeout = 2 * timeout});
        obstacle_ = (reply.failure.empty() ? "" : member.text() + ": ") + problem_detail(reply);
        is_refused_by_leader_ = is_refused_by_leader_ || reply.status == 409;
        if (reply.status == 401 || reply.status == 403) {
            refusal_ =
                StartRefusal{2, "can't rejoin the cluster at " + member.text() + ": " + obstacle_ +
                                    " Set --admin-token-file to the token of an administrator."};
            return true;
        }
        return (reply.status == 200 || reply.status == 201) && accept_admission(reply.body);
    }

    bool accept_admission(const std::string& body) {
        raft::Identity identity{.node_id = options_.id, .disk_id = disk_id_, .joined = true};
        obstacle_ = "The cluster has not recorded this node yet; its leader may need an upgrade.";
        if (!parse_join_answer(body, identity).empty()) {
            return false;
        }
        nlohmann::json cluster = nlohmann::json::parse(body)["cluster"];
        const auto is_self = [this](nlohmann::json member) {
            return member["disk_id"] == fmt::format("{:016x}", disk_id_);
        };
        if (std::none_of(cluster["members"].begin(), cluster["members"].end(), is_self)) {
            return false;
        }
        if (cluster["rejoins"].is_number_unsigned()) {
            identity.rejoins = cluster["rejoins"].get<std::uint64_t>();
        } else {  // before fsm::rejoin_version, members that lag accept only a repaired node
            identity.replaced_disk_id = disk_id_;
        }
        spdlog::info("the cluster has admitted node {} as a learner{}", options_.id,
                     directory_.identity()
                         ? "; moving its old data to " + directory_.path() + "/before-rejoin"
                         : "");
        if (const std::string error = directory_.rejoin(identity); !error.empty()) {
            refusal_ = StartRefusal{1, error};
        }
        return true;
    }

    void show_status() {
        if (obstacle_.empty()) {
            return;
        }
        standby_.set_status(fmt::format(
            "{} {}{}",
            may_bootstrap_
                ? "It creates one when all nodes of --initial-cluster are running and empty."
                : "It waits until a majority of the voters admits it.",
            obstacle_,
            is_refused_by_leader_ ? ""
                                  : " If most nodes have lost their data, run cairn recover on a "
                                    "node that still has it, or restore a backup."));
    }

    const ServeOptions& options_;
    raft::DataDirectory& directory_;
    Standby standby_;
    HttpClient client_;
    InitialCluster seeds_;  // the nodes to probe
    raft::Hello probe_;
    const std::uint64_t disk_id_ = random_number() | 1U;
    bool may_bootstrap_ = false;
    bool is_refused_by_leader_ = false;  // in this round; a recovery would split that cluster
    std::vector<Endpoint> members_;
    std::string obstacle_;  // the last one of this round
    std::optional<StartRefusal> refusal_;
};

}  // namespace

std::optional<StartRefusal> rejoin_cluster(const ServeOptions& options,
                                           const StandbyOptions& network,
                                           raft::DataDirectory& directory) {
    HttpAccess access;
    if (std::optional<StartRefusal> refusal = load_join_access(options, access)) {
        return refusal;
    }
    return Rejoiner(options, network, std::move(access), directory).run();
}

StartRefusal stay_removed(const StandbyOptions& network) {
    Standby standby(network);
    standby.set_status("It was removed from the cluster. Stop it, or restart it to rejoin.");
    const std::string error = standby.start();
    if (!error.empty()) {
        return {1, error};
    }
    while (true) {
        report_standby_alive();
        std::this_thread::sleep_for(rejoin_pause);
    }
}

}  // namespace cairn::server
