// SimNode: shows each store's observer what the node does with that store.
#include <algorithm>
#include <variant>

#include "tests/sim/node.h"

namespace cairn::sim {

namespace {

const server::VisibleStore* find_visible(const server::NodeView& view, fsm::StoreId store) {
    const std::shared_ptr<const server::AccessState> state = view.tokens.state();
    const auto found =
        std::ranges::find(state->stores, store, [](const auto& each) { return each->view->id; });
    return found == state->stores.end() ? nullptr : found->get();
}

}  // namespace

bool SimNode::has_replica(const std::function<bool(const server::Replica&)>& is_wanted) const {
    bool has = false;
    host_->stores().for_each([&](const server::Replica& each) { has = has || is_wanted(each); });
    return has;
}

const server::StoreView* SimNode::view_of(fsm::StoreId store) const {
    if (store == fsm::default_store_id) {
        return &view_;
    }
    const server::VisibleStore* const visible = find_visible(view_, store);
    return visible == nullptr ? nullptr : visible->view.get();
}

fsm::SharedTokens SimNode::visible_tokens(fsm::StoreId store) const {
    if (store == fsm::default_store_id) {
        return view_.tokens.get();
    }
    const server::VisibleStore* const visible = find_visible(view_, store);
    return visible == nullptr ? nullptr : visible->tokens;
}

bool SimNode::has_missed_forget(fsm::StoreId store) const {
    return !tracked_.contains(store) || tracked_.at(store).forget_check.has_missed_one();
}

bool SimNode::has_skipped(fsm::StoreId store, fsm::Index index) const {
    return std::ranges::any_of(tracked_.at(store).skipped, [index](const auto& range) {
        return index >= range.first && index < range.second;
    });
}

SimNode::Tracked& SimNode::tracked(fsm::StoreId store) {
    const Reference& reference = world_.observers.of(store).reference();
    return tracked_
        .try_emplace(store, Tracked{{reference, world_.trace}, {reference, world_.swarm}})
        .first->second;
}

// The store must still know its term and vote.
void SimNode::on_damaged(fsm::StoreId store, const std::string& damage) {
    require(std::exchange(tracked(store).is_damaged, true) || flipped_, "node ", id_,
            " finds damage that nobody did: ", damage);
    world_.trace.note(id_, "store damaged", store);
    world_.trace.sometimes("damaged store found at start");
    Durable& durable = durable_.stores[store];
    world_.observers.of(store).on_log_lost(id_, durable);
    durable.entries.clear();
    durable.snapshot_index = 0;
}

void SimNode::on_opened(fsm::StoreId store, const raft::CoreStart& start,
                        const fsm::StateMachine& state) {
    Durable& durable = durable_.stores[store];
    world_.observers.on_start(store, id_, start, state, durable);
    durable.hard_state = start.hard_state;
    durable.snapshot_index = start.stored.empty() ? state.applied_index() : start.base.index;
    if (!start.stored.empty()) {
        world_.trace.sometimes("started from a checkpoint");
    }
    durable.entries.clear();
    for (const raft::Entry& entry : start.entries) {
        durable.entries[entry.index] = {entry.term, digest_of(entry)};
    }
    tracked(store).forget_check.on_start();
    tracked(store).applied_index = state.applied_index();
}

void SimNode::observe(const server::Replica& replica) {
    const fsm::StoreId store = replica.id();
    Observer& observer = world_.observers.of(store);
    if (store != fsm::default_store_id) {
        if (!observer.is_running(id_)) {
            const raft::Core& core = replica.core();
            on_opened(store,
                      {.base = core.log().base(),
                       .configuration = core.configuration(),
                       .hard_state = core.hard_state(),
                       .entries = {}},
                      *replica.state().data());
        }
        // SimRunner sees only the default store's snapshots. The next start checks this claim.
        durable_.stores[store].snapshot_index = replica.snapshots().last_index();
        tracked(store).is_damaged = replica.is_damaged();
    }
    in_store(store, [&] { observer.on_step(id_, replica, steady_ns()); });
    if (HistoryCheck& check = tracked(store).history_check;
        !may_lose_history_ && !observer.looks_away()) {
        check.excuse_until(
            std::max(observer.snapshot_sent_to(id_), observer.reference().origin_index()));
        in_store(store, [&] { check.on_step(replica, world_.queue.now_ns()); });
    }
    if (host_->stores().find(store)->quiescent) {
        world_.trace.sometimes("store quiescent");
        const Reference& reference = observer.reference();
        const raft::Index next = replica.summary().applied_index() + 1;
        require(
            next > reference.last_index() || clock_base_ns_ + rated(reference.at(next).seen_ns) >=
                                                 host_->state().confirmed_ns - 1 * us,
            "node ", id_, " takes the quiescent store ", store, " for current, but lacks entry ",
            next);
    }
}

// A turn that a quiescent store hasn't asked for must find no work.
void SimNode::check_quiescent_stores() {
    for (const server::HostedStore* const store : host_->stores().running()) {
        if (!store->quiescent || !random_of_checks_.chance(world_.swarm.quiescent_check_of_10000)) {
            continue;
        }
        server::Replica& replica = *store->replica();
        // Only the rare turns correct a clock that has drifted.
        const std::int64_t offset_ns = utc_ns() - replica.node().log_time_ns(steady_ns());
        if (std::abs(offset_ns - replica.summary().utc_offset_ns()) >
            server::ClockKeeper::utc_tolerance_ns) {
            continue;
        }
        const auto work = [&] {
            return std::map<std::string, std::uint64_t>{
                {"proposal", replica.core().log().last_index()},
                {"apply", replica.summary().applied_index()},
                {"trim", replica.core().log().first_stored_index()},
                {"snapshot", replica.snapshots().is_taking()},
                {"message", transport_->application_sends},
                {"read", replica.reads().waiting()},
                {"response", responses_}};
        };
        const auto before = work();
        replica.request_turn();
        replica.turn();
        for (const auto& [kind, count] : work()) {
            require(count == before.at(kind), "the quiescent store ", store->id(), " on node ", id_,
                    " has an overdue ", kind);
        }
    }
}

void SimNode::on_applied(fsm::StoreId store, const raft::Entry& entry, const fsm::Output& output,
                         std::span<const fsm::Event> events) {
    Tracked& own = tracked(store);
    if (!host_) {  // the start applies the entries up to a checkpoint
        const Observer& observer = world_.observers.of(store);
        require(observer.looks_away() ||
                    digest_of(output, events) == observer.reference().at(entry.index).outcome,
                "node ", id_, " replays entry ", entry.index, " with another result");
        own.applied_index = entry.index;
        return;
    }
    require(own.applied_in_turn < world_.swarm.applied_per_turn_max, "node ", id_,
            " applies too much in one turn");
    own.applied_in_turn += 1 + events.size();
    if (entry.index > own.applied_index + 1) {
        own.skipped.emplace_back(own.applied_index, entry.index - 1);
    }
    own.applied_index = entry.index;
    const fsm::StateMachine& state = *replica_of(store)->state().data();
    if (state.version() > 1) {
        world_.trace.sometimes("cluster version raised");
    }
    world_.observers.of(store).on_applied(id_, entry, output, events, state);
}

void SimNode::on_send(const raft::Message& message) {
    const fsm::StoreId store = raft::header_of(message).group;
    in_store(store, [&] {
        require(replica_of(store) != nullptr, "node ", id_, " sends a message after the deletion");
        world_.observers.of(store).on_send(id_, replica_of(store)->core(), message);
        if (const auto* append = std::get_if<raft::AppendEntries>(&message);
            append != nullptr && !append->entries.empty() &&
            append->prev_log_index < replica_of(store)->core().log().base().index) {
            world_.trace.sometimes("entries sent from the disk");
        }
    });
}

void SimNode::on_request(const server::AnyRequest& request) {
    const auto note = [&](const auto& asked) {
        if constexpr (requires { asked->store; }) {
            if (const server::Replica* const replica = replica_of(asked->store)) {
                tracked(asked->store)
                    .forget_check.on_request(request, replica->summary().applied_index());
                tracked(asked->store).history_check.on_request(request);
            }
        }
    };
    std::visit(note, request);
}

}  // namespace cairn::sim
