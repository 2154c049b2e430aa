#include "server/client/kubernetes/bootstrap.h"

#include <spdlog/fmt/fmt.h>

namespace cairn::client {
namespace {

// A volume has no record if an older chart has restored it, or if its pod wasn't the last one then.
bool is_volume_from_request(const RestoreEvidence& evidence) {
    const RestoreId& request = evidence.request;
    const RestoreId recorded = evidence.recorded.value_or(RestoreId{request.source, ""});
    return evidence.own_cluster_id != evidence.created_cluster_id &&
           recorded.source == request.source &&
           (request.installation.empty() || recorded.installation == request.installation);
}

}  // namespace

server::Expected<> check_bucket_for_creation(server::RemoteBackup::State bucket,
                                             const std::string& error) {
    using State = server::RemoteBackup::State;
    if (bucket == State::empty) {
        return {};
    }
    if (bucket == State::has_backup) {
        return server::Error::refused(
            "no cluster was created, because the bucket has a backup. To restore it, set "
            "restore.enabled=true,backup.enabled=false. To start empty, choose another "
            "bucket.remote, or set backup.acceptNewCluster=true");
    }
    return server::Error::refused(fmt::format(
        "no cluster was created, because the bucket can't be read and may have a backup ({}). "
        "Check bucket.existingSecret and bucket.remote, and set restore.enabled=true if it has "
        "one. To start empty anyway, set backup.acceptNewCluster=true",
        error));
}

RestoreDecision decide_restore(const RestoreEvidence& evidence) {
    using Action = RestoreDecision::Action;
    if (!evidence.own_cluster_id.empty()) {
        if (is_volume_from_request(evidence)) {
            return {Action::start, "the volume has the cluster that was restored earlier"};
        }
        return {Action::refuse, restore_refusal("this pod's volume already has other data")};
    }
    const NodeSurvey& others = evidence.others;
    if (others.refusal) {
        return {Action::refuse, restore_refusal(others.refusal->endpoint.text() +
                                                " rejects the administrator's token")};
    }
    if (others.cluster_id == evidence.created_cluster_id) {
        return {Action::refuse, restore_refusal("other pods have a cluster that wasn't restored")};
    }
    if (others.has_leader) {
        return {Action::start, "the cluster is running; this node joins it, and restores nothing"};
    }
    if (others.has_cluster) {  // it may be in an election
        return {Action::wait, restore_refusal("another pod has data, but no leader")};
    }
    if (others.obstacle) {
        return {Action::wait,
                "the restore waits until all other pods report that they are empty. " +
                    *others.obstacle};
    }
    return {Action::restore, "all pods are empty; restoring the backup"};
}

std::string restore_refusal(const std::string& finding) {
    return fmt::format(
        "can't restore the backup: {}. To keep the existing data, set restore.enabled=false. To "
        "replace it, uninstall the release, delete the volumes of all nodes, and install it again",
        finding);
}

}  // namespace cairn::client
