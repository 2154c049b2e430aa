// `cairn backup`: downloads a backup to a file, or streams it to standard output, a pipe or a
// device.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "fsm/state_machine.h"
#include "fsm/stores/catalog.h"
#include "raft/disk/file_system.h"
#include "server/base/endpoint.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/endpoints.h"
#include "server/client/session/session.h"

namespace cairn::client {

struct BackupOptions {
    std::string output;  // a file, or "-" for standard output
    GetBackup request;
    std::optional<server::Endpoint> from_etcd;
    bool allows_open = false;  // with `from_etcd`: its users may be left out
};

struct Downloaded {
    Asked asked;
    std::uint64_t bytes = 0;
    int write_error = 0;  // errno
    // Has the cluster's other stores, if this is the default one. None: it can't be read.
    std::optional<fsm::Catalog> catalog = {};
};

// One attempt at the current node, which writes to the descriptor `file`. With -1, it reads only as
// far as Downloaded::catalog. Blocks.
Downloaded download_backup(
    const GetBackup& request, int file, Session& session,
    const std::function<void()>& on_progress = [] {});

// A backup of `state`, in a file that is already deleted. `beside` is a path near which there is
// room for it; empty: the directory for temporary files. Throws Failure.
std::unique_ptr<raft::File> make_backup(fsm::StateMachine& state, std::uint64_t cluster_id,
                                        const std::string& beside);

// A regular file is replaced only by a complete backup; nothing else is ever replaced. For the main
// thread; blocks. Returns the exit status.
int save_backup(const BackupOptions& options, Session& session);

}  // namespace cairn::client
