// How a restore, a recovery or an import changes a state outside of the log.
#include <memory>
#include <utility>

#include "fsm/command.h"
#include "fsm/interpreter.h"
#include "fsm/invariant.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

void StateMachine::remove_tokens() {
    auto remaining = std::make_shared<TokenTable>(*tokens_);
    remaining->remove_all();
    tokens_ = std::move(remaining);
}

void StateMachine::raise_to_latest_version() {
    std::string command;
    encode_version(latest_version, limits_, *this, command);
    std::vector<Event> none;
    Interpreter(*this, time_ns_, none).run(command);
}

void StateMachine::add_ancestor(std::uint64_t founding_id) {
    auto next = std::make_shared<Catalog>(*catalog_);
    next->add_ancestor(founding_id);
    catalog_ = std::move(next);
}

void StateMachine::set_tokens(TokenTable tokens) {
    tokens_ = std::make_shared<const TokenTable>(std::move(tokens));
}

void StateMachine::set_store_name(std::string name) {
    if (version_ >= cluster_backup_version) {
        auto named = std::make_shared<Catalog>(*catalog_);
        named->set_own_name(std::move(name));
        catalog_ = std::move(named);
    }
}

void StateMachine::remove_stores(const std::function<bool(const StoreEntry&)>& is_lost) {
    auto remaining = std::make_shared<Catalog>(*catalog_);
    remaining->end_changes();
    freeze_ = {.suspension = freeze_.suspension};
    for (const auto& [id, store] : catalog_->stores()) {
        if (store.is_published() && is_lost(store)) {
            remaining->remove(id);
        }
    }
    catalog_ = std::move(remaining);
}

void StateMachine::forget_history() {
    history_.reset(applied_index_);
    note_change({});
}

void StateMachine::leap_to(Index index) {
    history_.reset(index - 1);
    revision_ = version_ >= etcd_version ? index : revision_;
}

void StateMachine::inherit(std::string_view name, Value value) {
    FSM_INVARIANT(version_ >= etcd_version && value.index <= applied_index_ && !pinned_);
    track(values_.insert(name, {std::move(value)}));
}

}  // namespace cairn::fsm
