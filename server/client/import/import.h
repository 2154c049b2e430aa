// `cairn import`: checks a whole file, and then sets its values.
#pragma once

#include <string>
#include <vector>

#include "server/client/session/session.h"

namespace cairn::client {

struct ImportOptions {
    std::string file;             // empty or "-": standard input
    std::string format;           // empty: found from the content
    std::string stripped_prefix;  // each name has `prefix` instead of this
    std::string prefix;
    bool replace = false;
    bool dry_run = false;
    bool json = false;
    std::vector<std::string> profiles = {};  // of Spring
    std::string comment = {};                // of every transaction
};

// For the main thread; blocks. Returns the exit status.
int import_values(const ImportOptions& options, Session& session);

}  // namespace cairn::client
