// Adds and removes members. Also records the members' data directories and new addresses, readmits
// members that lost their data, and keeps the transport's list of members up to date.
//
// Owned by the node, on the Raft thread. The leader makes one change after the other. Any other
// node forwards requests to it and retries when the leader changes. That is safe, because adding a
// member or removing a former one again changes nothing. A request is done when its configuration
// is committed. raft/core/configuration_change.h decides which changes are possible, and raft::Core
// when.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/store/backend.h"

namespace cairn::server {

struct MembershipOptions {
    std::uint64_t disk_id = 0;      // of this node's data directory; 0: not recorded (tests)
    std::string raft_address;       // that other nodes connect to
    std::size_t requests_max = 64;  // waiting at this node
    std::int64_t resend_ns = 1'000'000'000;
    // Voters change only after a quorum of the new ones was heard within this time.
    std::int64_t hear_ns = 600'000'000;
    // Random, so that the answer to a request from before a restart isn't taken for a new one's.
    std::uint64_t first_request_id = 0;
    std::int64_t note_interval_ns =
        50'000'000;             // between checks for new data directories and addresses
    std::uint64_t rejoins = 0;  // raft::Identity::rejoins
};

class Membership {
 public:
    using Members = std::vector<std::pair<raft::NodeId, std::string>>;  // with Raft addresses

    // `describe` returns the status for answers to clients. `hand_over` hands leadership to another
    // node. `members_changed` gets every committed list of members.
    Membership(raft::Node& node, raft::Transport& transport, const MembershipOptions& options,
               std::function<ClusterStatus()> describe, std::function<void()> hand_over,
               std::function<void(const Members&)> members_changed);

    void submit(AskedPointer<ChangeMember> asked);
    // `is_allowed`: as far as this node knows, the request's sender is an administrator.
    void on_request(raft::NodeId from, const v1::MembershipRequest& request, bool is_allowed,
                    std::int64_t now_ns);
    void on_reply(raft::NodeId from, const v1::MembershipReply& reply);
    // The current or committed configuration changed, or the leader.
    void on_change() { configuration_changed_ = true; }
    void on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id);
    // A member reports that this node was removed.
    void on_removed(raft::NodeId by);
    // `leaving` is a member whose removal has begun in the stores; 0: none.
    void turn(std::int64_t now_ns, raft::NodeId leaving = 0);
    // On the leader: begins that, and returns whether all stores have removed the member.
    std::function<bool(raft::NodeId)> leaves_stores = [](raft::NodeId) { return true; };
    // Why a removal couldn't finish, so that it must not begin; empty: it may.
    std::function<std::string()> removal_refusal = [] { return std::string(); };
    // On the leader: ends a finished removal in the catalog, and returns whether that is done.
    std::function<bool(raft::NodeId)> ends_leaving = [](raft::NodeId) { return true; };
    // Whether all members can read raft::Configuration::rejoins.
    std::function<bool()> counts_rejoins = [] { return true; };
    // Answers everything that waits.
    void stop();

    // This node was removed from the cluster.
    bool removed() const { return removed_; }
    std::size_t waiting() const { return changes_.size(); }

 private:
    // A requested change.
    struct Change {
        bool remove = false;
        raft::Member member;
        std::int64_t deadline_ns = 0;
        AskedPointer<ChangeMember> asked;  // of this node's client, or:
        raft::NodeId peer = 0;             // the node that forwarded it
        std::uint64_t id = 0;              // in messages between that node and the leader
        // Forwarded to the leader.
        raft::NodeId sent_to = 0;
        std::int64_t sent_ns = 0;
        // This node leads: since when the change waits here, and when it was appended to the log.
        raft::Term led_term = 0;
        std::int64_t led_ns = 0;
        raft::Term appended_term = 0;
        bool tried = false;  // appended or forwarded in any term, so it may still happen
    };
    bool advance(Change& change);
    bool lead(Change& change);
    raft::PlannedChange plan(const Change& change) const;
    std::string refusal_of(const Change& change) const;
    bool must_wait_to_rejoin(const Change& change) const;
    bool is_settled() const;
    bool is_fulfilled(const Change& change) const;
    bool hears_quorum(const Change& change, const raft::Configuration& next) const;
    bool another_is_under_way(const Change& change) const;
    void forward(Change& change);
    void succeed(Change& change, bool is_changed);
    void fail(Change& change, Failure failure, const std::string& text = {});
    void reply_to_peer(const Change& change, v1::MembershipReply::Outcome outcome,
                       const std::string& text);
    void finish_removal(raft::NodeId leaving);
    void readmit_members();
    void note_members();
    void tell_members();

    raft::Node& node_;
    raft::Transport& transport_;
    const MembershipOptions options_;
    std::function<ClusterStatus()> describe_;
    std::function<void()> hand_over_;
    std::function<void(const Members&)> members_changed_;
    std::vector<Change> changes_;
    std::map<raft::NodeId, std::uint64_t> replaced_disks_;
    std::uint64_t last_id_;
    std::int64_t now_ns_ = 0;
    std::int64_t noted_ns_ = 0;
    bool configuration_changed_ = true;
    bool removed_ = false;
    raft::NodeId leaving_ = 0;
};

}  // namespace cairn::server
