// `cairn convert`: writes one store of a backup as a snapshot of etcd.
//
// For the main thread. It prints its report, and returns an exit status; see tool_output.h.
#pragma once

#include <optional>
#include <string>

#include "server/base/expected.h"
#include "server/base/moment.h"

namespace cairn::server {

struct ConvertOptions {
    std::string backup;  // as for read_restore_source()
    std::string output;
    std::string store;  // empty: the backup's only store, or else the default one
    std::optional<Moment> to;
    bool allows_open = false;  // allows a snapshot with which etcd serves everybody
};

Expected<int> run_convert(const ConvertOptions& options);

}  // namespace cairn::server
