// Warns of imported names that `cairn export --dir` would refuse. For one thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/import/formats.h"
#include "server/client/import/import.h"
#include "server/client/import/report.h"

namespace cairn::client::importing {

class PathWarnings {
 public:
    PathWarnings(const ImportOptions& options, Format format)
        : options_(options), format_(format) {}

    // `entry` has its new name. Call it in the order of the file. A name that is also a folder is
    // only certain to be found if the file is sorted, as exports are.
    void check(std::string_view name_in_file, const Entry& entry, InputReport& report);

 private:
    // Whether a folder in `name` is an earlier name.
    bool is_below_value(const std::string& name);

    const ImportOptions& options_;
    Format format_;
    std::string last_name_;
    std::vector<std::size_t> name_lengths_;  // of the names that `last_name_` starts with
};

}  // namespace cairn::client::importing
