// Whether the Helm chart creates a cluster, restores one, or waits. Pure functions, any thread.
//
// Exactly one process of a release acts on this: the Job of `cairn kubernetes create`, or with
// restore.enabled the last pod. Both first need all other pods to report that they are empty.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/base/expected.h"
#include "server/client/session/cluster_creation.h"
#include "server/tools/remote_backup.h"

namespace cairn::client {

// Fails if no empty cluster may be created beside this bucket. `error` says why it is unreadable.
server::Expected<> check_bucket_for_creation(server::RemoteBackup::State bucket,
                                             const std::string& error);

// Identifies a restore. The last pod records it on its empty volume.
struct RestoreId {
    std::string source;        // the remote and the moment
    std::string installation;  // differs for each `helm install`; empty: unknown
};

struct RestoreEvidence {
    RestoreId request;
    std::string created_cluster_id;  // the id that these pods get from `cairn init`
    std::string own_cluster_id;      // empty: the volume has no data
    std::optional<RestoreId> recorded;
    NodeSurvey others;  // only read if the volume has no data
};

struct RestoreDecision {
    enum class Action : std::uint8_t { start, restore, wait, refuse };
    Action action = Action::wait;
    std::string reason;
};

RestoreDecision decide_restore(const RestoreEvidence& evidence);

// The error for a restore that existing data prevents. `finding` says where that data is.
std::string restore_refusal(const std::string& finding);

}  // namespace cairn::client
