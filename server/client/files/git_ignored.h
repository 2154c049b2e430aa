// Finds the files that git ignores, which are often secrets. For the main thread; blocks.
#pragma once

#include <set>
#include <string>
#include <vector>

namespace cairn::client {

// Returns those of `paths` within `directory` that git ignores, or that are links to such files.
// They need not exist. The rules of a repository also apply to the untracked files of its nested
// repositories. If git fails, this prints a warning and reads the usual ignore files itself.
std::set<std::string> ignored_by_git(const std::string& directory,
                                     const std::vector<std::string>& paths);

// The first few of them in quotes, for a warning.
std::string listed_paths(const std::set<std::string>& paths);

}  // namespace cairn::client
