// Reads the writes that an undo takes back, a few names at a time, so that neither the memory nor
// the time for one page grows with the whole undo. Internal to the planner, whose contract it
// shares.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "server/plan/searches.h"

namespace cairn::plan {

class UndoneWrites {
 public:
    struct NextNames {
        Names names;
        bool has_more = false;
    };

    UndoneWrites(const Undo& undo, Reads& reads);

    bool contains(Index index) const;
    // Returns the problem if a range has no change up to `planned_at`, or if the caller can read
    // only a part of a write.
    Procedure<std::optional<Problem>> check(Index planned_at);
    // Returns the first names after `after`: at most `count`, and fewer if they are long.
    // While it reads, `held_bytes` has their size.
    Procedure<Result<NextNames>> next_names(std::string after, std::size_t count,
                                            std::size_t& held_bytes);
    // These pass on the undone changes. Those of one name come newest first.
    Procedure<std::optional<Problem>> read(const Names& names, bool keys_only, ChangeSink sink);
    Procedure<std::optional<Problem>> read_all(ChangeSink sink);

 private:
    Procedure<std::optional<Problem>> check_range(IndexRange range, Index planned_at);

    const Undo& undo_;
    Reads& reads_;
    std::vector<IndexRange> spans_;  // the ranges, and the short gaps between them
};

}  // namespace cairn::plan
