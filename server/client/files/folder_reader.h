// Reads the files of a folder and its subfolders into memory. Any thread; blocks.
//
// Symbolic links are followed, but only within the folder: a link in a repository must not
// upload other files of the machine, such as the credentials of a CI job.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>

#include "server/client/files/git_ignored.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/terminal/faults.h"

namespace cairn::client {

// The contents by the path within the folder.
using FolderFiles = std::map<std::string, std::string>;

// ".git", in any case, because some file systems ignore that.
bool is_git_entry(std::string_view file_name);

// Leaves out what `rules` exclude, git's entries and the hidden ones of a Kubernetes volume. The
// result is incomplete if `faults` got any. A folder that is too large isn't read. Unless `git` is
// null, it doesn't look into the paths that git ignores, and adds them to `ignored`.
FolderFiles read_folder(const std::string& directory, IgnoreRules& rules, GitRules* git,
                        std::set<std::string>& ignored, Faults& faults);

}  // namespace cairn::client
