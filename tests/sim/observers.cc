#include "tests/sim/observers.h"

namespace cairn::sim {

void Observers::on_start(fsm::StoreId store, raft::NodeId node, const raft::CoreStart& start,
                         const fsm::StateMachine& state, const Durable& durable) {
    in_store(store, [&] {
        Observer& observer = of(store);
        if (store != fsm::default_store_id && state.applied_index() != 0 &&
            observer.reference().last_index() == 0) {
            begin_store(store, state, start.configuration);
        }
        observer.on_start(node, start, durable);
    });
}

void Observers::on_stop(raft::NodeId node) {
    for (auto& [store, observer] : observers_) {
        observer.on_stop(node);
    }
}

void Observers::begin_store(fsm::StoreId store, const fsm::StateMachine& first,
                            const raft::Configuration& configuration) {
    const fsm::StoreEntry* const entry = of_default().reference().at(store).catalog->find(store);
    if (entry == nullptr) {
        throw Violation("no entry of the catalog has created it");
    }
    for (const fsm::Token* const token : first.tokens()->tokens()) {
        require(entry->replaces != 0 && of(entry->replaces).reference().has_had_token(token->id),
                "it begins with a token of a store that it doesn't replace");
    }
    const auto backup = backups_.find(first.applied_index() - 1);
    of(store).reference().begin_store(
        backup == backups_.end() ? nullptr : &of(backup->second).reference(), first, configuration);
}

}  // namespace cairn::sim
