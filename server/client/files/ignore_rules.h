// Decides which paths of a folder are excluded, by patterns as in gitignore(5).
//
// For one thread; blocks, because it reads the pattern files when it first needs them.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/terminal/faults.h"

namespace cairn::client {

constexpr std::string_view ignore_file_name = ".cairnignore";

// Why no path can match this pattern, and what to do; none if one can.
std::optional<std::string> pattern_fault(std::string_view line);

class IgnoreRules {
 public:
    // Each folder can have a file `file_name` with patterns for what is below it; the names of
    // settings have no such files, and an empty `file_name`. `patterns`
    // override them. `faults` gets the files that can't be read, and the lines of a
    // .cairnignore that can't match.
    IgnoreRules(std::string directory, std::string_view file_name,
                const std::vector<std::string>& patterns, Faults& faults);

    // `rest` is a path within the folder, which need not exist. Everything in an excluded folder is
    // excluded, and so is every .cairnignore.
    bool excludes(std::string_view rest, bool is_folder);

    // Whether the pattern, negated or not, applies to one of the paths or to a folder above one.
    // The paths of folders end with a slash.
    static bool matches_any(std::string_view line, const std::vector<std::string>& paths);

 private:
    struct Pattern {
        std::vector<std::string> parts;  // for fnmatch(), or "**" for any number of parts
        bool is_negated = false;
        bool needs_folder = false;
    };
    using Patterns = std::vector<Pattern>;

    static void add_pattern(std::string_view line, Patterns& patterns);
    // `folder` is empty or ends with a slash.
    const Patterns& patterns_in(const std::string& folder);

    std::string directory_;
    std::string file_name_;
    Faults& faults_;
    Patterns overrides_;
    std::map<std::string, Patterns> by_folder_;
};

}  // namespace cairn::client
