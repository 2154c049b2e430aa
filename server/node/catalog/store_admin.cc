#include "server/node/catalog/store_admin.h"

#include <algorithm>
#include <map>
#include <numeric>

#include <spdlog/spdlog.h>

#include "fsm/stores/content_digest.h"
#include "server/base/duration.h"
#include "server/base/printable.h"

namespace cairn::server {

namespace {

using MoveStage = fsm::StoreMove::Stage;

// The node that began a change has this long to finish it. Stepping in earlier would be safe, too.
constexpr std::int64_t change_patience_ns = 5 * ns_per_s;

}  // namespace

Procedure<bool> StoreAdmin::run(Asked<ConfirmTokens>& asked) {
    const auto [failure, unconfirmed] = co_await node_.catalog.confirm_all(asked.deadline_ns);
    asked.failure = failure == Failure::none && !unconfirmed.empty() ? Failure::no_leader : failure;
    // The service refuses a user's token after this error, so no intact store may be missing.
    if (!unconfirmed.empty() &&
        std::ranges::all_of(unconfirmed, std::bind_front(&StoreHealth::is_lost, &node_.health))) {
        asked.error =
            "The token is either invalid, or for a store that is damaged and has to be restored.";
    }
    co_return true;
}

// A store without a leader is listed as such.
Procedure<bool> StoreAdmin::run(Asked<ListStores>& asked) {
    std::map<fsm::StoreId, std::int64_t> confirmed_utc_ns;
    asked.served.consistency = asked.query.read.consistency;
    if (asked.query.read.consistency != Consistency::local) {
        node_.stores.for_each([&](const Replica& replica) {
            confirmed_utc_ns[replica.id()] = replica.reads().now_utc_ns();
        });
        const CatalogClient::Confirmation round =
            co_await node_.catalog.confirm_all(asked.deadline_ns);
        asked.failure = round.failure;
        // That didn't wait for long entries, which change the sizes of their stores.
        std::map<fsm::StoreId, raft::Index> committed;
        node_.stores.for_each([&](const Replica& replica) {
            committed[replica.id()] = replica.core().commit_index();
        });
        const std::int64_t until_ns =
            std::min(asked.deadline_ns, node_.procedures.now_ns() + 2 * ns_per_s);
        for (const auto& each : committed) {
            const auto is_applied = [&] {
                const Replica* const replica = node_.stores.replica_of(each.first);
                return replica == nullptr || replica->core().handed_out_commit() >= each.second;
            };
            const bool is_in_time = co_await node_.procedures.until(is_applied, until_ns);
            if (!is_in_time || round.unconfirmed.contains(each.first)) {
                confirmed_utc_ns.erase(each.first);
            }
        }
    } else {
        // After a restart, the catalog lacks the stores that are still in the log.
        const raft::Core& core = node_.metadata.core();
        const auto is_applied = [&, index = core.commit_index()] {
            return core.handed_out_commit() >= std::min(index, core.commit_index());
        };
        const bool is_in_time = co_await node_.procedures.until(is_applied, asked.deadline_ns);
        asked.failure = is_in_time ? Failure::none : Failure::timeout;
    }
    for (const fsm::StoreEntry* const store : node_.metadata.published()) {
        asked.answer.push_back(node_.health.status_of(*store));
        const Replica* const replica = node_.stores.replica_of(store->id);
        if (replica != nullptr && confirmed_utc_ns.contains(store->id) &&
            replica->state().data() != nullptr) {
            const fsm::StateSummary& state = replica->summary();
            asked.answer.back().position = {replica->lineage().founding_id(), state.applied_index(),
                                            state.time_ns(), confirmed_utc_ns[store->id]};
        }
    }
    std::ranges::sort(asked.answer, {}, &StoreStatus::name);
    co_return true;
}

Procedure<bool> StoreAdmin::run(Asked<GetStore>& asked) {
    StoreChange read{asked, asked.answer, asked.query.name};
    if (!read.check(
            co_await node_.catalog.read_barrier(ClusterMetadata::group(), asked.deadline_ns))) {
        co_return false;
    }
    const auto stores = node_.metadata.published();
    const auto found = std::ranges::find(stores, read.name, &fsm::StoreEntry::name);
    if (found == stores.end()) {
        co_return read.refuse(missing_store(read.name));
    }
    const fsm::StoreId store = (*found)->id;
    if (!co_await read_status(read, store)) {
        co_return false;
    }
    if (asked.query.with_digest && asked.answer.store.suspension.is_suspended) {
        co_return co_await add_digest(read, store);
    }
    co_return true;
}

Procedure<bool> StoreAdmin::add_digest(StoreChange& read, fsm::StoreId store) {
    for (fsm::ContentDigest digest;; co_await node_.procedures.next_turn()) {
        const Replica* const replica = node_.stores.replica_of(store);
        const fsm::StateMachine* const data =
            replica != nullptr ? replica->state().data() : nullptr;
        if (data == nullptr || data->freeze().suspension != read.outcome.store.suspension) {
            co_return read.check(Failure::dropped, std::string(store_is_frozen));
        }
        if (!digest.step(*data)) {
            read.outcome.store.digest = digest.value();
            co_return true;
        }
    }
}

Procedure<bool> StoreAdmin::read_status(StoreChange& change, fsm::StoreId store) {
    const Failure failure = co_await node_.catalog.read_barrier(store, change.request.deadline_ns);
    const fsm::StoreEntry* const entry = node_.metadata.find(store);
    if (entry == nullptr) {
        co_return change.check(Failure::dropped, std::string(store_is_frozen));
    }
    change.outcome.store = node_.health.status_of(*entry);
    co_return change.check(failure);
}

Procedure<bool> StoreAdmin::run(Asked<ChangeStore>& asked) {
    const ChangeStore& query = asked.query;
    StoreChange change{asked, asked.answer, query.name, query.sender};
    if (!change.check(
            co_await node_.catalog.read_barrier(ClusterMetadata::group(), asked.deadline_ns))) {
        co_return false;
    }
    if (!node_.metadata.tokens().may_administrate(query.sender)) {
        co_return change.refuse(refusal_of(fsm::Status::forbidden, query.name));
    }
    const fsm::StoreEntry* const found = node_.metadata.catalog()->find(query.name);
    if (found == nullptr) {
        co_return change.refuse(missing_store(query.name));
    }
    if (query.suspends.has_value() || query.move) {
        co_return co_await change_suspension(change, found->id, query);
    }
    fsm::StoreEntry store = *found;
    v1::StoreCommand update;
    update.mutable_update()->set_id(store.id);
    update.mutable_update()->set_max_bytes(query.max_bytes);
    store.max_bytes = query.remove ? store.max_bytes : query.max_bytes;
    Procedure<bool> work =
        query.remove ? remove(change, store.id, query.force) : node_.catalog.commit(change, update);
    const bool is_done = co_await work;
    asked.answer.store = node_.health.status_of(store);
    co_return is_done;
}

Procedure<bool> StoreAdmin::change_suspension(StoreChange& change, fsm::StoreId store,
                                              const ChangeStore& query) {
    if (!co_await read_status(change, store)) {
        co_return false;
    }
    const fsm::Suspension current = change.outcome.store.suspension;
    if (query.move && query.move->stage == MoveStage::cancelled &&
        query.move->id == current.move.id && current.move.stage == MoveStage::arriving) {
        co_return co_await remove_copy(change, store, current);
    }
    if (query.suspends == false && current.may_serve_elsewhere() && !query.force) {
        co_return change.refuse(
            {StoreOutcome::Refusal::changed,
             "The store may serve in another cluster, so it stays suspended. Run cairn store move "
             "again to finish its move. If the other side is gone for good, add ?force=true."});
    }
    const std::optional<fsm::Suspension> next =
        query.move ? current.after(*query.move) : current.with_suspended(query.suspends == true);
    if (!next) {
        co_return change.refuse({StoreOutcome::Refusal::changed,
                                 "The store has been resumed, restored or moved meanwhile, so this "
                                 "move can't continue."});
    }
    if (next == current) {
        co_return true;
    }
    v1::FreezeCommand command;
    current.encode(*command.mutable_expected_suspension());
    next->encode(*command.mutable_set_suspension());
    const AskedPointer<Write> done =
        co_await node_.catalog.write(store, command, change.request.deadline_ns);
    if (!change.check(done->failure, done->error)) {
        co_return false;
    }
    if (done->answer.output.status != fsm::Status::ok) {
        co_return change.check(Failure::dropped, std::string(store_is_frozen));
    }
    spdlog::info("store {}: {}{}", change.name, next->is_suspended ? "suspended" : "resumed",
                 query.move
                     ? fmt::format("; move {:016x} with {}: {}", query.move->id,
                                   printable(query.move->other_endpoint), query.move->stage_name())
                     : "");
    change.outcome.store.suspension = *next;
    change.outcome.may_serve_elsewhere = !query.move && current.may_serve_elsewhere();
    co_return true;
}

Procedure<bool> StoreAdmin::remove_copy(StoreChange& change, fsm::StoreId store,
                                        fsm::Suspension expected) {
    v1::FreezeCommand freeze;
    freeze.set_freeze(fsm::Freeze::deletion);
    expected.encode(*freeze.mutable_expected_suspension());
    v1::StoreCommand command;
    command.set_finish_deletion(store);
    if (!co_await node_.catalog.freeze(change, store, freeze, change.request.deadline_ns)) {
        co_return false;
    }
    co_return co_await node_.catalog.commit(change, command);
}

// The freeze decides. A forced deletion goes on if it gets no result, as the store may be broken.
Procedure<bool> StoreAdmin::remove(StoreChange& change, fsm::StoreId store, bool is_forced) {
    Request& request = change.request;
    const std::int64_t deadline_ns =
        is_forced ? std::midpoint(node_.procedures.now_ns(), request.deadline_ns)
                  : request.deadline_ns;
    v1::FreezeCommand freeze;
    fsm::Suspension suspension;
    // The barrier may fail: the freeze takes effect only if the suspension is still this one.
    const bool is_stage_known =
        Failure::none == co_await node_.catalog.read_barrier(
                             store, std::midpoint(node_.procedures.now_ns(), deadline_ns));
    if (const Replica* const replica = node_.stores.replica_of(store)) {
        suspension = replica->summary().freeze().suspension;
    }
    suspension.encode(*freeze.mutable_expected_suspension());
    const MoveStage stage = suspension.move.stage;
    if ((stage == MoveStage::leaving || stage == MoveStage::unknown) &&
        !node_.health.is_lost(store)) {
        co_return change.refuse(
            {StoreOutcome::Refusal::changed,
             "The store's move isn't finished, so this may be its only copy. Run cairn store move "
             "again, or cancel the move with cairn store resume."});
    }
    freeze.set_freeze(fsm::Freeze::deletion);
    freeze.set_only_if_empty(!is_forced && stage != MoveStage::left);
    const bool is_frozen = co_await node_.catalog.freeze(change, store, freeze, deadline_ns);
    const bool may_skip_freeze = is_forced && request.failure != Failure::none &&
                                 request.failure != Failure::unsupported &&
                                 (is_stage_known || node_.health.is_lost(store));
    if (!is_frozen && !may_skip_freeze) {
        co_return false;
    }
    v1::StoreCommand command;
    if (is_frozen) {
        command.set_finish_deletion(store);
    } else {
        command.set_remove(store);
    }
    const bool is_done = co_await node_.catalog.commit(change, command);
    if (request.failure != Failure::none && request.failure != Failure::unknown) {
        request.failure = Failure::interrupted;  // the store's leader may finish it
    }
    co_return is_done;
}

void StoreAdmin::tick() {
    node_.stores.for_each_awake([this](const Replica& replica) {
        const fsm::StoreId successor = replica.summary().freeze().successor;
        const bool is_decided = successor == fsm::Freeze::deletion ||
                                (successor != 0 && node_.metadata.was_deleted(successor));
        if (is_decided && replica.leads() && ending_.insert(replica.id()).second) {
            node_.procedures.spawn(end_freeze(replica.id(), successor));
        }
    });
    for (const auto& [index, reservation] : node_.metadata.catalog()->reservations()) {
        // The reservation of a restore ends with its new store.
        if (node_.metadata.core().is_leader() && !reservation.certificate.empty() &&
            ending_.insert(index).second) {
            node_.procedures.spawn(end_reservation(index, reservation.store));
        }
    }
}

// If a write of these two fails, the next tick() begins again.
Procedure<> StoreAdmin::end_freeze(fsm::StoreId store, fsm::StoreId successor) {
    const std::int64_t deadline_ns = node_.procedures.now_ns() + change_patience_ns;
    if (successor != fsm::Freeze::deletion) {
        v1::FreezeCommand thaw;
        thaw.set_thaw(successor);
        co_await node_.catalog.write(store, thaw, deadline_ns);
    } else if (!co_await node_.procedures.until([&] { return node_.metadata.was_deleted(store); },
                                                deadline_ns)) {
        v1::StoreCommand finish;
        finish.set_finish_deletion(store);
        co_await node_.catalog.write(finish, 0, deadline_ns + change_patience_ns);
    }
    ending_.erase(store);
}

// The token may still be on its way to the store, which must refuse it from now on.
Procedure<> StoreAdmin::end_reservation(fsm::Index index, fsm::StoreId store) {
    const auto has_ended = [&] {
        return !node_.metadata.catalog()->reservations().contains(index);
    };
    if (!co_await node_.procedures.until(has_ended,
                                         node_.procedures.now_ns() + change_patience_ns)) {
        const std::int64_t deadline_ns = node_.procedures.now_ns() + change_patience_ns;
        v1::FreezeCommand fence;
        fence.set_fence(index);
        const AskedPointer<Write> fenced = co_await node_.catalog.write(store, fence, deadline_ns);
        if (fenced->failure == Failure::none || node_.health.is_lost(store)) {
            v1::StoreCommand release;
            release.set_release(index);
            co_await node_.catalog.write(release, 0, deadline_ns);
        }
    }
    ending_.erase(index);
}

}  // namespace cairn::server
