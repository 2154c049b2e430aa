#include "server/node/node_host.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/base/duration.h"
#include "server/node/members/store_members.h"

namespace cairn::server {

namespace {

// Whether the request is promised to see every earlier change, and so also a revocation.
template <class Query>
bool is_linearizable(const Asked<Query>& asked) {
    if constexpr (requires { asked.query.at; }) {
        if (asked.query.at && !asked.query.at->utc_ns) {
            return false;
        }
    }
    if constexpr (requires { asked.query.read; }) {
        return asked.query.read.consistency != Consistency::local &&
               !std::is_same_v<Query, GetStatus>;
    }
    return !std::is_same_v<Query, ReadPiece> && !std::is_same_v<Query, GetMetrics> &&
           !std::is_same_v<Query, TakeSnapshot>;
}

bool is_linearizable(const StreamOpen& open) {
    return open.is_first && !open.is_local && !open.after;
}

// A replica says itself why it can't confirm the tokens.
template <class SomeRequest>
bool needs_leader(const SomeRequest& request) {
    return is_linearizable(request) && !std::is_same_v<SomeRequest, Asked<ConfirmTokens>>;
}

// The metadata's ReadIndex doesn't count: it also confirms administrators in other stores.
bool serves_client(const raft::Message& message, const ClusterMetadata& metadata) {
    if (const auto* const append = std::get_if<raft::AppendEntries>(&message)) {
        return !append->entries.empty();
    }
    return std::holds_alternative<raft::ReadIndexRequest>(message) &&
           raft::header_of(message).group != metadata.core().options().group;
}

}  // namespace

NodeHost::NodeHost(const raft::CoreOptions& core, StoredData data, NodeOptions options,
                   NodeSurroundings surroundings)
    : options_(std::move(options)),
      node_(std::move(surroundings)),
      stores_(core, std::move(data), options_, node_, state_),
      steady_ns_(node_.clock.steady_ns()),
      started_utc_ns_(node_.clock.utc_ns()),
      metadata_(stores_),
      follower_(context_),
      resources_(context_, steady_ns_),
      peers_(context_, steady_ns_),
      health_(context_, peers_.heartbeat),
      procedures_(node_.request_turn),
      catalog_(context_, health_, peers_, resources_.history_space, procedures_),
      migrations_(catalog_.parts, follower_.certificates()),
      members_(
          catalog_.parts, [this] { return cluster_status(); }, steady_ns_),
      node_health_(context_, health_, resources_.disk, peers_.links, members_, steady_ns_) {
    procedures_.turn(steady_ns_);
    state_.is_surely_unready = std::bind_front(&NodeHealth::is_surely_unready, &node_health_);
    state_.answer_status = std::bind_front(&NodeHost::answer_status, this);
}

// ---- requests

void NodeHost::submit(AnyRequest request, ReplyChannel& channel) {
    options_.before_input();
    if (Request* const access = data_access_of(request)) {
        access->neighbors_per_s = static_cast<float>(resources_.neighbors.record(access->store));
    }
    std::visit([&](auto& some) { route(std::move(some), channel); }, request);
}

template <class SomeRequest>
void NodeHost::route(std::shared_ptr<SomeRequest> request, ReplyChannel& channel) {
    if (!request->administrator || stopped_ || !is_linearizable(*request) ||
        catalog_.access.admits(*request->administrator)) {
        return dispatch(std::move(request), channel);
    }
    node_.request_turn();
    request->accept(channel, node_.clock.steady_ns());
    procedures_.spawn(
        dispatch_when_confirmed(request, [this, request, &channel] { dispatch(request, channel); }),
        [request]() mutable { answer(request, Failure::draining); });
}

Procedure<> NodeHost::dispatch_when_confirmed(std::shared_ptr<Request> request,
                                              std::function<void()> go_on) {
    const Failure failure =
        co_await catalog_.access.confirm(*request->administrator, request->deadline_ns);
    request->timeout_ms = static_cast<int>(
        std::max<std::int64_t>((request->deadline_ns - steady_ns_) / ns_per_ms, 1));
    if (failure == Failure::none) {
        go_on();
    } else {
        answer(request, failure);
    }
}

template <class SomeRequest>
void NodeHost::dispatch(std::shared_ptr<SomeRequest> request, ReplyChannel& channel) {
    bool is_for_store = true;
    if constexpr (std::is_same_v<SomeRequest, Asked<ConfirmTokens>>) {
        is_for_store = !request->query.of_all_stores;
    } else if constexpr (std::is_same_v<SomeRequest, Asked<Write>>) {
        is_for_store = !request->query.spans_stores;
    } else if constexpr (requires { start(request); } || requires { catalog_.start(request); }) {
        is_for_store = false;
    }
    Replica* const replica = is_for_store ? stores_.replica_of(request->store) : nullptr;
    if (replica != nullptr && !(node_health_.is_unheard(*replica) && needs_leader(*request))) {
        return replica->submit(std::move(request), channel);
    }
    node_.request_turn();
    request->accept(channel, steady_ns_);
    if (stopped_ || is_for_store) {
        // The store was deleted, this node is still opening it, or its leader doesn't hear this
        // node.
        answer(request, stopped_ ? Failure::draining : Failure::no_leader);
    } else if constexpr (requires { start(request); }) {
        start(std::move(request));
    } else if constexpr (requires { catalog_.start(request); }) {
        catalog_.start(request);
    }
}

void NodeHost::route(EndWait end, ReplyChannel& channel) {
    if (Replica* const replica = stores_.replica_of(end.request->store)) {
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
        asked->served.index = replica->summary().applied_index();
    }
    options_.on_metrics(std::move(asked));
}

// ---- time

void NodeHost::turn() {
    steady_ns_ = node_.clock.steady_ns();
    watch_disks();
    stores_.turn();
    resources_.blocked_writes.turn(state_, steady_ns_);
    follower_.turn();
    resources_.memory.turn(steady_ns_);
    resources_.disk.turn();
    if (metadata_.take_configuration_change()) {
        members_.records.on_change();
        members_.addresses.on_change();
    }
    members_.addresses.turn(steady_ns_);
    peers_.heartbeat.turn(steady_ns_);
    procedures_.turn(steady_ns_);
    members_.membership.finish_removal();
    members_.records.turn(steady_ns_, metadata_.version());
    node_.view.all_data_bytes.store(state_.used.data_bytes, std::memory_order_relaxed);
    node_.view.freed_bytes.store(resources_.data_peak.freed(state_.used.data_bytes, steady_ns_),
                                 std::memory_order_relaxed);
    node_.transport.flush();
    for (ReplyChannel* channel : channels_) {
        channel->flush();
    }
}

void NodeHost::watch_disks() {
    members_.disks.update(resources_.disk.state(), leads_any_, steady_ns_);
    state_.is_disk_stalled = resources_.disk.is_stalled();
    state_.lacks_disk_room = members_.disks.lacks_room();
    state_.unhealthy = members_.disks.unhealthy();
}

void NodeHost::ping_members() {
    const raft::Core& core = metadata_.core();
    LinkProbe::Report report{.spare_disk_bytes = resources_.history_space.spare_bytes(),
                             .versions_bytes_max = state_.disk_plan.versions_bytes_max,
                             .has_blocked_write = resources_.blocked_writes.has_any(steady_ns_),
                             .started_utc_ns = started_utc_ns_};
    node_health_.describe(report);
    peers_.links.tick(core.configuration().members(), core.log().stable_index(), steady_ns_,
                      report);
}

std::uint64_t NodeHost::quorum_versions_bytes_max() const {
    std::vector<raft::NodeId> full = members_.disks.unhealthy();
    std::erase_if(full, [this](raft::NodeId member) {
        return members_.disks.state_of(member) != v1::DiskReport::FULL;
    });
    return peers_.links.quorum_versions_bytes_max(metadata_.core().configuration(), full,
                                                  state_.disk_plan.versions_bytes_max, steady_ns_);
}

// The write may have come to one store, while the leader of another has to drop versions.
void NodeHost::share_disk_space() {
    state_.has_blocked_write = resources_.blocked_writes.has_any(steady_ns_) ||
                               peers_.links.has_any_blocked_write(steady_ns_);
    resources_.memory.limit_past(quorum_versions_bytes_max());
}

// The messages of all stores wait behind a large one.
void NodeHost::report_receiving() {
    for (const auto& [peer, has_entries] : std::exchange(receiving_, {})) {
        peers_.quiescence.on_receiving(peer);
        for (const auto& [id, store] : stores_.awake()) {
            // A leader that has stepped down must not be kept because it leads another store.
            store->replica()->on_receiving(peer, has_entries && store->disowned_by != peer,
                                           steady_ns_);
        }
    }
}

void NodeHost::tick() {
    steady_ns_ = node_.clock.steady_ns();
    resources_.disk.tick(steady_ns_);
    resources_.history_space.tick(steady_ns_, catalog_.uploads.bytes());
    watch_disks();
    report_receiving();
    state_.have_peers_had_time = peers_.links.is_due(steady_ns_);
    state_.is_upgrade_due = state_.have_peers_had_time && members_.upgrade.tick(steady_ns_);
    if (state_.have_peers_had_time) {
        ping_members();
        members_.limits.tell_all();
        note_addresses();
        report_lineages();
        catalog_.uploads.tick(steady_ns_);
    }
    metadata_.set_limits(resources_.memory.set_limits(members_.limits));
    peers_.quiescence.tick(steady_ns_);
    const std::int64_t utc_ns = node_.clock.utc_ns();
    if (std::abs(utc_ns - steady_ns_ - boot_utc_ns_) > ClockKeeper::utc_tolerance_ns) {
        boot_utc_ns_ = utc_ns - steady_ns_;
        // Idle stores would keep the wrong time of day until their next turn.
        stores_.for_each([](Replica& replica) { replica.request_turn(); });
    }
    stores_.for_each_awake([&](Replica& replica) { replica.tick(steady_ns_, utc_ns); });
    const bool has_caught_up = node_health_.have_stores_caught_up();
    const bool wants_leaderships =
        !is_stopping_ && members_.disks.is_healthy(metadata_.core().id()) && has_caught_up;
    if (peers_.heartbeat.tick(wants_leaderships, !has_caught_up, steady_ns_) && !stopped_) {
        tend_stores();
        peers_.quiescence.quiesce_idle(steady_ns_);
    }
}

int NodeHost::postponable_ticks(int ticks_max, std::int64_t tick_ns) {
    if (is_stopping_ || !receiving_.empty() || procedures_.next_turn_ns() != next_turn::never) {
        return 0;
    }
    int ticks = std::min(
        {ticks_max, peers_.heartbeat.postponable_ticks(), peers_.quiescence.postponable_ticks()});
    std::int64_t until_ns = stores_.next_wake_ns();
    for (const auto& [id, store] : stores_.awake()) {
        Replica& replica = *store->replica();
        ticks = std::min(ticks, replica.core().postponable_ticks());
        until_ns = std::min(until_ns, replica.idle_until_ns());
        if (ticks <= 0 || until_ns <= steady_ns_) {
            return 0;
        }
    }
    // The next tick comes within one interval. A tick at `until_ns` must be on time.
    const std::int64_t fitting = (std::max(until_ns, steady_ns_) - steady_ns_ - 1) / tick_ns;
    return static_cast<int>(std::clamp<std::int64_t>(fitting, 0, std::max(ticks, 0)));
}

void NodeHost::tend_stores() {
    node_health_.tick(steady_ns_);
    leads_any_ = stores_.leads_any();
    resources_.neighbors.tick(steady_ns_);
    catalog_.eraser.tick();  // it must see a deleted store before the next line removes it
    stores_.remove_closed(metadata_.snapshot_index(), resources_.commits.saved_tombstones(),
                          steady_ns_);
    follower_.tick();
    share_disk_space();
    resources_.memory.tick(steady_ns_);
    resources_.commits.tick(steady_ns_);
    resources_.clocks.tick(steady_ns_);
    health_.tick(steady_ns_);
    catalog_.creator.tick();
    catalog_.admin.tick();
    migrations_.tick();
    if (leads_any_) {
        follow_members(stores_, metadata_, steady_ns_);
    }
    peers_.balancer.tick(steady_ns_);
    state_.on_probation = peers_.balancer.on_probation();
}

void NodeHost::on_persisted(raft::GroupId group, raft::Sequence sequence) {
    resources_.disk.on_persisted();
    if (const HostedStore* const store = stores_.find(group)) {
        store->replica()->on_persisted(sequence);
    }
}

// What keeps one store from serving mostly keeps all, so only the first says it.
void NodeHost::report_lineages() {
    bool has_reported = false;
    stores_.for_each_awake([&](Replica& replica) {
        has_reported = has_reported || replica.lineage().report(replica.log_prefix());
    });
}

void NodeHost::hand_over_leadership() {
    is_stopping_ = true;
    stores_.wake_all();
    // Otherwise the others' balancers would see a node that leads nothing, and send it stores.
    peers_.heartbeat.decline_leaderships(node_.clock.steady_ns());
    raft::NodeId last = 0;  // the successors take turns
    stores_.for_each([&last](Replica& replica) {
        if (replica.leads()) {
            last = replica.leadership().hand_over(last);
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
    procedures_.stop();
    for (ReplyChannel* channel : channels_) {
        channel->flush();
    }
}

// ---- other nodes

// Messages for a store that this node hasn't opened, or has deleted, are like lost ones.
void NodeHost::on_message(raft::Message message) {
    options_.before_input();
    HostedStore* const store = stores_.find(raft::header_of(message).group);
    if (store != nullptr && store->replica() != nullptr) {
        store->disowned_by =
            std::holds_alternative<raft::AppendEntries>(message) ? 0 : store->disowned_by;
        if (serves_client(message, metadata_)) {
            resources_.neighbors.record(store->id());
        }
        stores_.note_due(*store);
        store->replica()->on_message(std::move(message));
    }
}

void NodeHost::on_application(raft::NodeId from, std::string_view bytes) {
    options_.before_input();
    if (!note_.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        spdlog::warn("ignored an invalid message from node {}: can't decode its {} bytes", from,
                     bytes.size());
        return;
    }
    if (note_.has_ping()) {
        peers_.links.on_ping(from, note_.ping(), node_.clock.steady_ns());
    } else if (note_.has_pong()) {
        peers_.links.on_pong(from, note_.pong(), node_.clock.steady_ns());
    } else if (note_.has_heartbeat()) {
        peers_.heartbeat.on_heartbeat(from, note_.heartbeat(), node_.clock.steady_ns());
        members_.disks.on_heard(from, steady_ns_);
    } else if (note_.has_heartbeat_reply()) {
        peers_.heartbeat.on_reply(from, note_.heartbeat_reply(), node_.clock.steady_ns());
    } else if (note_.has_membership_request()) {
        const v1::MembershipRequest& request = note_.membership_request();
        members_.membership.on_request(
            from, request, metadata_.tokens().may_administrate(request.sender()), steady_ns_);
    } else if (note_.has_membership_reply()) {
        members_.membership.on_reply(from, note_.membership_reply());
    } else if (note_.has_limits()) {
        members_.limits.on_told(from, fsm::decode_limits(note_.limits()));
    } else if (note_.has_upgrade()) {
        members_.upgrade.on_report(from, note_.upgrade(), steady_ns_);
    } else if (note_.has_disk()) {
        members_.disks.on_report(from, note_.disk().state(), steady_ns_);
    } else if (HostedStore* const store = stores_.find(ClusterMetadata::store_of(note_));
               store != nullptr && store->replica() != nullptr) {
        if (!note_.forward_requests().empty()) {
            resources_.neighbors.record(store->id());
        }
        stores_.note_due(*store);
        store->replica()->on_note(from, note_);
    }
}

void NodeHost::on_peer_connected(raft::NodeId peer) {
    options_.before_input();
    stores_.for_each([peer](Replica& replica) { replica.on_peer_connected(peer); });
    members_.limits.tell(peer);
    members_.disks.on_connected(peer);
    members_.upgrade.on_connection_change(peer);
    peers_.heartbeat.on_connected();
    note_addresses();
}

void NodeHost::on_peer_disconnected(raft::NodeId peer) {
    options_.before_input();
    peers_.quiescence.on_interrupted(peer);
    stores_.for_each([peer](Replica& replica) { replica.on_peer_disconnected(peer); });
    members_.upgrade.on_connection_change(peer);
}

void NodeHost::on_removed(raft::NodeId by) {
    members_.records.on_removed(by, false);
    node_.request_turn();
}

void NodeHost::on_replaced(raft::NodeId by) {
    members_.records.on_removed(by, true);
    node_.request_turn();
}

void NodeHost::on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id) {
    members_.records.on_disk_replaced(peer, disk_id);
    node_.request_turn();
}

void NodeHost::on_claimed(raft::NodeId by, raft::ClaimDuration duration) {
    stores_.wake_all();
    stores_.for_each([=](Replica& replica) { replica.on_claimed(by, duration); });
}

}  // namespace cairn::server
