#include "server/node/peers/shared_heartbeat.h"

#include <algorithm>

namespace cairn::server {

bool SharedHeartbeat::tick(bool wants_leaderships, bool is_catching_up, std::int64_t now_ns) {
    is_catching_up_ = is_catching_up;
    wants_leaderships_ = wants_leaderships;
    for (auto& [member, report] : reports_) {
        report.wanting_ticks -= report.wanting_ticks > 0 ? 1 : 0;
    }
    if (++elapsed_ticks_ < node_.metadata.core().options().heartbeat_ticks) {
        return false;
    }
    elapsed_ticks_ = 0;
    if (node_.stores.running().size() > 1) {
        send(now_ns);
    } else if (node_.metadata.catalog()->stores().empty()) {
        for (auto& [member, report] : reports_) {
            report.is_catching_up = false;  // no heartbeat would take it back
        }
    }
    return true;
}

int SharedHeartbeat::postponable_ticks() const {
    const int elapsed_ticks = node_.stores.running().size() > 1 ? elapsed_ticks_ : 0;
    return node_.metadata.core().options().heartbeat_ticks - elapsed_ticks - 1;
}

void SharedHeartbeat::turn(std::int64_t now_ns) {
    const fsm::SharedCatalog& catalog = node_.metadata.catalog();
    if (catalog != sent_catalog_ || node_.metadata.tokens().changed_index() != sent_tokens_index_) {
        sent_tokens_index_ = node_.metadata.tokens().changed_index();
        sent_catalog_ = catalog;
        if (std::exchange(has_had_stores_, !catalog->stores().empty()) || has_had_stores_) {
            send(now_ns);
        }
    }
}

void SharedHeartbeat::decline_leaderships(std::int64_t now_ns) {
    if (std::exchange(wants_leaderships_, false) && node_.stores.running().size() > 1) {
        send(now_ns);
    }
}

void SharedHeartbeat::send(std::int64_t now_ns) {
    v1::SharedHeartbeat& heartbeat = *heartbeat_.mutable_heartbeat();
    heartbeat.Clear();
    heartbeat.set_catalog_index(node_.metadata.index());
    heartbeat.set_wants_leaderships(wants_leaderships_);
    heartbeat.set_leads_default(node_.metadata.core().is_leader());
    heartbeat.set_is_catching_up(is_catching_up_);
    for (const auto& [id, store] : node_.stores.awake()) {
        if (store->replica()->is_damaged()) {
            heartbeat.add_damaged_stores(store->id());
        }
        if (raft::Node& node = store->replica()->node();
            store->shares_heartbeat() && node.core().is_leader()) {
            heartbeat.add_stores(store->id());
            heartbeat.add_terms(node.core().term());
            heartbeat.add_commit_indexes(node.core().commit_index());
            heartbeat.add_clocks_ns(node.log_time_ns(now_ns));
        }
    }
    quiescence_.update_positions();
    const raft::Core& core = node_.metadata.core();
    for (const raft::NodeId member : core.configuration().members()) {
        if (member != core.id()) {
            quiescence_.write(member, now_ns, *heartbeat.mutable_positions());
            if (!node_.transport.send_application(member, heartbeat_.SerializeAsString())) {
                quiescence_.on_interrupted(member);  // the stores then send their own heartbeats
            }
        }
    }
}

void SharedHeartbeat::on_heartbeat(raft::NodeId from, const v1::SharedHeartbeat& heartbeat,
                                   std::int64_t now_ns) {
    const int count = heartbeat.stores_size();
    const raft::Core& core = node_.metadata.core();
    if (heartbeat.terms_size() != count || heartbeat.commit_indexes_size() != count ||
        heartbeat.clocks_ns_size() != count || !core.configuration().contains(from)) {
        return;
    }
    quiescence_.read(from, heartbeat.positions());
    reports_[from] = {heartbeat.catalog_index(),
                      heartbeat.wants_leaderships() ? core.options().election_timeout_ticks : 0,
                      heartbeat.is_catching_up(),
                      {heartbeat.damaged_stores().begin(), heartbeat.damaged_stores().end()}};
    v1::SharedHeartbeatReply& reply = *reply_.mutable_heartbeat_reply();
    reply.Clear();
    for (int i = 0; i < count; ++i) {
        Replica* const replica = node_.stores.replica_of(heartbeat.stores(i));
        if (replica != nullptr && replica->node().on_shared_heartbeat(
                                      from, heartbeat.terms(i), heartbeat.commit_indexes(i),
                                      heartbeat.clocks_ns(i), now_ns)) {
            reply.add_stores(replica->id());
            reply.add_terms(heartbeat.terms(i));
        }
    }
    follow_unlisted(from, heartbeat, now_ns);
    if (reply.stores_size() > 0) {
        node_.transport.send_application(from, reply_.SerializeAsString());
    }
}

// A store that is awake here may be quiescent on its leader.
void SharedHeartbeat::follow_unlisted(raft::NodeId from, const v1::SharedHeartbeat& heartbeat,
                                      std::int64_t now_ns) {
    for (const auto& [id, store] : node_.stores.awake()) {
        raft::Node& node = store->replica()->node();
        if (node.core().leader_id() != from) {
            continue;
        }
        const auto [term, index] = quiescence_.positions().position_of(from, id);
        const bool leads = store->shares_heartbeat()
                               ? std::ranges::binary_search(heartbeat.stores(), id) ||
                                     node.on_shared_heartbeat(from, term, index, 0, now_ns)
                               : heartbeat.leads_default();
        store->disowned_by = leads ? 0 : from;
    }
}

void SharedHeartbeat::on_reply(raft::NodeId from, const v1::SharedHeartbeatReply& reply,
                               std::int64_t now_ns) {
    for (int i = 0; i < std::min(reply.stores_size(), reply.terms_size()); ++i) {
        if (Replica* const replica = node_.stores.replica_of(reply.stores(i))) {
            replica->node().on_shared_heartbeat_reply(from, reply.terms(i), now_ns);
        }
    }
}

const SharedHeartbeat::MemberHealth& SharedHeartbeat::report_of(raft::NodeId member) const {
    static const MemberHealth none;
    const auto found = reports_.find(member);
    return found == reports_.end() ? none : found->second;
}

bool SharedHeartbeat::is_applied_everywhere(fsm::Index index, bool only_connected) const {
    const auto has_applied = [&](const raft::PeerStatus& peer) {
        const auto found = reports_.find(peer.id);
        return (only_connected && !peer.heard) ||
               !node_.metadata.core().configuration().contains(peer.id) ||
               (found != reports_.end() && found->second.catalog_index >= index);
    };
    return node_.metadata.index() >= index &&
           std::ranges::all_of(node_.transport.peers(), has_applied);
}

}  // namespace cairn::server
