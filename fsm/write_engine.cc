#include "fsm/write_engine.h"

#include <algorithm>
#include <array>
#include <utility>

#include "fsm/etcd/leases.h"
#include "fsm/invariant.h"
#include "fsm/quota.h"

namespace cairn::fsm {

std::size_t tied_values_max_of(std::string_view lease, Version version) {
    return lease_id_of(lease) != 0 ? etcd_keys_max(version) : tied_values_max;
}

std::vector<NameUse> uses_of(const Write& write, Version version) {
    // A tie restricts what the owner of the lease can do with it.
    const Access to_lease = version >= strict_access_version ? Access::write : Access::read;
    std::vector<NameUse> uses;
    for (const Write::Operation& operation : write.operations) {
        const Access access = operation.writes() ? Access::write : Access::read;
        uses.push_back(operation.action == Write::Action::remove_prefix
                           ? NameUse::of_prefix(access, operation.name)
                           : NameUse{access, operation.name});
        if (!operation.lease.empty()) {
            uses.push_back({to_lease, operation.lease});
        }
    }
    return uses;
}

Status check_rights(const Write& write, const Sender& sender, const TokenTable& tokens,
                    Version version) {
    if (tokens.trusts(sender.id())) {
        return Status::ok;
    }
    const Token* const token = sender.token();
    if (token == nullptr) {
        return Status::unauthorized;
    }
    const auto is_allowed = [token](const NameUse& use) { return token->allows(use); };
    return std::ranges::all_of(uses_of(write, version), is_allowed) ? Status::ok
                                                                    : Status::forbidden;
}

Write::Outcome StateMachine::WriteEngine::read(const StateMachine& machine, const Write& write) {
    if (returns_too_much(machine, write)) {
        return {.refusal = Status::invalid};
    }
    Write::Outcome outcome;
    for (const Operation& operation : write.operations) {
        std::optional<Value> found = machine.get(operation.name);
        const Index index = found ? found->index : 0;
        if (!operation.condition.holds(index)) {
            outcome.failures.push_back({outcome.results.size(), operation.name, index});
        }
        outcome.results.push_back(
            {.found = operation.action == Action::get ? std::move(found) : std::nullopt});
    }
    if (!outcome.failures.empty()) {
        outcome.results.clear();
    }
    return outcome;
}

Write::Outcome StateMachine::WriteEngine::run(const Token* sender, const OnResult& on_result) {
    if (write_.breaks_limits || returns_too_much(machine_, write_)) {
        return {.refusal = Status::invalid};
    }
    if (machine_.has_overdue()) {
        machine_.find_for_command(write_.expires_first, events_);
    }
    count_new_ties();
    for (const Operation& operation : write_.operations) {
        check(operation);
        if (write_.kind == Output::Kind::etcd && !outcome_.failures.empty()) {
            break;  // that API reports only the first
        }
        if (&operation != &write_.operations.back()) {
            operation.add_removed(removed_);
            if (!new_ties_.empty() && operation.writes() && new_ties_.contains(operation.name)) {
                lease_writes_[operation.name] = &operation;
            }
        }
    }
    if (outcome_.failures.empty()) {
        outcome_.refusal =
            Quota(machine_, write_, machine_.attribution_.detail_bytes(), machine_.is_cluster_full_)
                .check(sender);
    }
    if (outcome_.failures.empty() && outcome_.refusal == Status::ok) {
        outcome_.results.reserve(on_result ? 0 : write_.operations.size());
        for (const Operation& operation : write_.operations) {
            if (on_result) {
                on_result(apply(operation));
            } else {
                outcome_.results.push_back(apply(operation));
            }
        }
    }
    return std::move(outcome_);
}

const Stored* StateMachine::WriteEngine::find(std::string_view name) const {
    return write_.sees_overdue ? machine_.values_.find(name) : machine_.find_readable(name);
}

Stored* StateMachine::WriteEngine::find_to_change(std::string_view name) {
    return write_.sees_overdue ? machine_.values_.find(name)
                               : machine_.find_for_command(name, events_);
}

Index StateMachine::WriteEngine::index_of(std::string_view name) const {
    const Stored* const value = find(name);
    return value == nullptr ? 0 : value->index();
}

std::vector<std::string_view> StateMachine::WriteEngine::names_with(std::string_view prefix) const {
    std::vector<std::string_view> names;
    auto next = machine_.values_.lower_bound(prefix);
    while (next != machine_.values_.end() && next->name().starts_with(prefix) &&
           names.size() <= deleted_together_max) {
        names.emplace_back(next->name());
        ++next;
    }
    return names;
}

// ---- conditions and limits

// It assumes that each get reads the largest value before it, which needs no search.
bool StateMachine::WriteEngine::may_return_too_much(const StateMachine& machine,
                                                    const Write& write) {
    std::size_t total = 0;
    std::size_t put_bytes_max = 0;
    for (const Operation& operation : write.operations) {
        if (operation.action == Action::get || operation.copies_previous) {
            const Stored* const stored = machine.values_.find(operation.name);
            total += std::max(stored == nullptr ? 0 : stored->bytes().size(), put_bytes_max);
        }
        put_bytes_max = std::max(put_bytes_max, operation.value.size());
    }
    return total > returned_bytes_max;
}

bool StateMachine::WriteEngine::returns_too_much(const StateMachine& machine, const Write& write) {
    const bool is_estimate = machine.version_ < short_turns_version;
    if (!is_estimate && !may_return_too_much(machine, write)) {
        return false;
    }
    std::size_t total = 0;
    std::size_t largest = 0;
    std::map<std::string_view, std::size_t> written_bytes;
    for (const Operation& operation : write.operations) {
        const bool is_get = operation.action == Action::get;
        const Stored* const stored =
            is_get || operation.copies_previous ? machine.find_readable(operation.name) : nullptr;
        std::size_t bytes = stored == nullptr ? 0 : stored->bytes().size();
        if (operation.writes() && !is_estimate) {
            written_bytes[operation.name] = operation.value.size();
        } else if (const auto written = written_bytes.find(operation.name);
                   is_get && written != written_bytes.end()) {
            bytes = written->second;
        }
        total += bytes + (is_estimate ? operation.value.size() : 0);
        largest = std::max(largest, bytes);
    }
    return total > (is_estimate ? value_bytes_max : std::max(largest, returned_bytes_max));
}

void StateMachine::WriteEngine::check(const Operation& operation) {
    if (!operation.lease.empty()) {
        check_lease(operation);
    } else if (operation.keeps_expiry) {
        check_kept_lease(operation);
    }
    if (operation.action == Action::put && operation.condition == Write::Condition() &&
        !operation.failure && machine_.leases_.ties().empty()) {
        return;  // nothing below can fail, so the name needn't be looked up
    }
    const Index current = index_of(operation.name);
    if (operation.permanent_count ? !is_folder_as_checked(operation)
                                  : !operation.condition.holds(current)) {
        fail(operation, operation.name, Reason::condition);
    } else if (operation.failure) {
        fail(operation, operation.name, *operation.failure);
    } else if (operation.spares_lease &&
               (machine_.leases_.ties().contains(operation.name) ||
                (operation.action == Action::remove && new_ties_.contains(operation.name)))) {
        fail(operation, operation.name, Reason::is_lease);
    } else if (deletes_too_many(operation, current != 0)) {
        fail(operation, operation.name, Reason::too_many);
    }
}

// Locks and heartbeats come and go, so only permanent values count.
bool StateMachine::WriteEngine::is_folder_as_checked(const Operation& check) const {
    std::uint64_t permanent_count = 0;
    std::size_t count = 0;
    for (auto next = machine_.values_.lower_bound(check.name);
         next != machine_.values_.end() && next->name().starts_with(check.name); ++next) {
        const bool is_permanent = next->deadline_ns() == 0 && !next->lease();
        if (++count > checked_together_max ||
            (is_permanent && next->index() > check.condition.max)) {
            return false;
        }
        permanent_count += is_permanent ? 1 : 0;
    }
    return permanent_count == check.permanent_count;
}

void StateMachine::WriteEngine::count_new_ties() {
    for (const Operation& operation : write_.operations) {
        if (!operation.lease.empty()) {
            const Stored* const value = find(operation.name);
            const bool is_tied = value != nullptr && value->lease().or_empty() == operation.lease;
            new_ties_[operation.lease] += is_tied ? 0 : 1;
        }
    }
    // A value that moves away leaves its place to its target.
    for (const Operation& operation : write_.operations) {
        const bool moves = operation.action == Action::remove && !operation.move.to.empty();
        if (const Stored* const value = moves ? find(operation.name) : nullptr) {
            const auto ties = new_ties_.find(value->lease().or_empty());
            if (ties != new_ties_.end() && ties->second > 0) {
                --ties->second;
            }
        }
    }
}

// An earlier operation can create the lease, except in etcd's transactions.
void StateMachine::WriteEngine::check_lease(const Operation& put) {
    const Stored* const lease = find(put.lease);
    bool exists = lease != nullptr;
    bool is_tied = exists && lease->lease() != nullptr;
    if (const auto written = lease_writes_.find(put.lease);
        written != lease_writes_.end() && write_.kind != Output::Kind::etcd) {
        const Operation& earlier = *written->second;
        exists = earlier.action == Action::put;
        is_tied = earlier.keeps_expiry ? is_tied : !earlier.lease.empty();
    }
    const std::size_t count = machine_.leases().tied_count(put.lease) + new_ties_.at(put.lease);
    const bool is_lease =
        machine_.leases_.ties().contains(put.name) || new_ties_.contains(put.name);
    if (!exists) {
        fail(put, put.lease, Reason::no_lease);
    } else if (is_tied || is_lease) {
        fail(put, put.lease, Reason::lease_tied);
    } else if (count > tied_values_max_of(put.lease, machine_.version_)) {
        fail(put, put.lease, Reason::lease_full);
    }
}

// If an operation before deletes the lease, the value is gone and has no expiry to keep.
void StateMachine::WriteEngine::check_kept_lease(const Operation& put) {
    const Stored* const value = find(put.name);
    if (value == nullptr || !value->lease() || !removed_.contains(*value->lease())) {
        return;
    }
    // Only etcd's transactions delete ranges, and they end at their first failure.
    if (write_.kind != Output::Kind::etcd) {
        return fail(put, *value->lease(), Reason::no_lease);
    }
    for (const Operation& earlier : before(put)) {
        if (earlier.removes(*value->lease())) {
            fail(put, earlier.name, Reason::no_lease);
        }
    }
}

// Also counts the values that end with the names that the operation deletes.
bool StateMachine::WriteEngine::deletes_too_many(const Operation& operation, bool exists) {
    const auto ends_too_many = [this](std::string_view name) {
        const auto tied = machine_.leases_.ties().find(name);
        if (tied == machine_.leases_.ties().end() || machine_.version_ < short_turns_version) {
            return false;
        }
        ending_values_ += tied->second.size();
        ending_named_values_ += lease_id_of(name) == 0 ? tied->second.size() : 0;
        return ending_named_values_ > tied_values_max ||
               ending_values_ > etcd_keys_max(machine_.version_);
    };
    if (operation.action == Action::remove_prefix) {
        const std::vector<std::string_view> names = names_with(operation.name);
        return names.size() > deleted_together_max || std::ranges::any_of(names, ends_too_many);
    }
    // A put first removes an overdue value of its name, which may be a lease.
    const bool removes =
        operation.action == Action::remove || (operation.action == Action::put && !exists);
    return removes && ends_too_many(operation.name);
}

void StateMachine::WriteEngine::fail(const Operation& operation, std::string_view name,
                                     Reason reason) {
    outcome_.failures.push_back({before(operation).size(), name, index_of(name), reason});
}

// ---- effects

Write::Result StateMachine::WriteEngine::apply(const Operation& operation) {
    if (operation.move.empty()) {
        return apply_without_move(operation);
    }
    const Attribution shared = machine_.attribution_;
    machine_.attribution_ = shared.with(operation.move);
    Write::Result result = apply_without_move(operation);
    machine_.attribution_ = shared;
    return result;
}

// A value whose time is over gets the shortest TTL, and expires with the next entry.
std::int64_t StateMachine::WriteEngine::deadline_of(const Operation& operation) const {
    std::int64_t ttl_ns = operation.ttl_ns;
    if (operation.expire_ns != 0) {
        const std::int64_t now_ns = utc_of(machine_.time_ns_, machine_.utc_offset_ns_);
        ttl_ns = std::clamp<std::int64_t>(operation.expire_ns - now_ns, 1, ttl_ns_max);
    }
    const std::int64_t left_ns = std::numeric_limits<std::int64_t>::max() - machine_.time_ns_;
    return ttl_ns == 0 ? 0 : machine_.time_ns_ + std::min(ttl_ns, left_ns);
}

Marks StateMachine::WriteEngine::marks_of(const Operation& put, const Value& value,
                                          const Value* replaced) const {
    if (machine_.version_ < marks_version) {
        return {};
    }
    const bool is_conditional =
        put.condition != Write::Condition() || put.is_checked || put.keeps_expiry;
    LockMark lock = value.is_temporary() ? LockMark::setting : LockMark::none;
    if (value.lease && lease_id_of(*value.lease) != 0) {
        lock = LockMark::none;
    } else if (put.marks.is_lock) {
        lock = *put.marks.is_lock ? LockMark::lock : lock;
    } else if (is_conditional && replaced == nullptr) {
        lock = value.is_temporary() ? LockMark::lock : lock;
    } else if (is_conditional && replaced->is_lock()) {
        lock = replaced->marks.lock();
    }
    return {lock, put.marks.type};
}

Write::Result StateMachine::WriteEngine::apply_without_move(const Operation& operation) {
    const std::int64_t deadline_ns = deadline_of(operation);
    switch (operation.action) {
        case Action::get:
            return {.found = machine_.get(operation.name)};
        case Action::put:
            return {.found = put(operation, deadline_ns)};
        case Action::touch: {
            Stored& stored = *machine_.values_.find(operation.name);
            machine_.touch(stored, deadline_ns, events_);
            return {.found = stored.value()};
        }
        case Action::remove:
            return {.found = remove(operation.name)};
        case Action::remove_prefix:
            return {.deleted = remove_prefix(operation.name)};
        case Action::remove_range:
            return {.deleted = remove_range({operation.name, operation.range_end})};
        case Action::check:
            break;
    }
    return {};
}

std::optional<Value> StateMachine::WriteEngine::put(const Operation& operation,
                                                    std::int64_t deadline_ns) {
    StoredValue value{{operation.shared_value ? operation.shared_value : Bytes(operation.value),
                       machine_.applied_index_, deadline_ns, Bytes::or_null(operation.lease)}};
    Stored* const found = find_to_change(operation.name);
    if (found == nullptr) {
        FSM_INVARIANT(!operation.keeps_expiry);
        value.marks = marks_of(operation, value, nullptr);
        machine_.create(operation.name, std::move(value), events_);
        return std::nullopt;
    }
    Value previous = found->value();
    if (operation.keeps_expiry) {
        value.deadline_ns = previous.deadline_ns;
        value.lease = previous.lease;
    }
    value.marks = marks_of(operation, value, &previous);
    machine_.replace(*found, std::move(value), events_);
    return previous;
}

std::optional<Value> StateMachine::WriteEngine::remove(std::string_view name) {
    const Stored* const found = find_to_change(name);
    return found == nullptr ? std::nullopt : std::optional(machine_.remove(*found, false, events_));
}

std::size_t StateMachine::WriteEngine::remove_prefix(std::string_view prefix) {
    const auto first_event = std::ssize(events_);
    const std::vector<std::string_view> names = names_with(prefix);
    for (const std::string& name : std::vector<std::string>(names.begin(), names.end())) {
        remove(name);  // and what is tied to it
    }
    return std::count_if(events_.begin() + first_event, events_.end(), [&](const Event& event) {
        return !event.expired && event.name.starts_with(prefix);
    });
}

std::size_t StateMachine::WriteEngine::remove_range(const NameRange& names) {
    const auto first_event = std::ssize(events_);
    reserve_events(usage_of(machine_.values_, names).values, events_);
    FSM_INVARIANT(write_.sees_overdue);
    // A removal invalidates the cursor, so one search finds several values.
    std::array<const Stored*, 16> found{};
    for (std::size_t count = 1; count > 0;) {
        RangeCursor cursor(machine_.values_, names);
        for (count = 0; count < found.size() && cursor.get() != nullptr; cursor.next()) {
            found[count++] = cursor.get();
        }
        for (const Stored* const stored : std::span(found).first(count)) {
            const std::size_t event_count = events_.size();
            machine_.remove(*stored, false, events_);
            if (events_.size() > event_count + 1) {
                break;  // the values that were tied to it may be among those found
            }
        }
    }
    return std::count_if(events_.begin() + first_event, events_.end(),
                         [&](const Event& event) { return names.contains(event.name); });
}

}  // namespace cairn::fsm
