#include "fsm/history/redo.h"

#include <algorithm>
#include <utility>

#include "fsm/etcd/leases.h"
#include "fsm/interpreter.h"
#include "fsm/text.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

std::string Redo::side_effects_of(const StateMachine& machine, std::string_view command) {
    server::v1::SideEffects message;
    message.set_utc_offset_ns(machine.utc_offset_ns_);
    if (machine.side_effects_ == StateMachine::SideEffects::command) {
        message.set_command(std::string(command));
    }
    for (const std::string& name : machine.renewed_) {
        if (const Stored* const stored = machine.values_.find(name)) {
            server::v1::SideEffects::Renewal& renewal = *message.add_renewals();
            renewal.set_name(name);
            renewal.set_deadline_ns(stored->deadline_ns());
        }
    }
    return message.SerializeAsString();
}

Version Redo::version_of(const server::v1::Command& command) {
    Version version = std::max({fsm::version_of(command.store()), command.version().version(),
                                command.has_freeze() ? freeze_version : 0,
                                command.tokens().has_update() ? token_updates_version : 0,
                                command.has_users() ? users_version : 0,
                                command.freeze().has_set_suspension() ? suspension_version : 0});
    for (const server::v1::Token& token : command.tokens().create()) {
        version = std::max(version, version_of_grants(decode_token(token)));
    }
    return version;
}

// A full backup that an earlier release wrote can have a lower version than its store had.
void Redo::require(Version version) {
    if (machine_.version_ >= stores_version) {
        machine_.version_ = std::max(machine_.version_, version);
    }
}

bool Redo::run(std::string command) {
    if (server::v1::Command parsed; parsed.ParseFromString(command)) {
        require(version_of(parsed));
        // The condition has held, but the full backup may lack the details that it names.
        if (parsed.freeze().has_expected_suspension()) {
            parsed.mutable_freeze()->clear_expected_suspension();
            command = parsed.SerializeAsString();
        }
        if (parsed.store().has_certificate_change()) {
            parsed.mutable_store()->mutable_certificate_change()->set_is_replayed(true);
            command = parsed.SerializeAsString();
        }
    }
    return StateMachine::Interpreter(machine_, machine_.time_ns_, caused_).run(command).status ==
           Status::ok;
}

bool Redo::add_side_effects(Index index, std::int64_t utc_ns, std::string_view message) {
    if (!end_entry() ||
        !side_effects_.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
        return false;
    }
    machine_.utc_offset_ns_ = side_effects_.utc_offset_ns();
    return begin_entry(index, utc_ns);
}

bool Redo::add(const Event& event) {
    if ((!is_in_entry_ || event.at_index != machine_.applied_index_) &&
        !(end_entry() && begin_entry(event.at_index, event.time_ns))) {
        return false;
    }
    if (event.at_position != position_++ || (matched_ == caused_.size() && !carry_out(event))) {
        return false;
    }
    lacks_events_ = !event.last_of_index;
    const Event& caused = caused_[matched_++];
    const auto ended_index = [](const Event& each) {
        return each.ended() == nullptr ? 0 : each.ended()->index;
    };
    return caused.kind == event.kind && caused.name == event.name &&
           ended_index(caused) == ended_index(event);
}

bool Redo::carry_out(const Event& event) {
    caused_.clear();
    matched_ = 0;
    machine_.attribution_.assign(event.attribution.author(), event.attribution.comment());
    if (!event.attribution.comment().empty()) {
        require(comments_version);
    }
    if (const Move move = event.attribution.move(); !move.empty()) {
        machine_.attribution_ = machine_.attribution_.with(move);
    }
    Stored* const stored = machine_.values_.find(event.name);
    if ((stored == nullptr) != (event.kind == Event::Kind::created) ||
        !is_storable_name(event.name, machine_.version_)) {
        return false;
    }
    if (stored == nullptr) {
        machine_.create(event.name, {event.value}, caused_);
    } else if (event.only_adds_ttl()) {
        require(ttl_events_version);
        machine_.touch(*stored, event.value.deadline_ns, caused_);
    } else if (event.kind == Event::Kind::updated) {
        machine_.replace(*stored, {event.value}, caused_);
    } else {
        machine_.remove(*stored, event.expired, caused_);
    }
    return !caused_.empty();
}

bool Redo::begin_entry(Index index, std::int64_t utc_ns) {
    std::int64_t time_ns = 0;
    if (index <= machine_.applied_index_ ||
        __builtin_sub_overflow(utc_ns, machine_.utc_offset_ns_, &time_ns)) {
        return false;
    }
    is_in_entry_ = true;
    position_ = 0;
    machine_.applied_index_ = index;
    machine_.time_ns_ = std::max(machine_.time_ns_, time_ns);
    machine_.expire_tokens(machine_.time_ns_);
    return true;
}

bool Redo::end_entry() {
    if (!std::exchange(is_in_entry_, false)) {
        return true;
    }
    for (const server::v1::SideEffects::Renewal& renewal : side_effects_.renewals()) {
        Stored* const stored = machine_.values_.find(renewal.name());
        if (stored == nullptr) {
            return false;
        }
        machine_.set_deadline(*stored, renewal.deadline_ns());
    }
    machine_.renewed_.clear();
    const std::string& original = side_effects_.original_command();
    const std::string& command = original.empty() ? side_effects_.command() : original;
    const bool has_run = command.empty() || run(command);
    side_effects_.Clear();
    if (machine_.version_ >= limits_version) {
        machine_.earlier_.trim(machine_.versions_context(),
                               forgotten_versions_per_entry + std::size_t{2} * position_);
    }
    return has_run && !lacks_events_ && matched_ == caused_.size() &&
           machine_.version_ <= latest_version;
}

bool Redo::finish() {
    const bool fits = end_entry();
    // A lease that no event has ended was renewed. The first leader restarts it.
    for (auto next = machine_.values_.lower_bound(reserved_prefix);
         next != machine_.values_.end() && is_reserved(next->name()); ++next) {
        if (next->deadline_ns() != 0) {
            const std::int64_t ttl_ns = lease_ttl_ns(granted_ttl_s(*next));
            machine_.set_deadline(*machine_.values_.find(next->name()),
                                  std::max(next->deadline_ns(), machine_.time_ns_ + ttl_ns));
        }
    }
    machine_.history_.reset(machine_.applied_index_);
    return fits;
}

}  // namespace cairn::fsm
