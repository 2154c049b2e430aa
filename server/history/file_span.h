// What an archive remembers of a file without opening it. A plain value.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/history/change_file.h"

namespace cairn::history {

struct FileSpan {
    fsm::TimedCursor after;
    fsm::TimedCursor last;
    std::int64_t earliest_ns = INT64_MAX;  // of its records
    std::uint64_t bytes = 0;
    std::uint64_t file_id = 0;  // for the cache
    bool is_digest = false;
    // These three are as in HistoryFooter.
    fsm::Index first_source_index = 0;
    fsm::TimedCursor last_referrer = {};
    std::uint64_t omitted_bytes = 0;

    bool needs_sources_until(fsm::Index index) const {
        return first_source_index != 0 && first_source_index <= index;
    }
};

inline FileSpan span_of(const ChangeFile& file, std::uint64_t bytes) {
    // Each snapshot ends a file, however small. This bounds their number.
    constexpr std::uint64_t counted_bytes_min = 4096;
    FileSpan span{.after = file.after(),
                  .last = file.last(),
                  .bytes = std::max(bytes, counted_bytes_min),
                  .file_id = file.id(),
                  .first_source_index = file.footer().first_source_index(),
                  .last_referrer = decode_place(file.footer().last_referrer()),
                  .omitted_bytes = file.footer().omitted_bytes()};
    for (const auto& section : file.footer().sections()) {
        span.earliest_ns = std::min(span.earliest_ns, section.earliest_ns());
    }
    return span;
}

}  // namespace cairn::history
