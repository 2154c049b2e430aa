#include "server/service/history_calls.h"

#include <utility>
#include <vector>

#include "fsm/command.h"
#include "server/service/value_calls.h"

namespace cairn::server {
namespace {

std::vector<fsm::NameBounds> readable_ranges(const Caller& caller, const std::string& prefix) {
    if (caller.allows(fsm::NameUse::of_prefix(fsm::Access::read, prefix))) {
        return {fsm::NameBounds::of_prefix(prefix)};
    }
    return caller.token() != nullptr ? caller.token()->rights->readable_under(prefix)
                                     : std::vector<fsm::NameBounds>();
}

// `bounds` has an end, or is open.
std::vector<fsm::NameBounds> within(const fsm::NameBounds& bounds,
                                    const std::vector<fsm::NameBounds>& ranges) {
    const fsm::NameRange limit{bounds.first, bounds.end, true};
    std::vector<fsm::NameBounds> parts;
    for (const fsm::NameBounds& each : ranges) {
        const fsm::NameRange range{each.first, each.end};
        const std::string_view first = std::max(range.first, limit.first);
        if (!range.ends_after(first) || !limit.ends_after(first)) {
            continue;
        }
        const bool is_cut = !range.is_one() && (range.is_open() || !limit.ends_after(range.end));
        parts.push_back({std::string(first), is_cut ? bounds.end : each.end});
    }
    return parts;
}

bool is_one_entry(const ListChanges& query) {
    return query.by.empty() && query.since && query.until && !query.since->utc_ns &&
           !query.until->utc_ns && query.since->index + 1 == query.until->index;
}

}  // namespace

bool needs_current_rights(const FindChanges& call) {
    return call.query.read.consistency != Consistency::local;
}

Result<ListChanges> query_of(FindChanges& call, const Terms& terms) {
    ListChanges query = call.query;
    query.ranges = readable_ranges(terms.caller, call.prefix);
    call.is_permitted = !query.ranges.empty();
    if ((is_one_entry(query) && !call.bounds) || !call.is_permitted) {
        query.ranges = {fsm::NameBounds::of_prefix(call.prefix)};
    } else if (call.bounds) {
        query.ranges = within(*call.bounds, query.ranges);
    }
    return query;
}

Claim claim_of(const FindChanges& call) {
    Claim claim{.name = call.prefix};
    if (!call.is_permitted) {
        claim.uses.push_back(fsm::NameUse::of_prefix(fsm::Access::read, call.prefix));
    }
    return claim;
}

Result<ListChanges::Answer> result_of(const FindChanges& call, ListChanges::Answer& answer,
                                      const Context& context) {
    std::erase_if(answer.changes, [&](const fsm::Event& event) {
        const bool is_hidden = !context.caller.allows({fsm::Access::read, event.name});
        answer.hidden += is_hidden && !event.expired ? 1 : 0;
        return is_hidden;
    });
    for (fsm::Event& event : answer.changes) {
        hide_unreadable_move(context.caller, event.attribution);
    }
    if (answer.changes.empty() && !answer.next && !call.query.after) {
        answer.hidden = 0;  // the entry is none of the caller's business
    }
    return std::move(answer);
}

Result<Write> query_of(Forget& call, const Terms& /*terms*/) {
    Write write;
    fsm::encode_forget(call.index, write.command);
    return write;
}

Claim claim_of(const Forget& call) {
    return {
        .who = Claim::Who::administrator, .is_change = true, .name = std::to_string(call.index)};
}

Result<fsm::Index> result_of(const Forget& call, Write::Answer& answer,
                             const Context& /*context*/) {
    if (answer.output.status == fsm::Status::invalid) {
        return invalid("The index " + std::to_string(call.index) + " is ahead of this cluster.");
    }
    if (answer.output.status != fsm::Status::ok) {
        return problem_of(answer.output, {});
    }
    return call.index;
}

Result<ReadHistory> query_of(FollowHistory& call, const Terms& /*terms*/) {
    return ReadHistory{call.after, call.read};
}

Claim claim_of(const FollowHistory& call) {
    return {.who = Claim::Who::backup, .is_continuation = call.is_continuation};
}

void explain(const FollowHistory& /*call*/, Failure failure, Problem& problem) {
    if (failure == Failure::conflict) {
        problem.reason = Reason::wrong_state;
    }
}

}  // namespace cairn::server
