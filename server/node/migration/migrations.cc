#include "server/node/migration/migrations.h"

#include <utility>

#include "server/base/duration.h"

namespace cairn::server {
namespace {

constexpr std::int64_t migration_step_ns_max = 10 * ns_per_s;

}  // namespace

void Migrations::tick() {
    if (node_.metadata.version() < fsm::oldest_served_version) {
        return;
    }
    if (are_bindings_due()) {
        next_recording_ns_ = INT64_MAX;
        node_.procedures.spawn(record_bindings());
    }
    node_.stores.for_each_awake([this](const Replica& replica) {
        const fsm::StateSummary& state = replica.summary();
        if (!replica.is_served() || !replica.may_propose() || !state.store_name().empty() ||
            state.freeze().is_frozen()) {
            return;
        }
        const fsm::StoreEntry* const entry = node_.metadata.catalog()->find(replica.id());
        if (entry != nullptr && naming_.insert(entry->id).second) {
            node_.procedures.spawn(record_name(entry->id, entry->name));
        }
    });
}

bool Migrations::are_bindings_due() const {
    const fsm::Catalog& catalog = *node_.metadata.catalog();
    const raft::Core& core = node_.metadata.core();
    const bool can_complete =
        core.is_leader() && !catalog.certificates().is_complete && !catalog.stores().empty();
    return (can_complete || names_.has_unrecorded()) && core.leader_id() != 0 &&
           node_.clock.steady_ns() >= next_recording_ns_;
}

Procedure<> Migrations::record_bindings() {
    const std::int64_t deadline_ns = node_.clock.steady_ns() + migration_step_ns_max;
    // A reservation may be for a binding that began with the earlier version.
    const bool is_quiet = node_.metadata.catalog()->reservations().empty();
    const CatalogClient::Confirmation round = co_await node_.catalog.confirm_all(deadline_ns);
    const bool is_complete =
        is_quiet && round.failure == Failure::none && round.unconfirmed.empty();
    const fsm::BoundCertificates known{names_.known()->ids, is_complete};
    if (is_complete || names_.has_unrecorded()) {
        v1::StoreCommand command;
        command.set_release(0);
        known.encode(*command.mutable_certificates());
        co_await node_.catalog.write(command, 0, deadline_ns);
    }
    // If something is still missing, tick() tries again. Each attempt wakes all stores.
    next_recording_ns_ =
        node_.clock.steady_ns() + ns_per_s + 50 * ns_per_ms * std::ssize(node_.stores.running());
}

// If the write fails, the next tick() begins again.
Procedure<> Migrations::record_name(fsm::StoreId store, std::string name) {
    v1::Command command;
    command.mutable_store()->set_own_name(name);
    Write write{.command = command.SerializeAsString()};
    co_await node_.catalog.write(store, std::move(write),
                                 node_.procedures.now_ns() + migration_step_ns_max);
    naming_.erase(store);
}

}  // namespace cairn::server
