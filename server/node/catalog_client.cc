#include "server/node/catalog_client.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/command.h"
#include "server/base/duration.h"

namespace cairn::server {

void CatalogClient::confirm(std::int64_t deadline_ns, Confirmed done) {
    waiting_.push_back({deadline_ns, std::move(done)});
    stores_.default_store().request_turn();
}

void CatalogClient::change(const v1::StoreCommand& command, fsm::TokenId sender,
                           std::int64_t deadline_ns, Changed done) {
    v1::Command whole;
    *whole.mutable_store() = command;
    whole.set_sender(sender);
    auto write = std::make_shared<Asked<Write>>(
        Write{.command = whole.SerializeAsString(), .needed_version = fsm::stores_version});
    write->timeout_ms = ms_until(deadline_ns);
    changes_.push_back({write, std::move(done)});
    stores_.default_store().submit(std::move(write), own_requests_);
}

int CatalogClient::ms_until(std::int64_t deadline_ns) const {
    return static_cast<int>(
        std::clamp<std::int64_t>((deadline_ns - now_ns_) / ns_per_ms, 1, 60'000));
}

void CatalogClient::turn(std::int64_t now_ns) {
    now_ns_ = now_ns;
    if (!reads_.empty()) {
        continue_round();
    }
    for (std::vector<Waiter>* const waiters : {&in_round_, &waiting_}) {
        const auto late = std::ranges::partition(
            *waiters, [now_ns](const Waiter& each) { return each.deadline_ns > now_ns; });
        const std::vector<Waiter> expired(late.begin(), late.end());
        waiters->erase(late.begin(), late.end());
        for (const Waiter& waiter : expired) {
            waiter.done(Failure::timeout, {});
        }
    }
    if (reads_.empty() && !waiting_.empty() && now_ns >= next_round_ns_) {
        begin_round();
    }
    for (auto next = changes_.begin(); next != changes_.end();) {
        if (is_over(*next)) {
            const Change change = std::move(*next);
            next = changes_.erase(next);
            change.done(*change.write);
        } else {
            ++next;
        }
    }
}

void CatalogClient::begin_round() {
    in_round_ = std::exchange(waiting_, {});
    round_deadline_ns_ = std::ranges::max(in_round_, {}, &Waiter::deadline_ns).deadline_ns;
    has_asked_all_ = false;
    unconfirmed_.clear();
    // Anybody can cause rounds with wrong tokens, so they get only a small part of the time.
    constexpr std::int64_t pause_ns_per_store = 100'000;
    next_round_ns_ = now_ns_ + pause_ns_per_store * std::ssize(stores_.others());
    ask(fsm::default_store_id);
}

void CatalogClient::ask(fsm::StoreId store) {
    Replica* const replica = stores_.replica_of(store);
    if (replica == nullptr) {
        unconfirmed_.insert(store);
        return;
    }
    // One store that doesn't answer must leave time for the others' results.
    constexpr int other_store_ms_max = 2000;
    const AskedPointer<ConfirmTokens>& read =
        reads_.emplace_back(std::make_shared<Asked<ConfirmTokens>>(ConfirmTokens{}));
    read->store = store;
    read->timeout_ms =
        store == fsm::default_store_id ? ms_until(round_deadline_ns_) : other_store_ms_max;
    replica->submit(read, own_requests_);
}

void CatalogClient::continue_round() {
    Failure failure = Failure::none;
    std::erase_if(reads_, [&](const AskedPointer<ConfirmTokens>& read) {
        if (!OwnRequests::is_answered(*read)) {
            return false;
        }
        if (read->store == fsm::default_store_id) {
            failure = read->failure;
        } else if (read->failure != Failure::none &&
                   stores_.catalog().find(read->store) != nullptr) {
            unconfirmed_.insert(read->store);
        }
        return true;
    });
    if (reads_.empty() && failure == Failure::none && !std::exchange(has_asked_all_, true)) {
        for (const auto& [id, entry] : stores_.catalog().stores()) {
            if (entry.is_published()) {
                ask(id);
            }
        }
    }
    if (reads_.empty()) {
        for (const Waiter& waiter : std::exchange(in_round_, {})) {
            waiter.done(failure, unconfirmed_);
        }
    }
}

bool CatalogClient::is_over(Change& change) const {
    const Asked<Write>& write = *change.write;
    if (!OwnRequests::is_answered(write)) {
        return false;
    }
    if (write.failure != Failure::none || write.answer.output.status != fsm::Status::ok) {
        return true;
    }
    change.applied_ns = change.applied_ns == 0 ? now_ns_ : change.applied_ns;
    const bool is_applied = stores_.catalog_index() >= write.served.index &&
                            heartbeat_.is_applied_everywhere(write.served.index);
    return is_applied || now_ns_ - change.applied_ns > ns_per_s;
}

void CatalogClient::stop() {
    reads_.clear();
    for (std::vector<Waiter>* const waiters : {&in_round_, &waiting_}) {
        for (const Waiter& waiter : std::exchange(*waiters, {})) {
            waiter.done(Failure::draining, {});
        }
    }
    for (const Change& change : std::exchange(changes_, {})) {
        change.done(*change.write);
    }
}

StoreOutcome missing_store(const std::string& name) {
    return {StoreOutcome::Refusal::no_store, "The store \"" + name + "\" does not exist."};
}

StoreOutcome existing_store(const std::string& name) {
    return {StoreOutcome::Refusal::exists, "The store \"" + name + "\" exists already."};
}

std::optional<StoreOutcome> refusal_of(const fsm::Output& output, const std::string& name) {
    using Refusal = StoreOutcome::Refusal;
    switch (output.status) {
        case fsm::Status::ok:
            return std::nullopt;
        case fsm::Status::already_exists:
            return existing_store(name);
        case fsm::Status::store_full:
            return StoreOutcome{
                Refusal::too_many,
                fmt::format("A cluster can have at most {} stores.", fsm::stores_max)};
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

StoreStatus status_of(const StoreSet& stores, const fsm::StoreEntry& store) {
    StoreStatus status{.name = store.name};
    status.max_bytes = store.max_bytes != 0
                           ? store.max_bytes
                           : usage_of(stores.default_store().state_machine(), {}).max_bytes;
    if (const Replica* const replica = stores.replica_of(store.id)) {
        status.leader = replica->core().leader_id();
        status.usage = replica->state_machine().usage();
    }
    return status;
}

}  // namespace cairn::server
