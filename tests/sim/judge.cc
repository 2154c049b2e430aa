#include "tests/sim/judge.h"

#include <algorithm>
#include <set>
#include <utility>

#include "fsm/history/history.h"

namespace cairn::sim {

namespace {

checker::OpKind kind_of(HistoryOperation::Kind kind) {
    switch (kind) {
        case HistoryOperation::Kind::set:
            return checker::OpKind::set;
        case HistoryOperation::Kind::create:
            return checker::OpKind::create;
        case HistoryOperation::Kind::update:
            return checker::OpKind::update;
        case HistoryOperation::Kind::remove:
            return checker::OpKind::remove;
        case HistoryOperation::Kind::get:
        case HistoryOperation::Kind::touch:
        case HistoryOperation::Kind::transaction:
            break;
    }
    return checker::OpKind::get;
}

checker::Outcome outcome_of_status(int status) {
    switch (static_cast<fsm::Status>(status)) {
        case fsm::Status::ok:
            return checker::Outcome::ok;
        case fsm::Status::not_found:
            return checker::Outcome::not_found;
        case fsm::Status::conflict:
            return checker::Outcome::conflict;
        case fsm::Status::already_exists:
            return checker::Outcome::already_exists;
        case fsm::Status::invalid:
        case fsm::Status::idempotency_mismatch:
        case fsm::Status::unauthorized:
        case fsm::Status::forbidden:
        case fsm::Status::store_full:
        case fsm::Status::grant_full:
        case fsm::Status::frozen:
        case fsm::Status::suspended:
            break;
    }
    return checker::Outcome::not_applied;
}

void tell_answer(const HistoryOperation& from, checker::Operation& to) {
    if (from.kind == HistoryOperation::Kind::get) {
        to.outcome = from.exists ? checker::Outcome::ok : checker::Outcome::not_found;
        to.index = from.found_index;
        to.returned_value = from.found;
        return;
    }
    to.outcome = outcome_of_status(from.status);
    const bool removed =
        from.kind == HistoryOperation::Kind::remove && to.outcome == checker::Outcome::ok;
    to.index = removed ? from.log_index : from.index;
}

checker::EventKind kind_of(const fsm::Event& event) {
    switch (event.kind) {
        case fsm::Event::Kind::created:
            return checker::EventKind::created;
        case fsm::Event::Kind::updated:
            return checker::EventKind::updated;
        case fsm::Event::Kind::deleted:
            break;
    }
    return event.expired ? checker::EventKind::expired : checker::EventKind::deleted;
}

checker::CanonicalEvent canonical(const fsm::Event& event) {
    checker::CanonicalEvent to;
    to.kind = kind_of(event);
    to.name = event.name;
    to.index = event.at_index;
    to.position = event.at_position;
    to.value = *event.value.bytes;
    to.value_index = event.value.index;
    if (event.prev_value) {
        to.previous_index = event.prev_value->index;
        to.previous_value = *event.prev_value->bytes;
    }
    return to;
}

}  // namespace

std::string judge_streams(const std::vector<fsm::Event>& events,
                          const std::vector<StreamRecord>& streams,
                          std::optional<checker::Place> complete_up_to) {
    std::vector<checker::CanonicalEvent> all;
    all.reserve(events.size());
    for (const fsm::Event& event : events) {
        if (!event.only_adds_ttl()) {
            all.push_back(canonical(event));
        }
    }
    std::vector<std::string> problems = checker::check_canonical_events(all);
    if (!problems.empty()) {
        return "the events themselves: " + problems.front();
    }
    for (const StreamRecord& stream : streams) {
        problems = check_stream(all, stream.selection, stream.received, complete_up_to);
        if (!problems.empty()) {
            return "the stream of \"" + stream.selection.name + "\": " + problems.front();
        }
    }
    return {};
}

std::string judge_keyed(const std::vector<checker::KeyedCommand>& log) {
    const std::vector<std::string> problems = checker::check_idempotency(log);
    return problems.empty() ? std::string() : "idempotency: " + problems.front();
}

// A transaction as operations on single names. That all of them happened at one moment is checked
// by the reference (see reference.h).
void take_apart(const HistoryOperation& from, History& to) {
    const bool is_refused = from.outcome == HistoryOperation::Outcome::ok &&
                            static_cast<fsm::Status>(from.status) != fsm::Status::ok;
    for (const HistoryOperation& part : from.parts) {
        if (is_refused || part.kind == HistoryOperation::Kind::touch) {
            continue;
        }
        HistoryOperation one = part;
        one.client = from.client;
        one.invoke_ns = from.invoke_ns;
        one.return_ns = from.return_ns;
        one.outcome = from.outcome;
        one.status = from.status;
        one.index = from.index;
        one.log_index = from.log_index;
        if (part.kind == HistoryOperation::Kind::remove &&
            from.outcome == HistoryOperation::Outcome::ok) {
            one.outcome = HistoryOperation::Outcome::unknown;  // whether there was a value
        }
        to.push_back(std::move(one));
    }
}

// What clients did with one name each. After a new ttl, a value of that name may end at any time.
History of_single_names(const History& history) {
    std::set<std::string> touched;
    History single;
    for (const HistoryOperation& from : history) {
        if (from.kind != HistoryOperation::Kind::transaction) {
            single.push_back(from);
            continue;
        }
        take_apart(from, single);
        for (const HistoryOperation& part : from.parts) {
            if (part.kind == HistoryOperation::Kind::touch) {
                touched.insert(part.name);
            }
        }
    }
    for (HistoryOperation& one : single) {
        if (touched.contains(one.name)) {
            one.ttl_ns = 1;
        }
    }
    return single;
}

checker::LinearizabilityReport judge(const History& history, int drift_per_mille) {
    checker::History told;
    told.reserve(history.size());
    for (const HistoryOperation& from : of_single_names(history)) {
        checker::Operation to;
        to.client = from.client;
        to.kind = kind_of(from.kind);
        to.name = from.name;
        to.value = from.value;
        to.prev_index = from.prev_index;
        to.ttl_ns = from.ttl_ns.value_or(0);
        to.invoked_ns = from.invoke_ns;
        to.returned_ns = from.return_ns.value_or(0);
        switch (from.outcome) {
            case HistoryOperation::Outcome::unknown:
                to.outcome = checker::Outcome::unknown;
                break;
            case HistoryOperation::Outcome::not_applied:
                to.outcome = checker::Outcome::not_applied;
                break;
            case HistoryOperation::Outcome::ok:
                tell_answer(from, to);
                break;
        }
        told.push_back(std::move(to));
    }
    checker::LinearizabilityOptions options;
    // Both the writer's leader and the one that lets the value expire may be off.
    options.clock_drift = 2.0 * drift_per_mille / 1000;
    options.shares_indexes = std::ranges::any_of(history, [](const HistoryOperation& operation) {
        return operation.kind == HistoryOperation::Kind::transaction;
    });
    return check_linearizability(told, options);
}

}  // namespace cairn::sim
