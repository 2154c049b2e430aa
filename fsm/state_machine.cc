#include "fsm/state_machine.h"

#include <algorithm>
#include <cstddef>
#include <span>
#include <utility>

#include "fsm/command.h"
#include "fsm/etcd/leases.h"
#include "fsm/interpreter.h"
#include "fsm/invariant.h"
#include "fsm/snapshot/pinned_state.h"
#include "fsm/snapshot/snapshot_format.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

namespace {

static_assert(idempotency_key_bytes_max + value_bytes_max <= Limits{}.outcome_bytes_max,
              "every outcome fits");

// Without what only the state machine needs.
const Value& content_of(const StoredValue& stored) {
    return stored;
}

// 0 is none.
Index earlier_of(Index a, Index b) {
    return a == 0 || b == 0 ? a + b : std::min(a, b);
}

}  // namespace

StateMachine::StateMachine() = default;
StateMachine::~StateMachine() = default;
StateMachine::StateMachine(StateMachine&&) noexcept = default;
StateMachine& StateMachine::operator=(StateMachine&&) noexcept = default;

Output StateMachine::apply(Index index, std::int64_t stamp_ns, std::string_view command,
                           std::vector<Event>& events, bool is_awaited) {
    FSM_INVARIANT(index > applied_index_);
    const bool was_suspended = is_suspended();
    const std::size_t expiring = expiring_per_entry();
    applied_index_ = index;
    side_effects_ = SideEffects::none;
    renewed_.clear();
    stamp_ns = std::max(time_ns_, stamp_ns);
    const bool expires =
        deadlines_.empty() ||
        (!is_suspended() && (version_ < etcd_version || !is_etcd_command(command)));
    time_ns_ = expires ? stamp_ns : std::clamp(deadlines_.begin()->at_ns - 1, time_ns_, stamp_ns);

    const std::size_t first_event = events.size();
    attribution_ = {};
    is_cluster_full_ = false;
    if (expires) {
        expire_overdue(expiring, events);
    }
    expire_tokens(is_suspended() ? stamp_ns : time_ns_);
    kept_.expire(time_ns_, pinned_outcomes(), expiry_limits(version_).outcomes);
    Output output;
    if (!command.empty()) {
        output = Interpreter(*this, stamp_ns, events).run(command, is_awaited);
    } else {
        write_times_.note_empty_entry(index, time_ns_);
    }
    if (version_ >= limits_version) {
        earlier_.trim(versions_context(),
                      forgotten_versions_per_entry + 2 * (events.size() - first_event));
    }
    FSM_INVARIANT(!was_suspended || events.size() == first_event);
    for (std::size_t i = first_event; i < events.size(); ++i) {
        events[i].at_index = index;
        events[i].at_position = static_cast<std::uint32_t>(i - first_event);
        events[i].last_of_index = i + 1 == events.size();
        events[i].time_ns = utc_of(time_ns_, utc_offset_ns_);
        events[i].records_moves = version_ >= moves_version;
    }
    history_.append(std::span(events).subspan(first_event));
    advance_history();
    return output;
}

void StateMachine::advance_history() {
    history_.advance(applied_index_, utc_ns(), has_overdue() ? time_ns_ : 0);
}

void StateMachine::restart_leases(std::int64_t stamp_ns) {
    if (version_ < etcd_leases_version) {
        return;
    }
    const std::int64_t now_ns = std::max(time_ns_, stamp_ns);
    for (auto next = values_.lower_bound(reserved_prefix);
         next != values_.end() && is_reserved(next->name()); ++next) {
        // One that is overdue has been invisible to the HTTP API, and must not come back.
        if (lease_id_of(next->name()) != 0 && next->deadline_ns() > time_ns_) {
            const std::int64_t ttl_ns =
                std::min(lease_ttl_ns(granted_ttl_s(*next)) + lease_grace_ns, INT64_MAX - now_ns);
            set_deadline(*values_.find(next->name()),
                         std::max(next->deadline_ns(), now_ns + ttl_ns));
        }
    }
}

void StateMachine::reduce_backlog(std::size_t count, std::vector<Event>& events) {
    if (version_ >= short_turns_version && !is_suspended()) {
        expire_overdue(count, events);
    }
}

void StateMachine::expire_overdue(std::size_t count, std::vector<Event>& events) {
    const std::size_t events_max = events.size() + count;
    while (events.size() < events_max && !deadlines_.empty()) {
        const Deadline first = *deadlines_.begin();
        if (first.at_ns > time_ns_) {
            return;
        }
        remove(*first.stored, true, events);
    }
}

void StateMachine::expire_tokens(std::int64_t now_ns) {
    const std::int64_t deadline_ns = tokens_->next_deadline_ns();
    if (deadline_ns == 0 || deadline_ns > now_ns) {
        return;
    }
    auto remaining = std::make_shared<TokenTable>(*tokens_);
    remaining->expire(now_ns);
    tokens_ = std::move(remaining);
}

void StateMachine::set_limits(const Limits& limits) {
    limits_ = limits;
    earlier_.set_grace_bytes(earlier_.bytes() -
                             std::min(earlier_.bytes(), limits.versions_bytes_max));
    kept_.set_limits(limits);
}

void StateMachine::evict(const Limits& sizes) {
    constexpr std::size_t count_max = 2'000;  // of each kind, which takes a few milliseconds
    side_effects_ = SideEffects::command;
    kept_.expire(time_ns_, pinned_outcomes(), count_max);
    kept_.shrink_to(sizes, pinned_outcomes(), count_max);
    if (sizes.versions_bytes_max < earlier_.bytes()) {
        earlier_.set_grace_bytes(0);
        earlier_.trim({values_, version_, sizes.versions_bytes_max, pinned_.get()}, count_max);
    }
}

void StateMachine::forget_until(Index index) {
    forgotten_index_ = std::max(forgotten_index_, index);
    history_.forget(index);
    if (version_ >= erased_results_version) {
        kept_.erase_values(index, values_, pinned_outcomes());
    }
    earlier_.forget_until(versions_context(), index);
}

StateSizes StateMachine::sizes() const {
    return {.usage = values_.usage(),
            .content_bytes = bytes_,
            .versions_bytes = earlier_.bytes(),
            .outcomes = kept_.outcomes().size(),
            .outcome_bytes = kept_.bytes(),
            .events = history_.size(),
            .event_bytes = history_.bytes(),
            .pinned_bytes = pinned_ ? pinned_->bytes() : 0};
}

ValueNotes StateMachine::notes() const {
    return {.time_ns = version_ >= attributes_version ? utc_of(time_ns_, utc_offset_ns_) : time_ns_,
            .attribution = attribution_};
}

void StateMachine::note_change(std::string_view name) {
    if (version_ >= etcd_version && !is_reserved(name)) {
        revision_ = applied_index_;
    }
}

Stored* StateMachine::find_for_command(std::string_view name, std::vector<Event>& events) {
    Stored* const found = values_.find(name);
    if (found == nullptr || !is_overdue(*found)) {
        return found;
    }
    remove(*found, true, events);
    return nullptr;
}

const Stored* StateMachine::find_readable(std::string_view name) const {
    const Stored* const found = values_.find(name);
    return found == nullptr || is_overdue(*found) ? nullptr : found;
}

bool StateMachine::is_overdue(const Stored& stored) const {
    const auto has_passed = [this](const Stored* each) {
        return each != nullptr && each->deadline_ns() != 0 && each->deadline_ns() <= time_ns_;
    };
    return has_passed(&stored) || (stored.lease() && has_passed(values_.find(*stored.lease())));
}

Index StateMachine::overdue_index(const Stored& stored) const {
    if (!history_.knows_overdue()) {
        return 0;
    }
    const Stored* const lease = stored.lease() ? values_.find(*stored.lease()) : nullptr;
    return earlier_of(history_.overdue_index(stored.deadline_ns()),
                      lease == nullptr ? 0 : history_.overdue_index(lease->deadline_ns()));
}

void StateMachine::track(Stored& stored) {
    earlier_.on_stored(stored);
    leases_.add(stored);
    bytes_ += size_of(stored);
    move_deadline(stored, 0, stored.deadline_ns());
}

std::unique_ptr<Stored> StateMachine::extract(const Stored& stored) {
    leases_.remove(stored);
    bytes_ -= size_of(stored);
    move_deadline(stored, stored.deadline_ns(), 0);
    std::unique_ptr<Stored> extracted = values_.extract(stored);
    earlier_.on_extracted(*extracted);
    return extracted;
}

std::string StateMachine::relocate(std::string_view after, std::size_t count,
                                   std::size_t allocation_bytes_max,
                                   bool (*is_beside_hole)(const void*)) {
    constexpr std::size_t bytes_per_value = std::size_t{16} << 10U;
    const RelocationFilter filter{allocation_bytes_max, is_beside_hole};
    std::string last(after);
    StoredValues::Iterator next = values_.upper_bound(last);
    for (std::size_t counted = 0; counted < count; ++counted) {
        if (next == values_.end()) {
            return {};
        }
        last = next->name();
        // A deadline or a lease also has a node in an index, which the filter can't see.
        if (next->deadline_ns() == 0 && !next->lease() && !next->is_worth_moving(filter)) {
            ++next;
            continue;
        }
        StoredValue value = extract(*next)->take();
        const std::size_t copied_bytes = value.bytes.relocate(filter) +
                                         value.lease.relocate(filter) + value.past.relocate(filter);
        counted += copied_bytes / bytes_per_value;
        track(values_.insert(last, std::move(value)));
        next = values_.upper_bound(last);
    }
    return last;
}

void StateMachine::create(std::string_view name, StoredValue&& value, std::vector<Event>& events) {
    if (keeps_versions()) {
        earlier_.revive(versions_context(), name, value.past);
        value.notes = notes();
    }
    events.push_back({.kind = Event::Kind::created,
                      .name = std::string(name),
                      .value = content_of(value),
                      .attribution = attribution_});
    note_change(name);
    track(values_.insert(name, std::move(value)));
}

void StateMachine::replace(Stored& stored, StoredValue&& value, std::vector<Event>& events) {
    if (pinned_) {
        pinned_->preserve(stored, PinnedState::Change::ends);
    }
    if (version_ >= etcd_version) {
        value.first_index = stored.create_index();
        value.overwrites = stored.overwrites() + 1;
    }
    note_change(stored.name());
    events.push_back({.kind = Event::Kind::updated,
                      .name = std::string(stored.name()),
                      .value = content_of(value),
                      .attribution = attribution_,
                      .overdue_index = overdue_index(stored)});
    move_deadline(stored, stored.deadline_ns(), value.deadline_ns);
    bytes_ -= size_of(stored);
    leases_.remove(stored);
    const std::uint64_t old_bytes = stored.data_bytes();
    StoredValue old = stored.take();
    std::int64_t past_grown_bytes = 0;
    events.back().prev_value = content_of(old);
    if (keeps_versions()) {
        value.notes = notes();
        value.past = std::move(old.past);
        past_grown_bytes = earlier_.keep_replaced(versions_context(), old, value.past);
    }
    stored.put(std::move(value));
    values_.note_change(stored, old_bytes);
    earlier_.on_stored(stored, past_grown_bytes);
    leases_.add(stored);
    bytes_ += size_of(stored);
}

Value StateMachine::remove(const Stored& stored, bool expired, std::vector<Event>& events) {
    earlier_.deleted().prefetch(stored.name());
    note_change(stored.name());
    if (pinned_) {
        pinned_->preserve(stored, PinnedState::Change::ends);
    }
    const Index overdue = overdue_index(stored);
    const std::unique_ptr<Stored> removed = extract(stored);
    Value value = removed->value();
    if (keeps_versions()) {
        PastValue deletion{.index = applied_index_, .notes = notes()};
        deletion.notes.expired = expired;
        if (expired) {
            deletion.notes.attribution = {};
        }
        earlier_.keep_deletion(versions_context(), std::string(removed->name()), removed->take(),
                               std::move(deletion));
    }
    events.push_back({.kind = Event::Kind::deleted,
                      .expired = expired,
                      .name = std::string(removed->name()),
                      .value = value,
                      .attribution = expired ? Attribution() : attribution_,
                      .overdue_index = overdue});
    if (version_ >= large_deletes_version &&
        earlier_.exceeds(limits_.versions_bytes_max, versions_excess_bytes_max)) {
        earlier_.trim(versions_context(), 2);
    }
    const std::size_t first_tied = events.size();
    remove_tied(removed->name(), expired, events);
    for (Event& tied : std::span(events).subspan(first_tied)) {
        tied.overdue_index = earlier_of(tied.overdue_index, overdue);
    }
    return value;
}

void StateMachine::reserve_events(std::size_t count, std::vector<Event>& events) {
    constexpr std::size_t later_events = 1000;  // of other operations
    if (count > later_events && events.size() + count > events.capacity()) {
        events.reserve(std::max(events.size() + count + later_events, 2 * events.capacity()));
    }
}

void StateMachine::remove_tied(std::string_view lease, bool expired, std::vector<Event>& events) {
    const std::vector<const Stored*> ending = leases_.take_tied(lease);
    reserve_events(ending.size(), events);
    if (!ending.empty() && !expired && !attribution_.move().empty()) {
        attribution_ = attribution_.with({});  // only the lease has moved
    }
    for (std::size_t i = 0; i < ending.size(); ++i) {
        if (i + 3 < ending.size()) {  // the values of a lease are scattered over the memory
            ending[i + 3]->prefetch(0);
            ending[i + 2]->prefetch(1);
            ending[i + 1]->lease().prefetch();
            values_.prefetch(ending[i + 1]->name());
        }
        remove(*ending[i], expired, events);
    }
}

void StateMachine::set_deadline(Stored& stored, std::int64_t deadline_ns) {
    if (pinned_) {
        pinned_->preserve(stored, PinnedState::Change::stays);
    }
    if (!is_reserved(stored.name())) {  // a restored cluster restarts etcd's leases anyway
        side_effects_ = SideEffects::attributes;
        renewed_.emplace_back(stored.name());
    }
    move_deadline(stored, stored.deadline_ns(), deadline_ns);
    StoredValue value = stored.take();
    value.deadline_ns = deadline_ns;
    stored.put(std::move(value));
}

void StateMachine::touch(Stored& stored, std::int64_t deadline_ns, std::vector<Event>& events) {
    const Value before = stored.value();
    set_deadline(stored, deadline_ns);
    if (version_ >= marks_version && !before.is_lock()) {
        stored.set_marks({LockMark::setting, before.marks.type()});
    }
    if (before.deadline_ns == 0 && version_ >= ttl_events_version && !is_reserved(stored.name())) {
        events.push_back({.kind = Event::Kind::updated,
                          .name = std::string(stored.name()),
                          .value = stored.value(),
                          .prev_value = before,
                          .attribution = attribution_});
    }
}

// Most writes don't change the deadline.
void StateMachine::move_deadline(const Stored& stored, std::int64_t from_ns, std::int64_t to_ns) {
    if (from_ns == to_ns) {
        return;
    }
    if (from_ns == 0) {
        deadlines_.insert({to_ns, &stored});
        return;
    }
    auto deadline = deadlines_.extract({from_ns, &stored});
    FSM_INVARIANT(!deadline.empty());
    if (to_ns != 0) {
        deadline.value().at_ns = to_ns;
        deadlines_.insert(std::move(deadline));
    }
}

std::optional<Value> StateMachine::get(std::string_view name) const {
    const Stored* const found = find_readable(name);
    return found == nullptr ? std::nullopt : std::optional(found->value());
}

std::int64_t StateMachine::next_deadline_ns() const {
    return is_suspended() ? tokens_->next_deadline_ns() : earliest_deadline_ns();
}

std::int64_t StateMachine::earliest_deadline_ns() const {
    const std::int64_t value_ns = deadlines_.empty() ? 0 : deadlines_.begin()->at_ns;
    const std::int64_t token_ns = tokens_->next_deadline_ns();
    return value_ns == 0 || token_ns == 0 ? value_ns + token_ns : std::min(value_ns, token_ns);
}

std::uint64_t StateMachine::digest() const {
    Digest digest;
    snapshot::add_header(snapshot::header_of(*this), digest);
    for (const std::string& record : snapshot::head_records(*this, earlier_.grace_bytes())) {
        digest.add(record);
    }
    if (version_ >= stores_version) {
        digest.add(catalog_->without_labels().encode());
    }
    std::vector<snapshot::Record> records;
    const auto add_all = [&](std::string_view name) {
        for (; !records.empty(); records.pop_back()) {
            snapshot::add_record(name, records.back(), digest);
            digest.add_part(records.back().bytes.or_empty());
        }
    };
    for (const Stored& stored : values_) {
        snapshot::take_apart(stored, version_, records);
        add_all(stored.name());
    }
    for (const auto& [number, deleted] : earlier_.deleted().in_order()) {
        snapshot::take_apart(deleted, records);
        add_all(deleted.name);
    }
    for (const auto& [index, outcome] : kept_.outcomes()) {
        snapshot::add_outcome_head(index, outcome, digest);
        if (const Value* const value = snapshot::value_of(outcome.output)) {
            digest.add_part(*value->bytes);
        }
    }
    if (version_ >= tokens_version) {
        digest.add(tokens_->encode());
    }
    return digest.value();
}

void StateMachine::begin_snapshot(std::size_t event_bytes_max) {
    FSM_INVARIANT(!pinned_);
    pinned_ = std::make_unique<PinnedState>(*this, event_bytes_max);
}

void StateMachine::rewind_snapshot() {
    if (!pinned_) {
        begin_snapshot(0);
    }
    pinned_->rewind();
}

bool StateMachine::read_snapshot(std::size_t bytes_max, std::string& out) {
    FSM_INVARIANT(pinned_);
    return pinned_->read(*this, bytes_max, out);
}

void StateMachine::end_snapshot() {
    pinned_.reset();
}

PinnedOutcomes* StateMachine::pinned_outcomes() {
    return pinned_ ? pinned_->outcomes() : nullptr;
}

}  // namespace cairn::fsm
