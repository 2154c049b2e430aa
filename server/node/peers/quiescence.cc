#include "server/node/peers/quiescence.h"

#include <algorithm>
#include <utility>

#include "raft/core/quorum.h"
#include "server/node/members/store_members.h"

namespace cairn::server {

namespace {

PositionExchange::Position committed_end_of(const raft::Core& core) {
    return core.is_fully_committed() ? PositionExchange::Position{core.term(), core.commit_index()}
                                     : PositionExchange::Position();
}

}  // namespace

void Quiescence::tick(std::int64_t now_ns) {
    const int timeout_ticks = node_.metadata.core().options().election_timeout_ticks;
    std::int64_t confirmed_ns = now_ns;
    for (auto& [id, member] : members_) {
        const std::optional<std::int64_t> at_ns = positions_.confirmed_ns(id);
        if (node_.state.silent_ticks[id] >= timeout_ticks) {
            set_contact(member, Contact::silent);
        } else if (member.confirmed_ticks_left > 0 && at_ns &&
                   *at_ns > now_ns - Freshness::heartbeat_age_ns_max) {
            set_contact(member, Contact::confirmed);
            confirmed_ns = std::min(confirmed_ns, *at_ns);
        } else {
            set_contact(member, Contact::unconfirmed);
        }
        member.confirmed_ticks_left = std::max(member.confirmed_ticks_left - 1, 0);
    }
    // The stores that have just woken got the earlier time, which still held for them.
    node_.state.confirmed_ns = confirmed_ns;
    node_.view.quiescent_current_until_ns = confirmed_ns + Freshness::age_ns_max;
    // The stores must hand over their leaderships, and must not campaign.
    const bool has_bad_disk =
        node_.state.is_disk_stalled || !node_.state.is_healthy(node_.metadata.self());
    if (has_bad_disk) {
        node_.stores.wake_all();
    } else {
        node_.stores.wake_due(now_ns);
    }
    for (auto& [id, ticks] : node_.state.silent_ticks) {
        ticks = std::min(ticks + 1, timeout_ticks);
    }
}

int Quiescence::postponable_ticks() const {
    const int timeout_ticks = node_.metadata.core().options().election_timeout_ticks;
    int ticks = timeout_ticks;
    for (const auto& [id, silent_ticks] : node_.state.silent_ticks) {
        if (is_heard(id)) {
            ticks = std::min(ticks, timeout_ticks - silent_ticks);
        }
    }
    return ticks;
}

void Quiescence::set_contact(Member& member, Contact contact) {
    if (std::exchange(member.contact, contact) != contact) {
        node_.stores.wake_all();
    }
}

// The stores must be awake for follow_members().
void Quiescence::follow_cluster() {
    const raft::Configuration& cluster = node_.metadata.core().committed_configuration();
    if (cluster != cluster_ || cluster.contains(node_.metadata.catalog()->leaving_member()) ||
        !has_applied_rejoins(node_.metadata)) {
        cluster_ = cluster;
        node_.stores.wake_all();
    }
    std::erase_if(members_, [this](const auto& each) {
        const bool has_left = !node_.metadata.core().configuration().contains(each.first);
        if (has_left) {
            node_.stores.wake_all();
            positions_.erase_member(each.first);
            node_.state.silent_ticks.erase(each.first);
        }
        return has_left;
    });
}

void Quiescence::quiesce_idle(std::int64_t now_ns) {
    follow_cluster();
    for (auto next = node_.stores.awake().begin(); next != node_.stores.awake().end();) {
        HostedStore& store = *next++->second;
        Replica& replica = *store.replica();
        const bool was_active = std::exchange(store.was_active, store.is_due);
        if (!store.shares_heartbeat() || !is_confirmed(replica)) {
            continue;
        }
        replica.on_confirmed();
        bool is_busy = was_active || store.is_due || store.joins_next_turn || store.has_jobs();
        for (const raft::Progress& member : replica.core().progress()) {
            if (is_heard(member.id)) {
                is_busy = is_busy || replica.core().needs_ticks_for(member.id);
            } else {
                replica.node().skip_heartbeat(member.id);
            }
        }
        if (is_busy || !store.visible) {
            continue;
        }
        if (const std::int64_t until_ns = replica.quiescent_until_ns(); until_ns > now_ns) {
            node_.stores.quiesce(store, until_ns);
        }
    }
}

bool Quiescence::is_heard(raft::NodeId member) const {
    const auto found = members_.find(member);
    return found != members_.end() && found->second.contact != Contact::silent;
}

// Whether the replica has applied all that was committed at NodeState::confirmed_ns.
bool Quiescence::is_confirmed(const Replica& replica) const {
    const raft::Core& core = replica.core();
    const PositionExchange::Position own = committed_end_of(core);
    if (own.term == 0 || replica.summary().applied_index() != own.index) {
        return false;
    }
    const auto takes_part = [&](raft::NodeId id) { return id == core.id() || is_heard(id); };
    const auto disagrees = [&](raft::NodeId id) {
        // Only the members of the cluster exchange heartbeats.
        return !node_.metadata.core().configuration().contains(id) ||
               (is_heard(id) && (members_.at(id).contact != Contact::confirmed ||
                                 positions_.position_of(id, replica.id()) != own));
    };
    const raft::Configuration& members = core.configuration();
    return !members.is_joint() && members.contains(core.leader_id()) &&
           takes_part(core.leader_id()) && raft::has_quorum(members, takes_part) &&
           std::ranges::none_of(members.voters, disagrees) &&
           std::ranges::none_of(members.learners, disagrees);
}

// ---- heartbeats

void Quiescence::update_positions() {
    for (const fsm::StoreId store : node_.stores.take_closed()) {
        positions_.erase_store(store);
    }
    node_.stores.for_each_awake([this](const Replica& replica) {
        if (replica.core().options().shares_heartbeat) {
            positions_.set(replica.id(), committed_end_of(replica.core()));
        }
    });
}

void Quiescence::write(raft::NodeId to, std::int64_t now_ns, v1::LogPositions& message) {
    positions_.write(to, is_heard(to), now_ns, message);
}

void Quiescence::read(raft::NodeId from, const v1::LogPositions& message) {
    Member& member = members_[from];
    const std::optional<std::int64_t> before_ns = positions_.confirmed_ns(from);
    for (const fsm::StoreId id : positions_.read(from, message)) {
        if (HostedStore* const store = node_.stores.find(id)) {
            node_.stores.wake(*store);
        }
    }
    if (const std::optional<std::int64_t> at_ns = positions_.confirmed_ns(from); !at_ns) {
        set_contact(member, Contact::unconfirmed);
    } else if (at_ns > before_ns) {
        // A leader then still has the time to send its own heartbeats.
        member.confirmed_ticks_left =
            node_.metadata.core().options().election_timeout_ticks * 2 / 3;
    }
    node_.state.silent_ticks[from] = 0;
}

void Quiescence::on_receiving(raft::NodeId member) {
    if (members_.contains(member)) {
        node_.state.silent_ticks[member] = 0;
    }
}

void Quiescence::on_interrupted(raft::NodeId member) {
    if (is_heard(member)) {
        members_[member].confirmed_ticks_left = 0;
        set_contact(members_[member], Contact::unconfirmed);
    }
}

}  // namespace cairn::server
