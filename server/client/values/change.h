// What sync, export --dir, undo, revert, copy and rename change, and how they show it. For the
// main thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "server/client/session/session.h"

namespace cairn::client {

// The change of a value or a file. The views must outlive it.
struct FileChange {
    std::string rest;                        // the path within the folder
    std::optional<std::string_view> before;  // none: it is created
    std::optional<std::string_view> after;   // none: it is deleted
    std::string note = {};                   // for people; printable
    bool hides_content = false;
};

struct ChangeCounts {
    std::size_t created = 0;
    std::size_t updated = 0;
    std::size_t deleted = 0;

    std::size_t sum() const { return created + updated + deleted; }
    void add(const FileChange& change) {
        ++(!change.before ? created : !change.after ? deleted : updated);
    }
};

ChangeCounts counts_of(std::span<const FileChange> changes);

// What stays as it is.
struct Untouched {
    std::size_t equal = 0;
    std::optional<std::size_t> extra;  // values that sync --prune would delete
    std::size_t excluded = 0;          // values that export doesn't write
    std::size_t left_out = 0;          // what a plan skips, such as locks
};

// A line with `folder` before the path, or in JSON `prefix`. If the session shows values, the
// changed lines follow.
std::string change_text(const Session& session, const std::string& prefix,
                        const std::string& folder, const FileChange& change);

// Prints change_text() for each. Throws Failure if printing fails.
void print_changes(const Session& session, const std::string& prefix, const std::string& folder,
                   std::span<const FileChange> changes);

// Returns "index 57  2026-12-26 14:05:00 +0100  by deploy", and then any comment, for a change of
// the history. It is one printable line.
std::string change_heading(const Json& change);

// Prints the numbers, the `indexes` of the writes, and unless it is 0 the moment of a dry run.
// Returns the exit status.
int print_summary(const Session& session, bool is_dry_run, ChangeCounts changes,
                  Untouched untouched, std::span<const std::uint64_t> indexes,
                  std::uint64_t planned_at = 0);

}  // namespace cairn::client
