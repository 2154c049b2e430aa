#include "server/client/commands/kubernetes_bootstrap.h"

#include <fstream>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "raft/disk/data_directory.h"
#include "server/base/clock.h"
#include "server/base/printable.h"
#include "server/client/session/bootstrap.h"
#include "server/client/terminal/output.h"
#include "server/settings/options.h"
#include "server/tools/restore_target.h"
#include "server/tools/tools.h"

namespace cairn::client {
namespace {

class BootstrapStep : public ClusterCommand {
    Traits traits() const override {
        return {.chooses_store = false,
                .timeout = std::chrono::minutes(5),
                .timeout_help = "Time to wait for all pods [default 5m]"};
    }
};

class ChartCreateStep final : public BootstrapStep {
    void add_flags(CLI::App& app) override {
        add_option(app, "--remote", "REMOTE", remote_, server::parse_path,
                   "Create nothing unless this remote is known to have no backup");
    }

    int run(Session& session) override {
        if (remote_.empty()) {
            return create_cluster(session);
        }
        return create_cluster(session, [this] {
            const server::RemoteBackup bucket(remote_, std::chrono::minutes(2));
            return objection_to_creation(bucket.state(), bucket.status().error().text);
        });
    }

    std::string remote_;
};

// This step runs before each node starts, but only the last pod restores. An upgrade replaces that
// pod first, and no other until it is ready, so a corrected value always reaches it.
class ChartRestoreStep final : public BootstrapStep {
    using Action = RestoreDecision::Action;
    static constexpr const char* record_name = "restore-request";

    void add_flags(CLI::App& app) override {
        add_details(app, "--endpoint must list all pods, in the order of their numbers.\n\n");
        add_option(app, "REMOTE", "", options_.file, server::parse_path, "The backup").required();
        add_option(app, "--to", "TIME", moment_, any_text, "Time to restore [default the newest]");
        server::add_list(app, "--skip-store", "NAME", options_.skipped_stores, any_text,
                         "Leave out this store");
        add_option(app, "--data-dir", "DIR", options_.data_dir, server::parse_path,
                   "Data directory of this node")
            .required();
        add_option(app, "--id", "ID", options_.id, server::parse_node_id, "Number of this pod")
            .required();
        add_option(app, "--raft", "HOST:PORT", raft_, server::parse_peer_address,
                   "Address of this node for the others")
            .required();
        add_option(app, "--initial-cluster", "LIST", initial_, server::parse_initial_cluster,
                   "That option of the nodes. It begins with the first pod")
            .required();
        add_option(app, "--installation", "TEXT", installation_, any_text,
                   "Refuse data from before the installation that this text identifies");
    }

    void check(const CLI::App& /*app*/) override {
        options_.to = server::parse_moment(moment_, server::system_clock().utc_ns());
        if (!moment_.empty() && !options_.to) {
            throw CLI::ValidationError(
                "--to", server::in_quotes(moment_) + " is not a valid time; correct restore.to");
        }
    }

    std::optional<int> run_locally() const override {
        const std::uint64_t last_id = initial_.front().id + connection().endpoints.size() - 1;
        if (options_.id == last_id) {
            return std::nullopt;
        }
        return printed(fmt::format("Pod {} restores the backup; see its log.\n", last_id));
    }

    int run(Session& session) override {
        RestoreEvidence evidence;
        evidence.request = {options_.file + " " + moment_, installation_};
        evidence.created_cluster_id = fmt::format("{:016x}", server::cluster_id_of(initial_));
        if (const server::Expected<> read = read_volume(evidence); !read) {
            complain(read.error().text);
            return exit_refused;
        }
        const Action action = wait_for_decision(session, evidence);
        if (action == Action::wait || action == Action::refuse) {
            return action == Action::wait ? exit_unavailable : exit_refused;
        }
        if (evidence.own_cluster_id.empty() && !record(evidence.request)) {
            return exit_refused;
        }
        return action == Action::restore ? restore() : exit_done;
    }

    server::Expected<> read_volume(RestoreEvidence& evidence) const {
        std::ifstream file(options_.data_dir + "/" + record_name);
        if (RestoreRequest request;
            std::getline(file, request.source) && std::getline(file, request.installation)) {
            evidence.recorded = request;
        }
        std::optional<raft::Identity> identity;
        const std::string error =
            raft::read_identity(raft::posix_file_system(), options_.data_dir, identity);
        evidence.own_cluster_id = identity ? fmt::format("{:016x}", identity->cluster_id) : "";
        if (!error.empty()) {
            // This removes the files of an interrupted restore, and fails for any other damage.
            RAFT_RETURN_IF_FAILED(
                server::open_restore_target(raft::posix_file_system(), options_.data_dir));
        }
        return {};
    }

    bool record(const RestoreRequest& request) const {
        const raft::IoResult<void> written =
            raft::write_file_atomically(raft::posix_file_system(), options_.data_dir, record_name,
                                        request.source + "\n" + request.installation + "\n");
        if (!written) {
            complain(options_.data_dir + ": " + written.error().message());
        }
        return written.has_value();
    }

    // A restore needs two surveys in a row. As with `cairn init`, members outside of the release
    // get the time between them to contact a pod.
    Action wait_for_decision(Session& session, RestoreEvidence& evidence) const {
        const std::vector others(connection().endpoints.begin(), connection().endpoints.end() - 1);
        const auto end_at = Endpoints::Clock::now() + connection().timeout;
        RestoreDecision decision;
        while (Endpoints::Clock::now() < end_at) {
            if (evidence.own_cluster_id.empty()) {
                evidence.others = survey_nodes(session, others, options_.id);
            }
            const RestoreDecision previous = std::exchange(decision, decide_restore(evidence));
            if (decision.reason != previous.reason) {
                complain(decision.reason);
            }
            if (decision.action == Action::restore ? previous.action == Action::restore
                                                   : decision.action != Action::wait) {
                return decision.action;
            }
            session.endpoints.pause(std::chrono::milliseconds(1500));
        }
        return Action::wait;
    }

    int restore() {
        options_.keep_tokens = true;
        options_.founders = {{options_.id, raft_}};
        for (const server::InitialMember& member : initial_) {
            if (member.id != options_.id) {
                options_.rejoining.push_back(member.id);
            }
        }
        if (server::run_restore(options_) == 0) {
            return exit_done;
        }
        complain(
            "nothing was restored; check bucket.existingSecret, bucket.remote, restore.to and "
            "restore.skipStores, or set restore.enabled=false");
        return exit_refused;
    }

    server::RestoreOptions options_;
    server::Address raft_;
    server::InitialCluster initial_;
    std::string moment_;
    std::string installation_;
};

}  // namespace

void add_bootstrap_commands(CommandSet& commands, CLI::App& kubernetes) {
    commands.add<ChartCreateStep>(kubernetes, "create",
                                  "Create the cluster if all pods and the bucket are empty");
    commands.add<ChartRestoreStep>(kubernetes, "restore",
                                   "Restore the backup on the last pod if all pods are empty");
}

}  // namespace cairn::client
