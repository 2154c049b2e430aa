// `cairn backup`: downloads a backup to a file, or streams it to standard output, a pipe or a
// device.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fsm/state_machine.h"
#include "raft/disk/file_system.h"
#include "server/base/parse_result.h"
#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

struct Downloaded {
    Asked asked;
    std::uint64_t bytes = 0;
    int write_error = 0;  // errno
    // The other stores of the cluster, if this is the default one. None: they can't be read.
    std::optional<std::vector<std::string>> stores = {};
};

// One attempt at the current node, which writes to the descriptor `file`. With -1, it reads only as
// far as Downloaded::stores. Blocks.
Downloaded download_backup(const Options& options, int file, Endpoints& endpoints);

// A backup of `state`, in a file that is already deleted. `beside` is a path near which there is
// room for it; empty: the directory for temporary files.
server::ParseResult<std::unique_ptr<raft::File>> make_backup(fsm::StateMachine& state,
                                                             std::uint64_t cluster_id,
                                                             const std::string& beside);

// A regular file is replaced only by a complete backup; nothing else is ever replaced. For the main
// thread; blocks. Returns the exit status.
int save_backup(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
