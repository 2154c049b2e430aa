// Finds the index that a moment stands for, as a part of a read of the past.
#pragma once

#include <string>

#include "server/base/moment.h"
#include "server/store/history/history_reads.h"

namespace cairn::server {

struct FoundMoment {
    Failure failure = Failure::none;  // too_old: the history lacks changes after the moment
    fsm::Index index = 0;
    std::string future_error = {};  // a message if the moment is a time that hasn't come yet
    bool is_in_doubt = false;       // with `is_exact`: a wrong clock allows another index, too
};

// `present` has the present index and time.
Procedure<FoundMoment> find_moment(HistoryReader& reader, Moment moment, Served present,
                                   bool is_exact = false);

}  // namespace cairn::server
