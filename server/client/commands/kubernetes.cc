// `cairn kubernetes`: the hooks and the probe of the Helm chart.
#include <algorithm>
#include <filesystem>
#include <optional>

#include <boost/algorithm/hex.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/clock.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/kubernetes/bootstrap.h"
#include "server/client/kubernetes/pod_restore.h"
#include "server/client/kubernetes/rollout.h"
#include "server/client/session/cluster_creation.h"
#include "server/client/session/members.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/output.h"
#include "server/settings/initial_cluster.h"
#include "server/settings/options.h"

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
            return check_bucket_for_creation(bucket.state(), bucket.status().error().text);
        });
    }

    std::string remote_;
};

// This step runs before each node starts, but only the last pod restores. An upgrade replaces that
// pod first, and no other until it is ready, so a corrected value always reaches it.
class ChartRestoreStep final : public BootstrapStep {
    void add_flags(CLI::App& app) override {
        add_details(app, "--endpoint must list all pods, in the order of their numbers.\n\n");
        add_option(app, "REMOTE", "", options_.restore.file, server::parse_path, "The backup")
            .required();
        add_option(app, "--to", "TIME", options_.moment, any_text,
                   "Time to restore [default the newest]");
        add_option(app, "--in-doubt", "earlier|later", options_.restore.in_doubt,
                   server::parse_in_doubt, "Which moment to take if --to has two meanings");
        app.add_flag("--keep-tokens", options_.restore.keep_tokens,
                     "Keep the backup's tokens and users [default without --to]");
        app.add_flag("--drop-tokens", options_.restore.drop_tokens, "Leave them out")
            ->excludes("--keep-tokens");
        server::add_list(app, "--skip-store", "NAME", options_.restore.skipped_stores, any_text,
                         "Leave out this store");
        add_option(app, "--data-dir", "DIR", options_.restore.data_dir, server::parse_path,
                   "Data directory of this node")
            .required();
        add_option(app, "--id", "ID", options_.restore.id, server::parse_node_id,
                   "Number of this pod")
            .required();
        add_option(app, "--raft", "HOST:PORT", options_.raft, server::parse_peer_address,
                   "Address of this node for the others")
            .required();
        add_option(app, "--initial-cluster", "LIST", options_.initial,
                   server::parse_initial_cluster,
                   "That option of the nodes. It begins with the first pod")
            .required();
        add_option(app, "--installation", "TEXT", options_.installation, any_text,
                   "Refuse data from before the installation that this text identifies");
    }

    void check(const CLI::App& /*app*/) override {
        options_.restore.to =
            server::parse_moment(options_.moment, server::system_clock().utc_ns());
        // The pod's time zone is not the user's, so a local time needs its offset.
        if (!options_.restore.to) {
            options_.restore.to = server::parse_printed_time(options_.moment);
        }
        if (!options_.moment.empty() && !options_.restore.to) {
            throw CLI::ValidationError("--to", server::in_quotes(options_.moment) +
                                                   " is not a valid time; correct restore.to");
        }
    }

    std::optional<int> run_locally() const override {
        const std::uint64_t last_id =
            options_.initial.front().id + connection().endpoints.size() - 1;
        if (options_.restore.id == last_id) {
            return std::nullopt;
        }
        return printed(fmt::format("Pod {} restores the backup; see its log.\n", last_id));
    }

    int run(Session& session) override { return restore_on_pod(options_, session); }

    PodRestoreOptions options_;
};

class UpgradeHook : public ClusterCommand {
 protected:
    using Clock = Endpoints::Clock;

    Traits traits() const override {
        return {.chooses_store = false,
                .timeout = std::chrono::seconds(15),
                .timeout_help = "Time to wait for a healthy cluster [default 15s]"};
    }

    void add_flags(CLI::App& app) override {
        add_option(app, "--domain", "DOMAIN", pods_.domain, any_text,
                   "Domain of the pods. Other members are left alone")
            .required();
        add_option(app, "--first-id", "ID", pods_.first_id, server::parse_node_id,
                   "Number of the first pod [default 1]");
        add_option(app, "--replicas", "COUNT", pods_.replicas,
                   server::whole_number<std::uint64_t>(1, 62), "Number of pods after the upgrade")
            .required();
    }

    const PodRange& pods() const { return pods_; }

    // Returns the exit status. It succeeds once only the members that stay are left.
    int remove_members(Session& session, bool only_stopped) const {
        // Helm waits for five minutes.
        const Clock::time_point end_at = Clock::now() + std::chrono::minutes(4);
        for (; Clock::now() < end_at; session.endpoints.pause(std::chrono::seconds(1))) {
            const auto cluster = call(session.endpoints, GetCluster());
            if (!cluster) {
                if (const int status = fail(session, cluster.asked); status != exit_unavailable) {
                    return status;
                }
                continue;
            }
            const RolloutMembers members = rollout_members(complete_view(session, cluster), pods_);
            const auto member = std::ranges::find(members, true, &RolloutMember::leaves);
            if (member == members.end()) {
                return exit_done;
            }
            if (only_stopped && member->is_reachable) {
                complain(fmt::format("waiting for node {} to stop", member->id));
                continue;
            }
            const auto removed = call(session.endpoints, RemoveMember{member->id});
            complain(removed ? fmt::format("removed node {}", member->id)
                             : fmt::format("can't remove node {} yet: {}", member->id,
                                           removed.asked.verdict.reason));
        }
        complain("can't confirm that only the remaining pods are members; repeat the upgrade");
        return exit_unknown;
    }

 private:
    PodRange pods_;
};

class PreUpgradeHook final : public UpgradeHook {
    void add_flags(CLI::App& app) override {
        UpgradeHook::add_flags(app);
        add_option(app, "--checksum", "TEXT", checksum_, any_text,
                   "Checksum of the pod template after the upgrade")
            .required();
        add_option(app, "--applied", "COUNT:TEXT", applied_, any_text,
                   "Number of pods and that checksum before the upgrade, if they are known");
        add_option(app, "--token-sha256", "HEX", token_sha256_, any_text,
                   "Digest of the token that Helm will write to the secret of --token-file");
        server::add_list(app, "--pods", "URL", pod_endpoints_, server::parse_endpoint,
                         "Addresses of the pods, which also respond while they aren't ready");
        app.add_flag("--installed", is_installed_, "The release is known to exist");
        add_option(app, "--restore", "TEXT", restore_, any_text,
                   "Checksum of the restore that the upgrade asks for");
        server::add_list(app, "--applied-restore", "TEXT", applied_restores_, any_text,
                         "That checksum before the upgrade, and after the last one that finished");
    }

    std::optional<int> run_locally() const override {
        // Kubernetes leaves $(NAME) in place if the variable doesn't exist.
        const std::uint64_t applied_replicas = std::strtoull(applied_.c_str(), nullptr, 10);
        const auto is_missing = [](const std::string& path) {
            std::error_code unknown;  // a later read of the file reports the error
            return !path.empty() && !std::filesystem::exists(path, unknown) && !unknown;
        };
        // Argo CD also runs this hook before the installation.
        if (applied_replicas == 0 &&
            (is_missing(connection().ca) || is_missing(connection().token_file))) {
            return printed("The cluster's secrets don't exist yet; nothing was checked.\n");
        }
        if (overwrites_token()) {
            complain(
                "this revision would overwrite the administrator's token with an older one; use "
                "helm upgrade with its values instead");
            return exit_refused;
        }
        if (!restarts_pods() && applied_replicas <= pods().replicas) {
            return printed("No pod stops.\n");
        }
        return std::nullopt;
    }

    bool restarts_pods() const { return !applied_.ends_with(":" + checksum_); }

    // An older chart hasn't recorded its restore. The last pod then checks its own volume.
    bool starts_restore() const {
        return !restore_.empty() && !applied_restores_.empty() &&
               !applied_restores_.front().starts_with("$(") &&
               std::ranges::count(applied_restores_, restore_) == 0;
    }

    bool overwrites_token() const {
        const auto token = server::read_token_file(connection().token_file);
        return token && !token_sha256_.empty() &&
               boost::algorithm::hex_lower(server::token_hash(*token)) != token_sha256_;
    }

    // One response that names a leader outweighs any number of requests that found none.
    int run(Session& session) override {
        if (starts_restore() && survey_pods(session).has_cluster) {
            complain(restore_refusal("the pods already have a cluster"));
            return exit_refused;
        }
        const Clock::time_point end_at = Clock::now() + session.connection.timeout;
        std::optional<std::string> objection;
        std::string table;
        for (; Clock::now() < end_at; session.endpoints.pause(std::chrono::milliseconds(500))) {
            const auto cluster = call(session.endpoints, GetCluster());
            if (!cluster && cluster.status() != exit_unavailable) {
                const int status = fail(session, cluster.asked);
                complain("to change the token or the CA, follow the steps in the manual");
                return status;
            }
            if (!cluster || number_of(cluster->all, "leader") == 0) {
                continue;
            }
            const Json view = complete_view(session, cluster);
            const RolloutMembers members = rollout_members(view, pods());
            table = members_text(view);
            objection = objection_to_removal(members);
            if (!objection && restarts_pods()) {
                objection = objection_to_restart(members);
            }
            if (!objection) {
                return printed(table, remove_members(session, false));
            }
        }
        if (!objection) {
            return judge_without_leader(session);
        }
        complain(*objection);
        return printed(table, exit_refused);
    }

    NodeSurvey survey_pods(Session& session) const {
        return survey_nodes(session,
                            pod_endpoints_.empty() ? connection().endpoints : pod_endpoints_);
    }

    // A Service without ready pods looks like a blocked network, so a pod must confirm the outage.
    int judge_without_leader(Session& session) const {
        const NodeSurvey survey = survey_pods(session);
        if (survey.has_response && !survey.has_leader) {
            return printed(
                "No node is ready; allowing the upgrade, which may repair that. Afterwards, delete "
                "the pods that are still broken.\n");
        }
        if (!survey.has_response && !is_installed_ && applied_.starts_with("$(")) {
            return printed("The release isn't installed yet; nothing was checked.\n");
        }
        complain(fmt::format(
            "can't check the cluster: {}. If a NetworkPolicy blocks this Job, allow it to reach "
            "port 8080 of the nodes. To go on without the check, pass --no-hooks to Helm, or set "
            "upgradeHooks.enabled=false",
            survey.has_response ? "it has a leader, but its Service doesn't respond"
                                : "no node responds (" + survey.obstacle.value_or("") + ")"));
        return exit_refused;
    }

    std::vector<server::Endpoint> pod_endpoints_;
    bool is_installed_ = false;
    std::string restore_;
    std::vector<std::string> applied_restores_;
    std::string checksum_;
    std::string applied_;
    std::string token_sha256_;
};

// A removed member has rejoined if it restarted before its pod was deleted.
class PostUpgradeHook final : public UpgradeHook {
    int run(Session& session) override { return remove_members(session, true); }
};

class BackupProbe final : public Command {
    void declare(CLI::App& app) override {
        add_option(app, "FILE", "", path_, server::parse_path, "The backup's --stamp-file")
            .required();
        add_option(app, "--interval", "DURATION", interval_, duration_up_to(std::chrono::days(365)),
                   "The backup's --after-interval. It may be five minutes late [default 1m]");
    }

    int execute() override {
        std::error_code error;
        const auto saved_at = std::filesystem::last_write_time(path_, error);
        if (error) {
            complain("the backup hasn't saved all stores yet; see its log");
            return exit_unavailable;
        }
        const auto age = std::chrono::file_clock::now() - saved_at;
        return printed(fmt::format("the backup is {} s old\n", age / std::chrono::seconds(1)),
                       age <= interval_ + std::chrono::minutes(5) ? exit_done : exit_unavailable);
    }

    std::string path_;
    std::chrono::milliseconds interval_ = std::chrono::minutes(1);
};

}  // namespace

void add_kubernetes_commands(CommandSet& commands) {
    CLI::App& parent =
        commands.add_parent("Cluster", "kubernetes", "Steps that the Helm chart runs");
    commands.add<ChartCreateStep>(parent, "create",
                                  "Create the cluster if all pods and the bucket are empty");
    commands.add<ChartRestoreStep>(parent, "restore",
                                   "Restore the backup on the last pod if all pods are empty");
    commands.add<PreUpgradeHook>(parent, "pre-upgrade",
                                 "Refuse to stop a needed node, and remove members that leave");
    commands.add<PostUpgradeHook>(parent, "post-upgrade", "Remove the members whose pods are gone");
    commands.add<BackupProbe>(parent, "check-backup", "Fail unless the backup is up to date");
    // Nobody types these commands. This comes last, because subcommands inherit the group.
    parent.group("");
}

}  // namespace cairn::client
