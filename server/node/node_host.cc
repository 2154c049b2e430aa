#include "server/node/node_host.h"

#include <utility>

#include <spdlog/spdlog.h>

#include "server/base/duration.h"
#include "server/node/store_members.h"

namespace cairn::server {

NodeHost::NodeHost(raft::Core core, StoredData data, NodeOptions options,
                   NodeSurroundings surroundings)
    : options_(std::move(options)),
      node_(std::move(surroundings)),
      steady_ns_(node_.clock.steady_ns()),
      started_utc_ns_(node_.clock.utc_ns()),
      stores_(std::move(core), std::move(data), options_, node_, state_),
      membership_(
          default_store().node(), node_.transport, options_.membership,
          [this] { return cluster_status(default_store()); },
          [this] { default_store().hand_over_leadership(); }, options_.on_members),
      limits_(default_store().core(), node_.transport, options_.limits),
      disk_(stores_, node_.storage, node_.runner, options_.disk, steady_ns_),
      disks_(default_store().node(), node_.transport),
      busy_(default_store().core(), node_.transport),
      links_(node_.transport, default_store().core().id(), steady_ns_),
      heartbeat_(stores_, node_.transport),
      catalog_(stores_, heartbeat_),
      admin_(stores_, catalog_),
      uploads_(options_, node_.runner, state_, node_.request_turn),
      founder_(stores_, catalog_, uploads_, options_, node_, state_) {
    state_.answer_status = std::bind_front(&NodeHost::answer_status, this);
    state_.on_progress = [this](std::int64_t began_ns) {
        busy_.on_progress(began_ns, node_.clock.steady_ns());
    };
    membership_.leaves_stores = std::bind_front(&NodeHost::leaves_stores, this);
}

// ---- requests

void NodeHost::submit(AnyRequest request, ReplyChannel& channel) {
    std::visit([&](auto& some) { route(std::move(some), channel); }, request);
}

template <class SomeRequest>
void NodeHost::route(std::shared_ptr<SomeRequest> request, ReplyChannel& channel) {
    bool is_for_store = true;
    if constexpr (std::is_same_v<SomeRequest, Asked<ConfirmTokens>>) {
        is_for_store = !request->query.of_all_stores;
    } else if constexpr (requires { start(request); }) {
        is_for_store = false;
    }
    if (Replica* const replica = is_for_store ? stores_.replica_of(request->store) : nullptr) {
        return replica->submit(std::move(request), channel);
    }
    node_.request_turn();
    request->accept(channel, steady_ns_);
    if (stopped_ || is_for_store) {  // the store was deleted, or this node is still opening it
        answer(request, stopped_ ? Failure::draining : Failure::no_leader);
    } else if constexpr (requires { start(request); }) {
        start(std::move(request));
    }
}

void NodeHost::route(EndWait end, ReplyChannel& channel) {
    if (Replica* const replica = stores_.replica_of(end.poll->store)) {
        replica->submit(std::move(end), channel);
    }
}

void NodeHost::route(EndStreams end, ReplyChannel& channel) {
    if (Replica* const replica = stores_.replica_of(end.store)) {
        replica->submit(end, channel);
    }
}

void NodeHost::start(AskedPointer<GetMetrics> asked) {
    if (const Replica* const replica = stores_.replica_of(asked->store)) {
        asked->served.index = replica->state_machine().applied_index();
    }
    options_.on_metrics(std::move(asked));
}

// ---- time

void NodeHost::turn() {
    steady_ns_ = node_.clock.steady_ns();
    watch_disks();
    stores_.turn();
    disk_.turn();
    if (default_store().take_configuration_change()) {
        membership_.on_change();
    }
    membership_.turn(steady_ns_, stores_.catalog().leaving_member());
    heartbeat_.turn(steady_ns_);
    catalog_.turn(steady_ns_);
    founder_.turn(steady_ns_);
    node_.view.freed_bytes.store(data_peak_.freed(state_.used.data_bytes, steady_ns_),
                                 std::memory_order_relaxed);
    node_.transport.flush();
    for (ReplyChannel* channel : channels_) {
        channel->flush();
    }
    if (membership_.removed() && !std::exchange(removal_told_, true)) {
        options_.on_removed();
    }
}

void NodeHost::watch_disks() {
    disks_.update(disk_.state(), leads_any_, steady_ns_);
    state_.is_disk_stalled = disk_.is_stalled();
    state_.lacks_disk_room = disks_.lacks_room();
    state_.unhealthy = disks_.unhealthy();
    state_.dispensable = disks_.dispensable();
}

void NodeHost::tick() {
    steady_ns_ = node_.clock.steady_ns();
    disk_.tick(steady_ns_);
    watch_disks();
    busy_.tick(steady_ns_, [this](raft::NodeId member) { on_receiving(member, true); });
    count_receiving();
    Replica& catalog = default_store();
    state_.have_peers_had_time = links_.is_due(steady_ns_);
    if (state_.have_peers_had_time) {
        links_.tick(catalog.core().configuration().members(), catalog.core().log().stable_index(),
                    steady_ns_);
        limits_.tell_all();
        note_addresses();
        catalog.lineage().report();
        uploads_.tick(steady_ns_);
    }
    catalog.set_limits(limits_.wanted(catalog.state_machine().limits(), state_.divisor));
    stores_.tick(steady_ns_, node_.clock.utc_ns());
    const bool wants_leaderships =
        !is_stopping_ && disks_.is_healthy(catalog.core().id()) && have_stores_caught_up_;
    if (heartbeat_.tick(wants_leaderships, steady_ns_) && !stopped_) {
        tend_stores();
    }
}

void NodeHost::tend_stores() {
    have_stores_caught_up_ =
        have_stores_caught_up_ || (default_store().has_caught_up() && have_stores_caught_up());
    leads_any_ = std::ranges::any_of(
        stores_.others(), [](const HostedStore* store) { return store->replica()->leads(); });
    founder_.tick(steady_ns_);
    if (leads_any_) {
        follow_members(stores_, steady_ns_);
        balance_leaders(
            stores_, [this](raft::NodeId member) { return heartbeat_.wants_leaderships(member); });
    }
}

void NodeHost::on_persisted(raft::GroupId group, raft::Sequence sequence) {
    disk_.on_persisted();
    if (const HostedStore* const store = stores_.find(group)) {
        store->replica()->on_persisted(sequence);
    }
}

// The connections to a member end with its removal, and the stores may still need its vote for
// theirs. So they go first, which the catalog tells them to.
bool NodeHost::leaves_stores(raft::NodeId member) {
    Replica& catalog = default_store();
    const raft::NodeId leaving = stores_.catalog().leaving_member();
    const bool is_marking = marked_term_ == catalog.core().term() && marked_member_ != leaving;
    if (!catalog.may_propose() || is_marking ||
        (leaving != member && catalog.core().configuration().contains(leaving))) {
        return false;
    }
    if (leaving == member || stores_.catalog().stores().empty()) {
        return has_left_stores(stores_, member);
    }
    // A queued write could reach a later leader, and replace a member that is still leaving.
    v1::Command command;
    command.mutable_store()->set_leaving_member(member);
    if (catalog.writes().propose_internal(command.SerializeAsString(), node_.clock.steady_ns())) {
        marked_member_ = member;
        marked_term_ = catalog.core().term();
        catalog.request_turn();
    }
    return false;
}

void NodeHost::hand_over_leadership() {
    is_stopping_ = true;
    raft::NodeId last = 0;  // the successors take turns
    stores_.for_each([&last](Replica& replica) {
        if (replica.leads()) {
            last = replica.hand_over_leadership(last);
        }
    });
}

bool NodeHost::is_handing_over() const {
    bool is_transferring = false;
    stores_.for_each([&](const Replica& replica) {
        is_transferring = is_transferring || replica.core().is_transferring();
    });
    return is_transferring;
}

void NodeHost::stop() {
    stopped_ = true;
    stores_.for_each([](Replica& replica) { replica.stop(); });
    membership_.stop();
    catalog_.stop();
    founder_.stop();
    for (ReplyChannel* channel : channels_) {
        channel->flush();
    }
}

// ---- other nodes

// Messages for a store that this node hasn't opened, or has deleted, are like lost ones.
void NodeHost::on_message(raft::Message message) {
    const raft::GroupId group = raft::header_of(message).group;
    HostedStore* const store = stores_.find(
        default_store().state_machine().version() < fsm::stores_version && stores_.others().empty()
            ? fsm::default_store_id
            : group);
    if (store != nullptr && store->replica() != nullptr) {
        store->disowned_by =
            std::holds_alternative<raft::AppendEntries>(message) ? 0 : store->disowned_by;
        store->replica()->on_message(std::move(message));
        stores_.note_due(*store);
    }
}

void NodeHost::on_application(raft::NodeId from, std::string_view bytes) {
    if (!note_.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        spdlog::warn("ignored an invalid message from node {}: can't decode its {} bytes", from,
                     bytes.size());
        return;
    }
    HostedStore* const store =
        stores_.find(note_.store() == 0 ? fsm::default_store_id : note_.store());
    if (on_node_note(from)) {
        return;
    }
    if (store != nullptr && store->replica() != nullptr) {
        store->replica()->on_note(from, note_);
        stores_.note_due(*store);
    }
}

// Returns whether the note is for the node, and not for a store.
bool NodeHost::on_node_note(raft::NodeId from) {
    if (note_.has_membership_request()) {
        const v1::MembershipRequest& request = note_.membership_request();
        membership_.on_request(from, request, default_store().may_administrate(request.sender()),
                               steady_ns_);
    } else if (note_.has_membership_reply()) {
        membership_.on_reply(from, note_.membership_reply());
    } else if (note_.has_ping()) {
        links_.on_ping(from, note_.ping(), node_.clock.steady_ns());
    } else if (note_.has_pong()) {
        links_.on_pong(from, note_.pong(), node_.clock.steady_ns());
    } else if (note_.has_limits()) {
        limits_.on_told(from, fsm::decode_limits(note_.limits()));
    } else if (note_.has_disk()) {
        disks_.on_report(from, note_.disk().state(), steady_ns_);
    } else if (note_.has_busy()) {
        busy_.on_report(from, node_.clock.steady_ns());
    } else if (note_.has_heartbeat()) {
        heartbeat_.on_heartbeat(from, note_.heartbeat(), node_.clock.steady_ns());
        disks_.on_heard(from, steady_ns_);
    } else if (note_.has_heartbeat_reply()) {
        heartbeat_.on_reply(from, note_.heartbeat_reply(), node_.clock.steady_ns());
    } else {
        return false;
    }
    return true;
}

// The messages of all stores wait behind a large one. The others learn of it once in each tick.
void NodeHost::on_receiving(raft::NodeId peer, bool entries) {
    default_store().on_receiving(peer, entries && !heartbeat_.has_disowned_default(peer),
                                 node_.clock.steady_ns());
    if (!stores_.others().empty()) {
        receiving_[peer] = receiving_[peer] || entries;
    }
}

void NodeHost::count_receiving() {
    for (const auto& [peer, entries] : std::exchange(receiving_, {})) {
        for (const HostedStore* const store : stores_.others()) {
            // A leader that has stepped down must not be kept because it leads another store.
            store->replica()->on_receiving(peer, entries && store->disowned_by != peer, steady_ns_);
        }
    }
}

void NodeHost::on_peer_connected(raft::NodeId peer) {
    stores_.for_each([peer](Replica& replica) { replica.on_peer_connected(peer); });
    limits_.tell(peer);
    disks_.on_connected(peer);
    note_addresses();
}

void NodeHost::on_peer_disconnected(raft::NodeId peer) {
    stores_.for_each([peer](Replica& replica) { replica.on_peer_disconnected(peer); });
    busy_.on_disconnected(peer);
}

void NodeHost::on_removed(raft::NodeId by) {
    membership_.on_removed(by);
    node_.request_turn();
}

void NodeHost::on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id) {
    membership_.on_disk_replaced(peer, disk_id);
    node_.request_turn();
}

void NodeHost::on_claimed(raft::NodeId by) {
    stores_.for_each([by](Replica& replica) { replica.on_claimed(by); });
}

}  // namespace cairn::server
