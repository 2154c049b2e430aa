// The life of a node: whether it creates a cluster, joins one, gives up its data, or stays out.
//
//   empty   -> member     it has data; or all initial members have said that they are empty, and no
//                         cluster has called (with --wait-for-init, after `cairn init`)
//   empty   -> joining    any sign of a cluster; or it was replaced, or removed before its start;
//                         or it has taken part in nothing, and a peer has another cluster id
//   empty   -> removed    it was removed while it ran
//   joining -> member     the cluster has committed that it is a learner; or it is an initial
//                         member that the leader still awaits. Any other initial member needs
//                         --rejoin to ask for admission
//   member  -> repairing  its files are damaged, and a majority of others can replace them
//   any     -> refused    it exits; or it has old data, and no member confirms that the cluster has
//                         given it up
//   refused -> joining    a member has confirmed that after all
//
// Lifecycle has no I/O and no clock. Each call takes an observation and returns the next step.
// server/program/cluster_search.h runs the steps with sockets; the simulation has its own driver.
// For one thread. Each start of the node, also after a removal, uses a new object that begins as
// `empty`: only the disk may carry state over.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "raft/core/configuration.h"
#include "server/base/duration.h"
#include "server/lifecycle/evidence.h"

namespace cairn::server {

enum class NodePhase : std::uint8_t { empty, joining, member, repairing, removed, refused };

struct LifeSettings {
    raft::NodeId id = 0;
    std::string raft_address;        // the address that other nodes connect to
    std::string data_dir;            // for messages
    InitialCluster listed;           // --initial-cluster, also if it lacks this node
    InitialCluster initial_members;  // that list, or this node alone if it doesn't join either
    std::uint64_t cluster_id = 0;    // derived from `initial_members`
    std::string join;                // an HTTP address; empty: none
    bool rejoins = false;
    bool waits_for_init = false;
    bool stays_learner = false;  // asks to be admitted as a member that never votes
    // Whether the operator has set its Raft address. Only then can an earlier cluster know it.
    bool has_own_address = false;
    bool trusts_callers = false;  // the node may send its token to an address that a caller names
    std::uint64_t disk_id = 0;    // random, for a new identity
};

struct LifeStep {
    enum class Action : std::uint8_t {
        run,        // save `identity` if there is one, which sets old data aside; then be a member
        survey,     // send probes(), look at --join, and call on_survey()
        apply,      // ask `member` for admission, and call on_admission()
        set_aside,  // start with an empty log, which the cluster fills
        idle,
        exit,
    };
    Action action = Action::run;
    std::int64_t pause_ns = 0;  // before the action
    std::optional<raft::Identity> identity = {};
    std::string member = {};  // an HTTP address
    int exit_status = 0;      // 2: the settings don't fit the data directory or the cluster
    std::string reason = {};  // why the node exits, or a warning if it runs; one line
};

// Leaves out the addresses that are invalid.
InitialCluster members_of(const std::vector<std::pair<raft::NodeId, std::string>>& stored);

class Lifecycle {
 public:
    // Without --rejoin, a node gives up joining after this time.
    static constexpr std::int64_t join_ns_max = 60 * ns_per_s;

    // `disk` is none if the data directory is empty. All times are steady.
    Lifecycle(LifeSettings settings, std::optional<raft::Identity> disk, std::int64_t now_ns);

    // `retirement` has ended the previous run of this process.
    LifeStep start(const std::optional<Retirement>& retirement = {});
    LifeStep on_survey(const Survey& survey, std::int64_t now_ns);
    LifeStep on_admission(const AdmissionReply& reply, std::int64_t now_ns);
    // The log or the snapshot of a member can't be read.
    LifeStep on_damage(const std::string& reason);
    // A member has read its data. `newest` is the last configuration in its log. The step is to run
    // or to exit.
    LifeStep on_open(const raft::Identity& identity, const raft::Configuration& newest);

    NodePhase phase() const { return phase_; }
    const LifeSettings& settings() const { return settings_; }
    const std::optional<raft::Identity>& disk() const { return disk_; }
    std::vector<PeerProbe> probes() const;
    Presence presence() const;
    // Whether the search has no deadline, and has taken longer than an ordinary first start.
    bool may_wait_long() const {
        return settings_.rejoins || (is_initial_member() && !is_starting_);
    }

 private:
    bool is_initial_member() const { return has_member(settings_.initial_members, settings_.id); }
    void enter(NodePhase phase);
    std::optional<std::string> objection_to_disk() const;
    void add_targets(const InitialCluster& members);
    void read_probe(const PeerProbe& probe);
    void read_caller();
    void read_survey(const Survey& survey);
    void add_member(const std::string& http_address);
    bool has_listened(std::int64_t now_ns) const;
    bool may_create(const Survey& survey, std::int64_t now_ns);
    LifeStep create();
    LifeStep apply_or_survey();
    LifeStep refuse(int exit_status, std::string reason);
    std::string goal() const;

    const LifeSettings settings_;
    std::optional<raft::Identity> disk_;
    const std::int64_t started_ns_;
    NodePhase phase_ = NodePhase::empty;
    Retirement retirement_;
    InitialCluster targets_;             // the nodes to probe
    std::optional<raft::Hello> caller_;  // the last one that had this node as a member
    bool waits_for_init_;                // this node or another initial member has --wait-for-init
    bool is_starting_ = false;           // see Presence
    std::optional<std::int64_t> listens_since_ns_;
    std::optional<std::int64_t> all_empty_since_ns_;
    std::int64_t init_until_ns_ = 0;
    // The nodes that are told to create the cluster, with their disk ids.
    std::map<raft::NodeId, std::uint64_t> orders_;
    std::string status_ = Presence().status;
    std::optional<NodePhase> status_phase_;  // the phase whose goal status_ begins with
    InitState init_ = InitState::blocked;

    // These hold from one survey to the next.
    std::vector<std::string> members_;  // HTTP addresses still to be asked for admission
    std::vector<std::string> obstacles_;
    std::vector<raft::NodeId> awaited_nodes_;   // see Presence
    std::optional<AdmissionReply> best_reply_;  // the most informative failure
};

}  // namespace cairn::server
