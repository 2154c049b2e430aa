// Uploads a backup, and makes a store of it. For the main thread; blocks.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "raft/disk/file_system.h"
#include "server/base/endpoint.h"
#include "server/base/moment.h"
#include "server/client/api/call.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/session/session.h"
namespace cairn::client {

struct StoreRestoreOptions {
    CreateStore request;
    std::string backup_file;           // or a directory; "-" is standard input
    std::optional<server::Moment> at;  // for a directory; none: the newest
    std::string from_store;            // empty: the name in the request
    std::string prefix;                // selects keys of an etcd snapshot
    std::optional<server::Endpoint> from_etcd;
    bool allows_open = false;   // protected data may go into a cluster that needs no tokens
    bool is_confirmed = false;  // a foreign or stale backup may replace the store
};

// Returns the exit status, or throws Failure or RequestFailure.
int restore_store(const StoreRestoreOptions& options, Session& session);

// Uploads the first `bytes` of the file for the request. Tries each node at most once.
Response<StoreInfo> restore_from_file(
    const CreateStore& request, raft::File& file, std::uint64_t bytes, Endpoints& endpoints,
    const std::function<void()>& on_progress = [] {});

}  // namespace cairn::client
