// What goes wrong, and what operators do: crashes, pauses, partitions, disks, clocks; members that
// come and go, leadership handed over, snapshots asked for.
//
// It keeps within what the cluster promises to survive: each store is damaged on at most one voter
// at a time, and none is removed meanwhile. Like an operator, it learns of a repair from the
// status.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "tests/sim/administrator.h"
#include "tests/sim/clients.h"

namespace cairn::sim {

class Faults {
 public:
    Faults(Surroundings surroundings, Nodes& nodes, BatchListener& listener);

    void start();
    // No more of it; everything is mended, everybody is up. Messages are not lost any more either,
    // unless a test wants it.
    void stop(bool with_mischief);
    // After stop(): whoever isn't needed for a majority, drawn at random, goes down, stands still,
    // is cut off or hard to reach, or has a bad disk, for ever.
    void set_aside();
    // Looks for new and repaired voters in the status. Returns true if it has taken another voter
    // down for good (Swarm::trusts_status); the faults must then stop.
    bool watch_status();
    bool is_aside(raft::NodeId id) const { return aside_.contains(id); }
    // One that is aside for its disk may lead until it runs into that.
    bool may_lead(raft::NodeId id) const {
        return !is_aside(id) || (bad_disks_.contains(id) && !nodes_.at(id)->has_bad_disk());
    }
    // Again and again: whoever is down starts, whoever is a member is there.
    void bring_everybody_up();

 private:
    using Act = void (Faults::*)();
    void repeat(std::int64_t every_ns, Act act);
    SimNode* some_node();
    std::int64_t some_while() { return random_.around(world_.swarm.fault_lasts_ns); }
    void restart_later(raft::NodeId id);

    void crash();
    void storm();
    void pause();
    void partition();
    void trap_leader();
    void reset_connection();
    void clog();
    void jump_clock();
    void stall_disk();
    void fail_disk();
    void fill_disk();
    void tamper();
    void damage_stores();

    void change_members();
    void add_member();
    void remove_member();
    void transfer();
    void take_snapshot();
    // Notes `success` in the trace if the request has an effect.
    template <class Query>
    void ask(Query query, const char* success, fsm::StoreId store = fsm::default_store_id);
    // The default store and those of the catalog.
    std::vector<fsm::StoreId> stores() const;
    // Returns those of the stores that have a first state.
    std::vector<raft::Configuration> committed_configurations() const;
    bool may_stores_change_voters() const;

    std::vector<raft::Configuration> configurations() const;
    std::vector<raft::NodeId> draw_core();
    void set_aside(raft::NodeId id);
    void flap(raft::NodeId id);
    void cut(const std::vector<raft::NodeId>& from, const std::vector<raft::NodeId>& to,
             std::int64_t lasts_ns, bool both_ways);
    bool may_damage(raft::NodeId id);
    bool is_impaired() const { return !damaged_.empty() || rejoining_.id != 0; }
    // In faults_rejoin.cc. `disk_id` is the new disk, and identifies the attempt.
    void lose_disk();
    void run_old_disk(std::uint64_t disk_id);
    void request_rejoin(std::uint64_t disk_id);
    void finish_rejoin(const server::ClusterStatus& cluster);
    // In faults_status.cc.
    const SimNode* find_witness(raft::NodeId id, std::uint64_t old_disk_id) const;
    bool votes_in(const raft::Configuration& configuration, raft::NodeId id) const;
    void check_votes(raft::NodeId id, const SimNode& witness) const;
    bool strike(raft::NodeId spared, const SimNode& witness);
    const raft::Configuration& newest_configuration() const {
        return world_.observer.reference().configuration();
    }
    void create(raft::NodeId id, bool joined);

    Surroundings world_;
    Nodes& nodes_;
    BatchListener& listener_;
    Random random_;
    bool stopped_ = false;
    std::set<raft::NodeId> aside_;
    std::set<raft::NodeId> bad_disks_;  // of those
    // The status has yet to show these as voters. Each has its earlier disk id, or 0.
    std::map<raft::NodeId, std::uint64_t> damaged_;
    std::map<raft::NodeId, std::uint64_t> added_;
    std::set<raft::NodeId> unwanted_;  // an operator has asked for their removal
    raft::NodeId newest_node_ = 0;
    struct Rejoining {
        raft::NodeId id = 0;  // 0: none
        std::uint64_t disk_id = 0;
        bool is_admitted = false;
    };
    Rejoining rejoining_;
};

}  // namespace cairn::sim
