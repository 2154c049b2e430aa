#include "fsm/state_editor.h"

#include <memory>
#include <utility>

#include "fsm/command.h"
#include "fsm/interpreter.h"
#include "fsm/invariant.h"

namespace cairn::fsm {

void StateEditor::remove_tokens() {
    auto remaining = std::make_shared<TokenTable>(*machine_.tokens_);
    remaining->remove_all();
    machine_.tokens_ = std::move(remaining);
}

void StateEditor::raise_to_latest_version() {
    std::string command;
    encode_version(latest_version, machine_.limits_, machine_, command);
    std::vector<Event> none;
    StateMachine::Interpreter(machine_, machine_.time_ns_, none).run(command);
}

void StateEditor::add_ancestor(std::uint64_t founding_id) {
    auto next = std::make_shared<Catalog>(*machine_.catalog_);
    next->add_ancestor(founding_id, machine_.version_);
    machine_.catalog_ = std::move(next);
}

void StateEditor::set_tokens(TokenTable tokens) {
    machine_.tokens_ = std::make_shared<const TokenTable>(std::move(tokens));
}

void StateEditor::set_suspension(Suspension suspension) {
    machine_.freeze_.suspension = std::move(suspension);
}

void StateEditor::set_store_name(std::string name) {
    if (machine_.version_ >= cluster_backup_version) {
        auto named = std::make_shared<Catalog>(*machine_.catalog_);
        named->set_own_name(std::move(name));
        machine_.catalog_ = std::move(named);
    }
}

void StateEditor::make_move_uncertain() {
    if (StoreMove& move = machine_.freeze_.suspension.move;
        move.stage == StoreMove::Stage::leaving) {
        move.stage = StoreMove::Stage::unknown;
    }
}

void StateEditor::remove_stores(const std::function<bool(const StoreEntry&)>& is_lost) {
    auto remaining = std::make_shared<Catalog>(*machine_.catalog_);
    remaining->end_changes();
    machine_.freeze_ = {.suspension = machine_.freeze_.suspension};
    make_move_uncertain();
    for (const auto& [id, store] : machine_.catalog_->stores()) {
        if (store.is_published() && is_lost(store)) {
            remaining->remove(id);
        }
    }
    machine_.catalog_ = std::move(remaining);
}

void StateEditor::forget_history() {
    machine_.history_.reset(machine_.applied_index_);
    machine_.note_change({});
}

void StateEditor::leap_to(Index index) {
    machine_.history_.reset(index - 1);
    machine_.revision_ = machine_.version_ >= etcd_version ? index : machine_.revision_;
}

void StateEditor::inherit(std::string_view name, Value value) {
    FSM_INVARIANT(machine_.version_ >= etcd_version && value.index <= machine_.applied_index_ &&
                  !machine_.pinned_);
    machine_.track(machine_.values_.insert(name, {std::move(value)}));
}

}  // namespace cairn::fsm
