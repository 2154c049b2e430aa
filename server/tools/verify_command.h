// `cairn verify`: checks a data directory, a backup or a continuous backup.
//
// For the main thread. It prints its report, and returns an exit status; see tool_output.h.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/backup/point_in_time.h"
#include "server/base/expected.h"
#include "server/base/moment.h"

namespace cairn::server {

struct VerifyOptions {
    std::string file;  // a backup, continuous or not, or a data directory; empty: data_dir
    std::string data_dir = "./cairn-data";
    bool json = false;
    bool is_quick = false;          // checks only what a restore of one moment reads
    std::optional<Moment> to = {};  // that moment; none: the newest
    std::vector<std::string> skipped_stores = {};
    InDoubt in_doubt = InDoubt::refuse;
};

Expected<int> run_verify(VerifyOptions options);

}  // namespace cairn::server
