// What `cairn sync` and `cairn export --dir` both take. Plain values, any thread.
#pragma once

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
    bool validates = false;  // sync refuses broken syntax, instead of warning
};

}  // namespace cairn::client
