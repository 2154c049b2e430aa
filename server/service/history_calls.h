// The calls about the past; see call.h.
#pragma once

#include <string>

#include "server/service/call.h"

namespace cairn::server {

// Finds the changes of those names under the prefix that the caller may read. If it asks for a
// single entry, Answer::hidden counts its other changes, without expiries: undoing only a part of a
// transaction would be wrong.
struct FindChanges {
    std::string prefix;
    ListChanges query;  // without ranges
    // Limits the names further. Nothing counts as hidden then.
    std::optional<fsm::NameBounds> bounds = {};
    bool is_permitted = false;  // set by query_of()
};

bool needs_current_rights(const FindChanges& call);
Result<ListChanges> query_of(FindChanges& call, const Terms& terms);
Claim claim_of(const FindChanges& call);
Result<ListChanges::Answer> result_of(const FindChanges& call, ListChanges::Answer& answer,
                                      const Context& context);

// Erases the past up to and including an entry, on all nodes. Its result is that index.
struct Forget {
    fsm::Index index = 0;
};

Result<Write> query_of(Forget& call, const Terms& terms);
Claim claim_of(const Forget& call);
Result<fsm::Index> result_of(const Forget& call, Write::Answer& answer, const Context& context);

// A continuous backup asks every second, so only its first call is audited.
struct FollowHistory : ReadHistory {
    bool is_continuation = false;
};

Result<ReadHistory> query_of(FollowHistory& call, const Terms& terms);
Claim claim_of(const FollowHistory& call);
void explain(const FollowHistory& call, Failure failure, Problem& problem);

}  // namespace cairn::server
