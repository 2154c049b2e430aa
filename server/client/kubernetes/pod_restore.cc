#include "server/client/kubernetes/pod_restore.h"

#include <fstream>
#include <utility>

#include "raft/disk/data_directory.h"
#include "server/base/printable.h"
#include "server/client/kubernetes/bootstrap.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/tools/restore_target.h"
#include "server/tools/tool_output.h"

namespace cairn::client {
namespace {

using RestoreAction = RestoreDecision::Action;

constexpr const char* restore_record_name = "restore-request";

void read_pod_volume(const std::string& data_dir, RestoreEvidence& evidence) {
    std::ifstream file(data_dir + "/" + restore_record_name);
    if (RestoreId request;
        std::getline(file, request.source) && std::getline(file, request.installation)) {
        evidence.recorded = request;
    }
    std::optional<raft::Identity> identity;
    const std::string error = raft::read_identity(raft::posix_file_system(), data_dir, identity);
    evidence.own_cluster_id = identity ? server::hexadecimal(identity->cluster_id) : "";
    if (!error.empty()) {
        // This removes the files of an interrupted restore, and fails for any other damage.
        value_or_throw(server::open_restore_target(raft::posix_file_system(), data_dir));
    }
}

void record_restore(const std::string& data_dir, const RestoreId& request) {
    const raft::IoResult<void> written =
        raft::write_file_atomically(raft::posix_file_system(), data_dir, restore_record_name,
                                    request.source + "\n" + request.installation + "\n");
    if (!written) {
        throw Failure(data_dir + ": " + written.error().message());
    }
}

// A restore needs two surveys in a row. As with `cairn init`, members outside of the release get
// the time between them to contact a pod.
RestoreAction wait_for_decision(std::uint64_t own_id, Session& session, RestoreEvidence& evidence) {
    const Connection& connection = session.connection;
    const std::vector others(connection.endpoints.begin(), connection.endpoints.end() - 1);
    const auto end_at = Endpoints::Clock::now() + connection.timeout;
    RestoreDecision decision;
    while (Endpoints::Clock::now() < end_at) {
        if (evidence.own_cluster_id.empty()) {
            evidence.others = survey_nodes(session, others, own_id);
        }
        const RestoreDecision previous = std::exchange(decision, decide_restore(evidence));
        if (decision.reason != previous.reason) {
            complain(decision.reason);
        }
        if (decision.action == RestoreAction::restore ? previous.action == RestoreAction::restore
                                                      : decision.action != RestoreAction::wait) {
            return decision.action;
        }
        session.endpoints.pause(std::chrono::milliseconds(1500));
    }
    return RestoreAction::wait;
}

void restore_volume(const PodRestoreOptions& options) {
    server::RestoreOptions restore = options.restore;
    // The newest moment knows which tokens were revoked. An earlier one needs a choice.
    restore.keep_tokens = restore.keep_tokens || (!restore.drop_tokens && !restore.to);
    restore.founders = {{restore.id, options.raft}};
    for (const server::InitialMember& member : options.initial) {
        if (member.id != restore.id) {
            restore.rejoining.push_back(member.id);
        }
    }
    if (server::exit_status_of(server::run_restore(restore)) != 0) {
        throw Failure(
            "nothing was restored; check bucket.existingSecret, bucket.remote, restore.to and "
            "restore.skipStores, or set restore.enabled=false. For --keep-tokens or --drop-tokens, "
            "set restore.tokens to keep or drop. For --in-doubt, set restore.inDoubt");
    }
}

}  // namespace

int restore_on_pod(const PodRestoreOptions& options, Session& session) {
    const std::string& data_dir = options.restore.data_dir;
    RestoreEvidence evidence;
    evidence.request = {options.restore.file + " " + options.moment, options.installation};
    evidence.created_cluster_id = server::hexadecimal(server::cluster_id_of(options.initial));
    read_pod_volume(data_dir, evidence);
    const RestoreAction action = wait_for_decision(options.restore.id, session, evidence);
    if (action == RestoreAction::wait || action == RestoreAction::refuse) {
        return action == RestoreAction::wait ? exit_unavailable : exit_refused;
    }
    if (evidence.own_cluster_id.empty()) {
        record_restore(data_dir, evidence.request);
    }
    if (action == RestoreAction::restore) {
        restore_volume(options);
    }
    return exit_done;
}

}  // namespace cairn::client
