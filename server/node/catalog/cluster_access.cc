#include "server/node/catalog/cluster_access.h"

#include <algorithm>

#include "raft/core/invariant.h"

namespace cairn::server {
namespace {

// Whether the command can end a client's access to other stores. `known` may be null, or out
// of date.
bool may_lock_out(const v1::Command& command, const fsm::TokenTable* known) {
    if (command.has_users()) {
        const v1::UserCommand::Action action = command.users().action();
        return action == v1::UserCommand::ENABLE || action == v1::UserCommand::DISABLE ||
               action == v1::UserCommand::REMOVE_USER || action == v1::UserCommand::SET_PASSWORD ||
               (action == v1::UserCommand::REVOKE_ROLE && command.users().role() == fsm::root_name);
    }
    const fsm::TokenId target =
        command.tokens().has_update() ? command.tokens().update().id() : command.tokens().revoke();
    if (target == 0) {
        return command.sender() == 0;  // the first token locks out everybody else
    }
    // A token that this node lacks may be anybody's. A login has the rights of its sessions.
    const fsm::Token* const revoked = known != nullptr ? known->find(target) : nullptr;
    return revoked == nullptr || revoked->user ||
           revoked->rights->allows(fsm::NameUse::of_prefix(fsm::Access::backup_all_stores, {}));
}

bool has_certificate(const HostedStore& store, const std::string& name) {
    return store.visible &&
           store.replica()->summary().tokens()->find_by_certificate(name) != nullptr;
}

}  // namespace

bool ClusterAccess::admits(fsm::TokenId administrator) {
    // The time of the last turn would be wrong after a pause of the process.
    const std::int64_t left_ns = lease_end_ns_ - node_.clock.steady_ns();
    if (left_ns < lease_ns / 4 * 3) {
        renew_lease();
    }
    return left_ns > 0 &&
           node_.metadata.tokens().allows(administrator, fsm::Access::backup_all_stores);
}

Procedure<Failure> ClusterAccess::confirm(fsm::TokenId administrator, std::int64_t deadline_ns) {
    for (const std::int64_t arrived_ns = node_.clock.steady_ns(); lease_end_ns_ <= arrived_ns;) {
        const auto has_ended = [this, count = renewal_count_] { return renewal_count_ != count; };
        renew_lease();
        const bool is_in_time = co_await node_.procedures.until(has_ended, deadline_ns);
        if (!is_in_time || renewal_failure_ == Failure::no_leader) {
            co_return Failure::no_leader;
        }
        if (renewal_failure_ == Failure::stuck) {
            co_return Failure::stuck;
        }
    }
    // After `draining` the service checks the token again, and finds the cause.
    co_return node_.metadata.tokens().allows(administrator, fsm::Access::backup_all_stores)
        ? Failure::none
        : Failure::draining;
}

void ClusterAccess::renew_lease() {
    if (!std::exchange(is_renewing_, true)) {
        node_.procedures.spawn(confirm_metadata());
    }
}

Procedure<> ClusterAccess::confirm_metadata() {
    const std::int64_t began_ns = node_.clock.steady_ns();
    renewal_failure_ = co_await node_.catalog.read_barrier(
        ClusterMetadata::group(), began_ns + 5 * ns_per_s, {.ignores_values = true});
    if (renewal_failure_ == Failure::none) {
        lease_end_ns_ = began_ns + lease_ns;
    } else {
        co_await node_.procedures.next_turn();  // a full queue fails at once, again and again
    }
    is_renewing_ = false;
    ++renewal_count_;
}

Procedure<bool> ClusterAccess::run(Asked<Write>& asked) {
    v1::Command command;
    const bool is_valid = command.ParseFromString(asked.query.command);
    RAFT_ASSERT(is_valid);
    if (command.store().has_certificate_change()) {
        co_return co_await change_name(asked, std::move(command));
    }
    const v1::TokenCommand& change = command.tokens();
    const bool locks_out = may_lock_out(command, node_.metadata.tokens().visible().get());
    const bool binds = change.create_size() == 1 && !change.create(0).certificate().empty();
    Procedure<bool> write = binds ? bind(asked, command) : pass_on(asked, command);
    if (!co_await write) {
        co_return false;
    }
    if (locks_out && asked.store == ClusterMetadata::group()) {
        const auto is_safe = [&, index = asked.served.index] {
            return node_.metadata.index() >= index &&
                   (node_.metadata.catalog()->stores().empty() ||
                    heartbeat_.is_applied_everywhere(index, false));
        };
        co_await node_.procedures.until(is_safe, node_.clock.steady_ns() + lease_ns / 10 * 11);
    }
    co_return true;
}

Procedure<bool> ClusterAccess::bind(Asked<Write>& asked, v1::Command command) {
    const std::string certificate = command.tokens().create(0).certificate();
    StoreOutcome unused;
    StoreChange change{asked, unused, {}};
    if (!co_await node_.catalog.reserve(change, {asked.store, certificate}, asked.deadline_ns)) {
        co_return false;
    }
    v1::StoreCommand release;
    release.set_release(asked.served.index);
    command.mutable_tokens()->set_reservation(asked.served.index);
    bool is_bound = co_await node_.catalog.confirm_tokens(change, asked.deadline_ns);
    const auto has_it = [&](const HostedStore* store) {
        return store->id() != asked.store && has_certificate(*store, certificate);
    };
    if (is_bound && std::ranges::any_of(node_.stores.running(), has_it)) {
        asked.answer.output = {.status = fsm::Status::conflict, .kind = fsm::Output::Kind::tokens};
        is_bound = false;
    }
    const std::vector names{certificate};
    std::optional<std::string> user;
    if (is_bound) {
        is_bound = co_await node_.catalog.claim(change, names, user, asked.deadline_ns);
    }
    if (is_bound) {
        is_bound = co_await pass_on(asked, command);
    }
    if (user) {
        asked.answer.output = {.status = fsm::Status::conflict};
    }
    // Otherwise, or if this fails, StoreAdmin ends the reservation.
    if (asked.failure != Failure::unknown && asked.failure != Failure::interrupted) {
        co_await node_.catalog.write(release, 0, asked.deadline_ns);
    }
    co_return is_bound;
}

Procedure<bool> ClusterAccess::change_name(Asked<Write>& asked, v1::Command command) {
    const bool releases =
        command.store().certificate_change().action() == v1::CertificateChange::RELEASE;
    Procedure<bool> write = releases ? release(asked, command) : pass_on(asked, command);
    if (!co_await write) {
        co_return false;
    }
    const auto is_known = [&, index = asked.served.index] {
        return node_.metadata.index() >= index && heartbeat_.is_applied_everywhere(index, false);
    };
    // The log doesn't show that a write came with a certificate. So also wait until a node that
    // misses this entry has given up on the leader, and passes no writes on.
    const std::int64_t now_ns = node_.clock.steady_ns();
    const std::int64_t given_up_ns =
        std::min(now_ns + node_.options.membership.hear_ns + lease_ns / 2, asked.deadline_ns);
    co_await node_.procedures.until(is_known, std::max(now_ns + lease_ns / 10 * 11, given_up_ns));
    co_return true;
}

Procedure<bool> ClusterAccess::release(Asked<Write>& asked, v1::Command command) {
    const std::string name = command.store().certificate_change().names(0);
    StoreOutcome unused;
    StoreChange change{asked, unused, {}};
    if (!co_await node_.catalog.reserve(change, {asked.store, name}, asked.deadline_ns)) {
        co_return false;
    }
    v1::StoreCommand end;
    end.set_release(asked.served.index);
    command.mutable_store()->set_release(asked.served.index);
    const auto is_lost = [this](const fsm::StoreEntry* store) {
        return node_.health.is_lost(store->id);
    };
    const auto has_it = [&](const HostedStore* store) { return has_certificate(*store, name); };
    if (co_await node_.catalog.confirm_tokens(change, asked.deadline_ns)) {
        if (std::ranges::any_of(node_.stores.running(), has_it)) {
            asked.answer.output = {.status = fsm::Status::conflict};
        } else if (!node_.metadata.catalog()->certificates().has(name) &&
                   !node_.view.tokens.state()->certificates->has(name)) {
            asked.answer.output = {.status = fsm::Status::not_found};
        } else if (std::ranges::any_of(node_.metadata.published(), is_lost)) {
            change.check(Failure::dropped,
                         "A damaged store may have a token for this certificate; restore or delete "
                         "that store first.");
        } else if (co_await pass_on(asked, command)) {
            co_return true;
        } else if (asked.failure == Failure::none &&
                   asked.answer.output.status == fsm::Status::conflict) {
            change.check(Failure::dropped, "The release took too long; retry.");
        }
    }
    // If this fails, StoreAdmin ends the reservation.
    co_await node_.catalog.write(end, 0, asked.deadline_ns);
    co_return false;
}

Procedure<bool> ClusterAccess::pass_on(Asked<Write>& asked, const v1::Command& command) {
    Write query = asked.query;
    query.command = command.SerializeAsString();
    const AskedPointer<Write> done =
        co_await node_.catalog.write(asked.store, std::move(query), asked.deadline_ns);
    asked.failure = done->failure;
    asked.error = done->error;
    asked.served = done->served;
    asked.answer = done->answer;
    co_return asked.failure == Failure::none&& asked.answer.output.status == fsm::Status::ok;
}

}  // namespace cairn::server
