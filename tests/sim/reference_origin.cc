// Reference: the first state of a store besides the default one, and the leap that may follow it.
#include "fsm/command.h"
#include "fsm/state_editor.h"
#include "fsm/stores/catalog.h"
#include "tests/sim/reference.h"

namespace cairn::sim {

void Reference::begin_store(const Reference* source, const fsm::StateMachine& first,
                            const raft::Configuration& configuration) {
    if (source != nullptr) {
        asked_ns_ = source->asked_ns_;
        for (const Committed& each : source->log_) {
            if (each.entry.index >= first.applied_index()) {
                break;
            }
            if (each.first_tokens) {
                append_origin(each.entry, each.first_tokens, each.is_inherited, each.is_suspended);
            } else {
                append(each.entry, each.proposed_ns, each.seen_ns, each.seen_term);
            }
        }
    }
    std::string command;
    fsm::encode_version(first.version(), first.limits(), machine_, command);
    raft::Entry entry;
    entry.index = last_index() + 1;
    entry.term = 1;
    entry.stamp_ns = machine_.time_ns();
    entry.kind = raft::EntryKind::command;
    entry.payload = raft::Payload::copy_of(command);
    append_origin(entry, first.tokens(), configuration.inherited_index != 0, first.is_suspended());
    configuration_ = configuration;
    require(first.digest() == machine_.digest(), "the first state is not ",
            source != nullptr ? "that of the backup" : "empty");
}

void Reference::append_origin(const raft::Entry& entry, const fsm::SharedTokens& tokens,
                              bool is_inherited, bool starts_suspended) {
    apply(entry, INT64_MAX, 0);  // the backup's overdue values may expire with it
    log_.back().first_tokens = tokens;
    log_.back().is_inherited = is_inherited;
    log_.back().is_suspended = starts_suspended;
    fsm::StateEditor(machine_).set_suspension({starts_suspended});
    origin_index_ = entry.index;
    first_index_ = entry.index + 1;
    fsm::StateEditor(machine_).remove_stores([](const fsm::StoreEntry& /*store*/) { return true; });
    fsm::StateEditor(machine_).set_tokens(*tokens);
    fsm::StateEditor(machine_).forget_history();
    etcd_.add_revision(entry.index);
    rights_.clear();
    successor_ = 0;
    fenced_index_ = 0;
    users_.begin(*tokens, entry.index);
    if (tokens->users().is_enabled()) {
        trace_.sometimes("store began with users");
    }
    for (const fsm::Token* const token : tokens->tokens()) {
        if (token->user) {
            continue;
        }
        rights_[token->id] = {.name = token->name,
                              .prefix = token->grants.at(0).prefix,
                              .max_bytes = token->grants.at(0).max_bytes,
                              .deadline_ns = token->deadline_ns};
    }
}

void Reference::advance_to(raft::Index index) {
    if (index == last_index() + 1) {
        return;
    }
    require(!log_.empty() && log_.back().is_inherited, "the observer missed entry ",
            last_index() + 1);
    first_index_ = index;
    fsm::StateEditor(machine_).leap_to(index);
    etcd_.add_revision(index);
}

}  // namespace cairn::sim
