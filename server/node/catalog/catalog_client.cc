#include "server/node/catalog/catalog_client.h"

#include <algorithm>

#include <spdlog/spdlog.h>

#include "server/base/duration.h"

namespace cairn::server {

namespace {

Procedure<> respond_after(std::shared_ptr<Request> request, Procedure<bool> procedure) {
    co_await procedure;
    answer(request, request->failure);
}

bool check_recording(StoreChange& change, const Asked<Write>& done) {
    if (!change.check(done.failure, done.error)) {
        return change.fail_without_effect();
    }
    return done.answer.output.status == fsm::Status::ok ||
           change.check(
               Failure::conflict,
               fmt::format("A cluster can bind {} different certificate names; use one again.",
                           fsm::BoundCertificates::ids_max));
}

}  // namespace

bool StoreChange::fail_without_effect() {
    if (request.failure == Failure::interrupted || request.failure == Failure::unknown) {
        request.failure = Failure::dropped;
    }
    return false;
}

void CatalogClient::serve(std::shared_ptr<Request> request, Procedure<bool> procedure,
                          Failure if_stopped) {
    Procedure<> whole = respond_after(request, std::move(procedure));
    procedures_.spawn(std::move(whole), [request = std::move(request), if_stopped]() mutable {
        answer(request, if_stopped);
    });
}

template <class Query>
AskedPointer<Query> CatalogClient::submit(fsm::StoreId store, Query query,
                                          std::int64_t deadline_ns) {
    auto asked = std::make_shared<Asked<Query>>(std::move(query));
    asked->store = store;
    asked->timeout_ms = static_cast<int>(
        std::clamp<std::int64_t>((deadline_ns - procedures_.now_ns()) / ns_per_ms, 1, 60'000));
    if (Replica* const replica = node_.stores.replica_of(store);
        replica != nullptr && !health_.is_lost(store)) {
        replica->submit(asked, own_requests_);
    } else {
        asked->failure = Failure::no_leader;
    }
    return asked;
}

// ---- reads

Procedure<Failure> CatalogClient::read_barrier(fsm::StoreId store, std::int64_t deadline_ns,
                                               ConfirmTokens query) {
    const AskedPointer<ConfirmTokens> read = submit(store, query, deadline_ns);
    co_await procedures_.until([&] { return OwnRequests::is_answered(*read); });
    co_return read->failure;
}

Procedure<CatalogClient::Confirmation> CatalogClient::confirm_all(std::int64_t deadline_ns) {
    round_deadline_ns_ = std::max(round_deadline_ns_, deadline_ns);
    if (std::exchange(has_round_begun_, false)) {
        Round previous = std::exchange(round_, std::make_shared<std::optional<Confirmation>>());
        procedures_.spawn(run_round(round_, std::move(previous)));
    }
    const Round round = round_;
    co_await procedures_.until([&] { return round->has_value(); }, deadline_ns);
    co_return round->value_or(Confirmation{Failure::timeout});
}

Procedure<> CatalogClient::run_round(Round round, Round previous) {
    co_await procedures_.until([&] { return !previous || previous->has_value(); });
    // Anybody can cause rounds with wrong tokens, so they get only a small part of the time.
    constexpr std::int64_t pause_ns_per_store = 100'000;
    co_await procedures_.sleep_until(next_round_ns_);
    next_round_ns_ =
        procedures_.now_ns() + pause_ns_per_store * std::ssize(node_.metadata.catalog()->stores());
    has_round_begun_ = true;
    Confirmation result{co_await read_barrier(
        ClusterMetadata::group(), std::exchange(round_deadline_ns_, 0), {.ignores_values = true})};
    // One store that doesn't respond must leave time for the others' results.
    const std::int64_t deadline_ns = procedures_.now_ns() + 2 * ns_per_s;
    std::map<std::string, AskedPointer<ConfirmTokens>> reads;
    for (const auto& [id, store] : node_.metadata.catalog()->stores()) {
        if (store.is_published() && result.failure == Failure::none) {
            reads[store.name] = submit(id, ConfirmTokens{.ignores_values = true}, deadline_ns);
        }
    }
    for (const auto& each : reads) {
        co_await procedures_.until([&] { return OwnRequests::is_answered(*each.second); });
    }
    // A store may have been replaced meanwhile, and its successor has its tokens.
    for (const fsm::StoreEntry* const store : node_.metadata.published()) {
        const auto read = reads.find(store->name);
        if (read != reads.end() &&
            (read->second->failure != Failure::none || read->second->store != store->id)) {
            result.unconfirmed.insert(store->id);
        }
    }
    *round = std::move(result);
}

Procedure<bool> CatalogClient::confirm_tokens(StoreChange& change, std::int64_t deadline_ns) {
    while (procedures_.now_ns() < deadline_ns) {
        const Confirmation round = co_await confirm_all(deadline_ns);
        const auto is_known = [&](const fsm::StoreEntry* store) {
            const Replica* const replica = node_.stores.replica_of(store->id);
            return (replica != nullptr && replica->tokens().are_known() &&
                    !round.unconfirmed.contains(store->id)) ||
                   health_.is_lost(store->id);
        };
        if (round.failure != Failure::none) {
            break;
        }
        if (std::ranges::all_of(node_.metadata.published(), is_known)) {
            co_return true;
        }
    }
    co_return change.check(Failure::no_leader);
}

// ---- writes

Procedure<AskedPointer<Write>> CatalogClient::write(fsm::StoreId store, Write query,
                                                    std::int64_t deadline_ns) {
    AskedPointer<Write> asked = submit(store, std::move(query), deadline_ns);
    co_await procedures_.until([&] { return OwnRequests::is_answered(*asked); });
    co_return asked;
}

Procedure<AskedPointer<Write>> CatalogClient::write(const v1::StoreCommand& command,
                                                    fsm::TokenId sender, std::int64_t deadline_ns) {
    v1::Command whole;
    *whole.mutable_store() = command;
    whole.set_sender(sender);
    return write(ClusterMetadata::group(), Write{.command = whole.SerializeAsString()},
                 deadline_ns);
}

Procedure<AskedPointer<Write>> CatalogClient::write(fsm::StoreId store,
                                                    const v1::FreezeCommand& command,
                                                    std::int64_t deadline_ns) {
    v1::Command whole;
    *whole.mutable_freeze() = command;
    return write(store, Write{.command = whole.SerializeAsString()}, deadline_ns);
}

Procedure<bool> CatalogClient::commit(StoreChange& change, v1::StoreCommand command) {
    const AskedPointer<Write> done =
        co_await write(command, change.sender, change.request.deadline_ns);
    if (!change.check(done->failure, done->error)) {
        co_return false;
    }
    if (done->answer.output.status != fsm::Status::ok) {
        co_return change.refuse(refusal_of(done->answer.output.status, change.name));
    }
    change.request.served.index = done->served.index;
    co_await procedures_.until(
        [&] { return heartbeat_.is_applied_everywhere(done->served.index, true); },
        procedures_.now_ns() + ns_per_s);
    co_return true;
}

Procedure<bool> CatalogClient::freeze(StoreChange& change, fsm::StoreId store,
                                      v1::FreezeCommand command, std::int64_t deadline_ns) {
    const AskedPointer<Write> done = co_await write(store, command, deadline_ns);
    change.check(done->failure, done->error);
    const fsm::Output& output = done->answer.output;
    if (node_.metadata.was_deleted(store) && change.request.failure != Failure::none) {
        change.check(Failure::none);
        co_return change.refuse(refusal_of(fsm::Status::not_found, change.name));
    }
    if (change.request.failure != Failure::none || output.status == fsm::Status::ok) {
        co_return change.request.failure == Failure::none;
    }
    if (command.only_if_empty() && output.index > 0) {
        co_return change.refuse(
            {StoreOutcome::Refusal::not_empty,
             fmt::format("The store \"{}\" has {} value{}; to delete it anyway, add ?force=true.",
                         change.name, output.index, output.index == 1 ? "" : "s")});
    }
    if (command.freeze() == fsm::Freeze::deletion) {
        co_return change.refuse({StoreOutcome::Refusal::changed,
                                 "The store was suspended, resumed or moved meanwhile; nothing "
                                 "was deleted."});
    }
    co_return change.refuse({StoreOutcome::Refusal::changed,
                             "The store's tokens have changed during the restore, or it was "
                             "suspended or resumed; nothing was replaced, try again."});
}

Procedure<bool> CatalogClient::reserve(StoreChange& change, fsm::Reservation reservation,
                                       std::int64_t deadline_ns) {
    fsm::Index& index = change.request.served.index = 0;
    v1::StoreCommand command;
    command.mutable_reserve()->set_store(reservation.store);
    command.mutable_reserve()->set_certificate(reservation.certificate);
    const auto is_free = [&] {
        return node_.metadata.index() >= index &&
               node_.metadata.catalog()->can_reserve(reservation.certificate);
    };
    while (procedures_.now_ns() < deadline_ns) {
        if (!co_await procedures_.until(is_free, deadline_ns)) {
            break;
        }
        const AskedPointer<Write> done = co_await write(command, 0, deadline_ns);
        if (!change.check(done->failure, done->error)) {
            co_return change.fail_without_effect();
        }
        index = done->served.index;
        if (const fsm::Status status = done->answer.output.status;
            status != fsm::Status::conflict) {
            co_return status == fsm::Status::ok ||
                change.check(Failure::dropped, std::string(store_is_frozen));
        }
    }
    co_return change.check(
        Failure::dropped,
        "Another request is binding this certificate or restoring tokens; retry in a moment.");
}

std::optional<std::string> CatalogClient::find_name_of_user(
    const std::vector<std::string>& names) const {
    const fsm::SharedTokens tokens = node_.metadata.tokens().visible();
    // It also has the bindings of earlier cluster versions that the catalog still lacks.
    const auto known = node_.view.tokens.state()->certificates;
    const auto found = std::ranges::find_if(names, [&](const std::string& name) {
        return tokens && known->is_of_user(name, *tokens) &&
               !node_.metadata.catalog()->certificates().has(name);
    });
    return found == names.end() ? std::nullopt : std::optional(*found);
}

Procedure<bool> CatalogClient::claim(StoreChange& change, std::vector<std::string> names,
                                     std::optional<std::string>& user, std::int64_t deadline_ns) {
    user = find_name_of_user(names);
    if (user || names.empty()) {
        co_return !user;
    }
    v1::StoreCommand command;
    command.set_release(0);
    for (const std::string& name : names) {
        command.mutable_certificates()->add_ids(fsm::BoundCertificates::id_of(name));
        command.mutable_certificate_change()->add_names(name);
    }
    const AskedPointer<Write> done = co_await write(command, 0, deadline_ns);
    if (done->failure != Failure::none || done->answer.output.status != fsm::Status::conflict) {
        co_return check_recording(change, *done);
    }
    // The user is newer than this node's state.
    co_await procedures_.until([&] { return node_.metadata.index() >= done->served.index; },
                               deadline_ns);
    user = find_name_of_user(names);
    co_return !user && change.check(Failure::dropped, "The users have changed meanwhile; retry.");
}

StoreOutcome missing_store(const std::string& name) {
    return {StoreOutcome::Refusal::no_store, "The store \"" + name + "\" does not exist."};
}

StoreOutcome existing_store(const std::string& name) {
    return {StoreOutcome::Refusal::exists, "The store \"" + name + "\" exists already."};
}

StoreOutcome refusal_of(fsm::Status status, const std::string& name) {
    using Refusal = StoreOutcome::Refusal;
    switch (status) {
        case fsm::Status::already_exists:
            return existing_store(name);
        case fsm::Status::store_full:
            return StoreOutcome{Refusal::too_many,
                                fmt::format("A cluster can have one store for each 4 MiB of a "
                                            "node's memory, and at most {} stores.",
                                            fsm::stores_max)};
        case fsm::Status::unauthorized:
        case fsm::Status::forbidden:
            return StoreOutcome{Refusal::not_administrator,
                                "The token is no longer valid, or no longer an administrator's."};
        default:
            return StoreOutcome{
                Refusal::changed,
                "The store \"" + name + "\" was changed or deleted meanwhile; try again."};
    }
}

}  // namespace cairn::server
