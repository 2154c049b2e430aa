#include "server/service/store_calls.h"

#include <utility>

#include "cairn/server/v1/command.pb.h"

namespace cairn::server {
namespace {

// `operation` is for the audit log, where the route alone would mislead.
Claim claim_on_store(const std::string& name, std::string_view operation) {
    Claim claim{.who = Claim::Who::cluster,
                .is_change = true,
                .name = name,
                .store = fsm::default_store_id};
    if (!operation.empty()) {
        claim.operations.push_back({operation, name});
    }
    return claim;
}

Problem invalid_store_name() {
    return invalid(
        "The name of a store must be 1 to 63 lower-case letters, digits and hyphens, with no "
        "hyphen at either end.");
}

std::optional<Problem> problem_of_new_name(const std::string& name) {
    if (!fsm::is_store_name(name)) {
        return invalid_store_name();
    }
    if (name == fsm::default_store_name) {
        return Problem{Reason::store_exists,
                       "The store \"default\" always exists, and can't be replaced."};
    }
    return std::nullopt;
}

Result<StoreStatus> store_of(const StoreOutcome& outcome) {
    using Refusal = StoreOutcome::Refusal;
    switch (outcome.refusal) {
        case Refusal::none:
            break;
        case Refusal::no_store:
            return Problem{Reason::no_such_store, outcome.text};
        case Refusal::exists:
            return Problem{Reason::store_exists, outcome.text};
        case Refusal::not_empty:
            return Problem{Reason::store_not_empty, outcome.text};
        case Refusal::too_many:
            return Problem{Reason::too_many_stores, outcome.text};
        case Refusal::no_room:
            return Problem{Reason::store_full, outcome.text};
        case Refusal::invalid_backup:
            return invalid(outcome.text);
        case Refusal::changed:
            return Problem{Reason::wrong_state, outcome.text};
        case Refusal::not_voter:
            return passing(Reason::not_ready, outcome.text);
        case Refusal::not_administrator:
            return Problem{Reason::not_permitted, outcome.text};
    }
    return outcome.store;
}

}  // namespace

// Dashboards poll it, so it gets no line in the audit log.
Claim claim_of(const ListStores& /*call*/) {
    return {.who = Claim::Who::cluster, .is_continuation = true, .store = fsm::default_store_id};
}

Result<GetStore> query_of(GetStore& call, const Terms& /*terms*/) {
    return fsm::is_store_name(call.name) ? Result<GetStore>(call) : invalid_store_name();
}

Claim claim_of(const GetStore& /*call*/) {
    return claim_of(ListStores());
}

Result<StoreStatus> result_of(const GetStore& /*call*/, StoreOutcome& answer,
                              const Context& /*context*/) {
    return store_of(answer);
}

Result<ListStores> query_of(ListPositions& call, const Terms& /*terms*/) {
    return ListStores{call.read};
}

Claim claim_of(const ListPositions& /*call*/) {
    return {.who = Claim::Who::cluster_backup, .store = fsm::default_store_id};
}

Result<Write> query_of(ConfirmBackups& call, const Terms& terms) {
    v1::Command command;
    v1::SavedBackups& saved = *command.mutable_store()->mutable_saved_backups();
    for (const std::shared_ptr<const VisibleStore>& store : terms.caller.access().stores) {
        const auto age = call.ages_ms.find(store->view->founding_id);
        if (age != call.ages_ms.end() &&
            (store->view->id == terms.caller.store_id() || terms.caller.may_back_up_all_stores())) {
            v1::SavedBackups::Backup& backup = *saved.add_backups();
            backup.set_store(store->view->id);
            backup.set_age_ms(age->second);
        }
    }
    call.confirmed = saved.backups_size();
    return Write{.command = command.SerializeAsString()};
}

Claim claim_of(const ConfirmBackups& /*call*/) {
    return {.who = Claim::Who::backup, .store = fsm::default_store_id};
}

Result<int> result_of(const ConfirmBackups& call, Write::Answer& answer,
                      const Context& /*context*/) {
    if (answer.output.status != fsm::Status::ok) {
        return problem_of(answer.output, {});
    }
    return call.confirmed;
}

Result<CreateStore> query_of(CreateStore& call, const Terms& /*terms*/) {
    if (std::optional<Problem> problem = problem_of_new_name(call.name)) {
        return call.upload == 0 ? Result<CreateStore>(*std::move(problem))
                                : CreateStore{.name = {}, .upload = call.upload};
    }
    return call;
}

Claim claim_of(const CreateStore& call) {
    return claim_on_store(call.name, call.dry_run_bytes ? "dry_run"
                                     : call.move        ? call.move->stage_name()
                                                        : "");
}

Result<StoreOutcome> result_of(const CreateStore& call, StoreOutcome& answer,
                               const Context& /*context*/) {
    if (std::optional<Problem> problem = problem_of_new_name(call.name)) {
        return *std::move(problem);
    }
    const Result<StoreStatus> store = store_of(answer);
    return store ? Result<StoreOutcome>(std::move(answer)) : store.error();
}

int success_status(const StoreOutcome& created) {
    return created.is_replaced || created.is_dry_run ? 200 : 201;
}

Result<ChangeStore> query_of(ChangeStore& call, const Terms& /*terms*/) {
    if (!fsm::is_store_name(call.name)) {
        return invalid_store_name();
    }
    if (call.name == fsm::default_store_name) {
        return Problem{
            Reason::wrong_state,
            call.remove ? "The store \"default\" can't be deleted."
            : call.suspends.has_value() || call.move
                ? "The store \"default\" can't be suspended or moved."
                : "The store \"default\" has no quota of its own; its limit is --max-data-bytes."};
    }
    return call;
}

Claim claim_of(const ChangeStore& call) {
    if (call.suspends.has_value()) {
        return claim_on_store(call.name, *call.suspends ? "suspend" : "resume");
    }
    return claim_on_store(call.name, call.move ? call.move->stage_name() : "");
}

Result<StoreChanged> result_of(const ChangeStore& /*call*/, StoreOutcome& answer,
                               const Context& /*context*/) {
    const Result<StoreStatus> store = store_of(answer);
    return store ? Result<StoreChanged>(StoreChanged{std::move(answer)}) : store.error();
}

Result<UploadPiece> query_of(UploadPiece& call, const Terms& /*terms*/) {
    return UploadPiece{call.upload, call.offset, std::move(call.bytes)};
}

Claim claim_of(const UploadPiece& call) {
    return {.who = Claim::Who::cluster,
            .is_continuation = call.offset != 0,
            .store = fsm::default_store_id};
}

Result<StoreStatus> result_of(const UploadPiece& /*call*/, StoreOutcome& answer,
                              const Context& /*context*/) {
    return store_of(answer);
}

}  // namespace cairn::server
