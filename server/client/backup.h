// `cairn backup`: downloads a backup to a file, or streams it to standard output, a pipe or a
// device.
#pragma once

#include <cstdint>

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

struct Downloaded {
    Asked asked;
    std::uint64_t bytes = 0;
    int write_error = 0;  // errno
};

// One attempt at the current node, which writes to the descriptor `file`. Blocks.
Downloaded download_backup(const Options& options, int file, Endpoints& endpoints);

// A regular file is replaced only by a complete backup; nothing else is ever replaced. For the main
// thread; blocks. Returns the exit status.
int save_backup(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
