// Finds the files that git ignores, which are often secrets. For the main thread; blocks.
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/client/files/ignore_rules.h"
#include "server/client/terminal/faults.h"

namespace cairn::client {

// The rules for one folder. Those of a repository also apply to the untracked files of its nested
// repositories. Outside of a repository, or if git fails, it reads the usual ignore files itself.
class GitRules {
 public:
    explicit GitRules(const std::string& directory);
    GitRules(const GitRules&) = delete;
    GitRules& operator=(const GitRules&) = delete;

    // Returns those of `paths` within the folder that git ignores, or that are links to such files.
    // They need not exist. A folder with a tracked file isn't ignored.
    std::set<std::string> find_ignored(const std::vector<std::string>& paths);
    // Whether git ignores the folder itself, or all that it can contain, as with a build's output.
    bool ignores_whole_folder();
    // For such a folder: from now on, only its own rules count, and those for the names of files.
    void drop_rules_for_whole_folder();
    // Returns those of `paths` that git tracks, but that a sparse checkout has left out.
    std::set<std::string> find_sparse(const std::vector<std::string>& paths);
    // Adds a fault if a result so far may have been wrong.
    void add_doubt(Faults& faults) const;

 private:
    struct Tracked {
        std::set<std::string> paths;
        std::set<std::string> sparse;
        std::optional<std::string> fault;  // why they are unknown
    };
    std::set<std::string> find_by_remaining_rules(const std::vector<std::string>& paths);
    const Tracked& tracked_in(const std::filesystem::path& tree);

    std::filesystem::path root_;
    std::filesystem::path top_;  // its work tree, or else the root
    std::map<std::filesystem::path, Tracked> tracked_;
    std::optional<std::string> doubt_;
    Faults unreadable_;
    std::optional<IgnoreRules> remaining_rules_;  // they replace git
};

// The same as GitRules::find_ignored().
std::set<std::string> ignored_by_git(const std::string& directory,
                                     const std::vector<std::string>& paths);

// Returns the submodules within `directory` that aren't checked out, and that one of `paths` is in.
std::set<std::string> find_missing_submodules(const std::string& directory,
                                              const std::vector<std::string>& paths);

// The first few of them in quotes, for a message.
std::string listed_paths(const std::set<std::string>& paths);

}  // namespace cairn::client
