// After an I/O error, an archive's directory can have files that the archive doesn't know of. This
// deletes those that may have forgotten changes, and retries until that succeeds.
//
// For the archive's thread; blocks. Errors are logged.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>

#include "server/history/file_writer.h"

namespace cairn::history {

class OrphanFiles {
 public:
    // Whether nothing has been removed up to `place` yet, or a failed removal is due for a retry.
    bool is_due(const fsm::Cursor& place, std::int64_t utc_ns) const;
    bool has_failed() const { return failed_at_ns_.has_value(); }
    // The archive must have no file of its own that begins before `place`. The files of `writers`
    // stay; some of those may be null. Returns whether the directory has changed.
    bool remove_until(const fsm::Cursor& place, const FileOptions& options,
                      std::initializer_list<const FileWriter*> writers, std::int64_t utc_ns);

 private:
    fsm::Cursor searched_until_ = {};
    std::optional<std::int64_t> failed_at_ns_;
    std::int64_t backoff_ns_ = 0;
};

}  // namespace cairn::history
