// Drives one core: passes messages, ticks, proposals and finished writes to raft::Core, and carries
// out what the core asks for, in an order that is safe.
//
// Runs on the Raft thread. It never waits and has no clock: callers pass the steady time, so the
// simulation runs this code too. process() is called once per turn. It starts with what takes
// longest: it hands the next batch to the disk when the previous one is durable, so that entries
// that arrive meanwhile share one write. While the disk writes, it sends messages, then passes
// committed entries and reads to the handler.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>

#include "raft/core/cluster_clock.h"
#include "raft/core/core.h"
#include "raft/core/storage.h"
#include "raft/core/transport.h"

namespace cairn::raft {

// Called during process().
class NodeHandler {
 public:
    virtual ~NodeHandler() = default;
    // Before on_committed(). After false, this entry and the rest come in a later process().
    virtual bool is_ready_for(const Entry& /*entry*/) { return true; }
    // In index order, each once per run of the program. After false, the rest comes in a later
    // process().
    virtual bool on_committed(const Entry& entry) = 0;
    virtual void on_read(const ReadState& read) = 0;
    // Role, term or leader changed.
    virtual void on_leadership_changed() = 0;
    // The configuration in force, or the committed one, changed.
    virtual void on_configuration_changed() = 0;
    // A member needs the newest snapshot.
    virtual void on_snapshot_wanted(NodeId peer) = 0;
    // A chunk of a snapshot from the leader, and a member's reply to a chunk from this node.
    virtual void on_snapshot_chunk(const InstallSnapshot& chunk) = 0;
    virtual void on_snapshot_reply(const InstallSnapshotReply& reply) = 0;
};

class Node {
 public:
    // Log time continues from the last entry of the core's log.
    Node(Core core, Storage& storage, Transport& transport, NodeHandler& handler,
         std::int64_t steady_ns);

    void on_message(Message message, std::int64_t steady_ns);
    // See TransportReceiver. Returns whether there is something to send now.
    bool on_receiving(NodeId peer, bool entries, std::int64_t steady_ns);
    // See Core's functions of these names. `clock_ns` is the leader's log time.
    bool on_shared_heartbeat(NodeId from, Term term, Index commit_index, std::int64_t clock_ns,
                             std::int64_t steady_ns);
    void on_shared_heartbeat_reply(NodeId from, Term term, std::int64_t steady_ns);
    void skip_heartbeat(NodeId peer) { core_.skip_heartbeat(peer); }
    void set_silence(NodeId peer, int ticks, std::int64_t steady_ns);
    void on_tick(std::int64_t steady_ns);
    void on_persisted(Sequence sequence);
    void on_peer_connected(NodeId peer);
    void on_peer_disconnected(NodeId peer);

    ProposeResult propose(std::span<const Payload> payloads, std::int64_t steady_ns);
    ReadId read_index() { return core_.read_index(); }
    bool holds_lease(std::int64_t steady_ns) const { return core_.holds_lease(steady_ns); }
    bool transfer_leadership(NodeId target) { return core_.transfer_leadership(target); }
    ChangeResult change_configuration(const Configuration& next, std::int64_t steady_ns);

    // See Core's functions of these names.
    void set_may_campaign(bool may_campaign) { core_.set_may_campaign(may_campaign); }
    void resign() { core_.resign(); }
    void campaign_now() { core_.campaign_now(); }
    void set_leap_index(Index index) { core_.set_leap_index(index); }
    void checkpoint(Index index) { core_.checkpoint(index); }
    Index compact(Index index, Index first_stored = index_max) {
        return core_.compact(index, first_stored);
    }
    void send_from_disk(NodeId to, std::vector<Entry> entries) {
        core_.send_from_disk(to, std::move(entries));
    }
    bool installed(const LogPosition& last_included, const Configuration& configuration,
                   bool& log_replaced) {
        return core_.installed(last_included, configuration, log_replaced);
    }
    bool send_snapshot_chunk(NodeId to, InstallSnapshot chunk) {
        return core_.send_snapshot_chunk(to, std::move(chunk));
    }
    void snapshot_failed(NodeId peer) { core_.snapshot_failed(peer); }
    void snapshot_received(Index last_included_index, std::uint64_t next_offset) {
        core_.snapshot_received(last_included_index, next_offset);
    }

    // Carries out the work of this turn. Returns whether more committed entries wait for another
    // call. Without `may_apply` they all stay in the log, and it returns false.
    bool process(bool may_apply = true);

    const Core& core() const { return core_; }
    // The batch that is being written; 0: none.
    Sequence persisting() const { return persisting_; }
    const ClusterClock& clock() const { return clock_; }
    std::int64_t log_time_ns(std::int64_t steady_ns) const { return clock_.now_ns(steady_ns); }
    // For a new group, before its first election: log time was `log_ns` at `steady_ns`.
    void set_log_time(std::int64_t log_ns, std::int64_t steady_ns) {
        clock_.observe(core_.term(), log_ns, steady_ns);
    }
    // For a start that took long: log time continues from the last entry only now.
    void restart_clock(std::int64_t steady_ns) { clock_ = ClusterClock(last_entry(), steady_ns); }
    // Call this before the first message; see ClusterClock::resume().
    void resume_clock(const ClockReading& saved, const Downtime& down, std::int64_t steady_ns);
    // Steady time of the last message from a member; 0: none yet.
    std::int64_t last_heard_ns(NodeId peer) const;

 private:
    LogPosition last_entry() const { return core_.log().position_at(core_.log().last_index()); }
    void update_clock(std::int64_t steady_ns);
    bool awaits_clocks(std::int64_t steady_ns);
    void note_heard(NodeId peer, std::int64_t steady_ns);
    void tell_configuration();

    Core core_;
    Storage& storage_;
    Transport& transport_;
    NodeHandler& handler_;
    ClusterClock clock_;
    std::int64_t steady_ns_;  // at the last update_clock()
    // After a restart: the voters that have sent their time, and the end of the wait for the rest.
    std::set<NodeId> clock_senders_;
    std::int64_t awaits_clocks_until_ns_ = 0;
    Ready ready_;
    Sequence persisting_ = 0;
    std::map<NodeId, std::int64_t> heard_;  // members only
    Term seen_term_ = 0;
    NodeId seen_leader_ = 0;
    RoleName seen_role_ = RoleName::follower;
    std::uint64_t seen_configuration_ = 0;
    bool seen_configuration_committed_ = false;
};

}  // namespace cairn::raft
