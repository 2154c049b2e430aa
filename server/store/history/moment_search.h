// Finds the index that a moment stands for, as a part of a read of the past.
#pragma once

#include <optional>
#include <string>

#include "server/base/moment.h"
#include "server/store/history/history_reads.h"

namespace cairn::server {

struct FoundMoment {
    Failure failure = Failure::none;  // too_old: the history lacks changes after the moment
    fsm::Index index = 0;
    std::string future_error = {};  // a message if the moment is a time that hasn't come yet
    // Set if the moment is in doubt: it can also mean this index, and changes lie between the two.
    std::optional<fsm::Index> other_index = {};
};

// `present` has the present index and time. Only `checks_doubt` makes it look for `other_index`.
Procedure<FoundMoment> find_moment(HistoryReader& reader, Moment moment, Served present,
                                   bool checks_doubt);

}  // namespace cairn::server
