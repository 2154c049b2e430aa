// What a process has once: its stores, the members of the cluster, the connections to them, and its
// disk. It passes each request and message to the store that it is for.
//
// Lives on the Raft thread. It doesn't block and uses no sockets or system clock, so the simulation
// runs the same code. One turn handles everything since the last one, and ends with one flush of
// the connections and of each reply channel.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "server/node/catalog/catalog_follower.h"
#include "server/node/catalog/node_catalog.h"
#include "server/node/members/node_members.h"
#include "server/node/migration/migrations.h"
#include "server/node/node_health.h"
#include "server/node/peers/node_peers.h"
#include "server/node/resources/node_resources.h"

namespace cairn::server {

class NodeHost final : public raft::TransportReceiver {
 public:
    // `core` is for the groups of all stores. The `wal` of `data` belongs to the surroundings.
    NodeHost(const raft::CoreOptions& core, StoredData data, NodeOptions options,
             NodeSurroundings surroundings);

    // From the gateways.
    void submit(AnyRequest request, ReplyChannel& channel);

    // Before the first turn: every gateway's channel, and the addresses if they weren't known
    // earlier.
    void add_channel(ReplyChannel& channel) { channels_.push_back(&channel); }
    void set_http_address(const std::string& address) { options_.http_address = address; }
    void set_etcd_url(const std::string& url) { options_.etcd_url = url; }

    void turn();
    void tick();
    // How many of the next ticks may run late, together with the one after them. It is 0 unless all
    // stores are idle. Ask again after each turn.
    int postponable_ticks(int ticks_max, std::int64_t tick_ns);
    void on_persisted(raft::GroupId group, raft::Sequence sequence);
    bool may_stop() { return resources_.disk.may_stop(steady_ns_); }
    // Before it stops: hands over all stores that it leads, and takes no more.
    void hand_over_leadership();
    bool is_handing_over() const;
    // Answers everything that waits and rejects later requests.
    void stop();

    const ClusterMetadata& metadata() const { return metadata_; }
    const StoreHealth& health() const { return health_; }
    const NodeHealth& node_health() const { return node_health_; }
    const LinkProbe& links() const { return peers_.links; }
    const CommitSaver& commits() const { return resources_.commits; }
    ClockSaver& clocks() { return resources_.clocks; }
    const StoreSet& stores() const { return stores_; }
    const NodeState& state() const { return state_; }
    const DiskMonitor& disk() const { return resources_.disk; }
    const Membership& membership() const { return members_.membership; }
    // The cluster as this node sees it, with the leader and the indexes of one store.
    // `confirmation` is the result of asking the leader.
    ClusterStatus cluster_status(const Replica& store, Failure confirmation = Failure::none) const;
    // This overload reports the leader and the indexes of the metadata.
    ClusterStatus cluster_status() const;

    // raft::TransportReceiver
    void on_message(raft::Message message) override;
    void on_application(raft::NodeId from, std::string_view bytes) override;
    void on_receiving(raft::NodeId peer, bool entries) override {
        options_.before_input();
        receiving_[peer] = receiving_[peer] || entries;
    }
    void on_peer_connected(raft::NodeId peer) override;
    void on_peer_disconnected(raft::NodeId peer) override;
    void on_removed(raft::NodeId by) override;
    void on_replaced(raft::NodeId by) override;
    raft::DiskRecord disk_record() const override { return members_.records.disk_record(); }
    bool continues(const raft::LogPosition& committed) const override {
        return members_.records.continues(committed);
    }
    void on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id) override;
    void on_claimed(raft::NodeId by, raft::ClaimDuration duration) override;
    void on_delivered() override { node_.request_turn(); }

 private:
    template <class SomeRequest>
    void route(std::shared_ptr<SomeRequest> request, ReplyChannel& channel);
    void route(EndWait end, ReplyChannel& channel);
    void route(EndStreams end, ReplyChannel& channel);
    template <class SomeRequest>
    void dispatch(std::shared_ptr<SomeRequest> request, ReplyChannel& channel);
    Procedure<> dispatch_when_confirmed(std::shared_ptr<Request> request,
                                        std::function<void()> go_on);
    // The requests that aren't for one store.
    void start(AskedPointer<GetMetrics> asked);
    void start(AskedPointer<ChangeMember> asked) { members_.membership.submit(std::move(asked)); }
    void start(const AskedPointer<FinishUpgrade>& asked) {
        catalog_.client.serve(asked, members_.upgrade.run(*asked), Failure::interrupted);
    }
    void start(AskedPointer<UploadPiece> asked) {
        catalog_.uploads.submit(std::move(asked), steady_ns_);
    }

    void watch_disks();
    void ping_members();
    void share_disk_space();
    std::uint64_t quorum_versions_bytes_max() const;
    void report_receiving();
    void tend_stores();
    void report_lineages();

    // cluster_status.cc
    void answer_status(const Replica& store, AskedPointer<GetStatus> asked, Failure failure);
    MemberStatus member_status(const Replica& store, raft::NodeId id,
                               const std::vector<raft::PeerStatus>& peers,
                               raft::Index last_index) const;
    void note_addresses();

    NodeOptions options_;
    const NodeSurroundings node_;
    NodeState state_;
    StoreSet stores_;
    std::int64_t steady_ns_;  // when the current turn or tick began
    const std::int64_t started_utc_ns_;
    std::int64_t boot_utc_ns_ = started_utc_ns_ - steady_ns_;  // changes when the wall clock is set
    ClusterMetadata metadata_;
    const NodeContext context_{node_, options_, state_, stores_, metadata_};
    CatalogFollower follower_;
    NodeResources resources_;
    NodePeers peers_;
    StoreHealth health_;
    Procedures procedures_;
    NodeCatalog catalog_;
    Migrations migrations_;
    NodeMembers members_;
    NodeHealth node_health_;

    std::vector<ReplyChannel*> channels_;
    v1::PeerNote note_;
    // The peers that were sending a large message since the last tick, and whether it had entries.
    std::map<raft::NodeId, bool> receiving_;
    bool leads_any_ = false;
    bool is_stopping_ = false;
    bool stopped_ = false;
};

}  // namespace cairn::server
