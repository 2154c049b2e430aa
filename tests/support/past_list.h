// Reads a page of the past from the history in memory, in one call.
#pragma once

#include <cstddef>
#include <optional>
#include <utility>

#include "fsm/values/list.h"

namespace cairn::fsm {

// None if memory doesn't reach back that far.
inline std::optional<Page> list_at(const StateMachine& machine, const ListQuery& query, Index at) {
    PastList past(query, at);
    std::size_t work_left = SIZE_MAX;
    if (past.step(machine, work_left) != ScanProgress::done) {
        return std::nullopt;
    }
    return std::move(past.page());
}

}  // namespace cairn::fsm
