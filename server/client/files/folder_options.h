// What `cairn sync` and `cairn export --dir` both take. Plain values, any thread.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace cairn::client {

struct FolderOptions {
    std::string directory;
    std::string prefix;                 // empty, or ends with a slash
    std::vector<std::string> excluded;  // patterns as in .gitignore
    bool prune = false;                 // also deletes what the other side lacks
    bool allow_empty = false;           // prunes even if that deletes everything
    bool dry_run = false;
    // The files in which sync refuses broken syntax.
    enum class Validation : std::uint8_t { none, changed, all };
    Validation validation = Validation::changed;
    bool includes_ignored = false;  // otherwise, what git ignores is left alone
    // sync reads settings from this file, and export writes them to it. `directory` is its parent.
    std::string file = {};
    bool uses_umask = false;  // or else only their owner can read the files that export creates

    // The path that the user has named. Nothing is below a file, not even a .cairnignore.
    const std::string& root() const { return file.empty() ? directory : file; }
    void choose_file(const std::filesystem::path& path) {
        file = path;
        directory = path.has_parent_path() ? path.parent_path() : ".";
    }
};

}  // namespace cairn::client
