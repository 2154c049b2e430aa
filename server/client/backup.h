// `cairn backup`: downloads a backup to a file, or streams it to standard output, a pipe or a
// device.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// A regular file is replaced only by a complete backup; nothing else is ever replaced. For the main
// thread; blocks. Returns the exit status.
int save_backup(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
