// Adds and removes members.
//
// Owned by the node, on the Raft thread. The leader makes one change after the other. Any other
// node forwards requests to it and retries when the leader changes. That is safe, because adding a
// member or removing a former one again changes nothing. A request is done when its configuration
// is committed. raft/core/configuration_change.h decides which changes are possible, and raft::Core
// when.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <utility>

#include "cairn/server/v1/peer.pb.h"
#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/store/backend.h"
#include "server/store/procedure.h"

namespace cairn::server {

struct MembershipOptions {
    std::size_t requests_max = 64;  // waiting at this node
    std::int64_t resend_ns = 1'000'000'000;
    // Voters change only after a quorum of the new ones was heard within this time.
    std::int64_t hear_ns = 600'000'000;
    // Random, so that the answer to a request from before a restart isn't taken for a new one's.
    std::uint64_t first_request_id = 0;
};

// What a change of members needs of the stores; see member_removal.h.
class MembershipStores {
 public:
    virtual ~MembershipStores() = default;
    // Hands the cluster's leadership to another node.
    virtual void hand_over() = 0;
    // The member whose removal has begun in the stores; 0: none.
    virtual raft::NodeId leaving() const = 0;
    // Why a removal couldn't finish, so that it must not begin; empty: it may.
    virtual std::string removal_refusal() const = 0;
    // On the leader: begins that, and returns whether all stores have removed the member.
    virtual bool leaves_stores(raft::NodeId member) = 0;
    // On the leader: ends a finished removal in the catalog, and returns whether that is done.
    virtual bool ends_leaving(raft::NodeId member) = 0;
};

class Membership {
 public:
    // `describe` returns the status for responses to clients. The owner gives `procedures` their
    // turns, and stops them.
    Membership(raft::Node& node, raft::Transport& transport, const MembershipOptions& options,
               MembershipStores& stores, Procedures& procedures,
               std::function<ClusterStatus()> describe);

    void submit(AskedPointer<ChangeMember> asked);
    // `is_allowed`: as far as this node knows, the request's sender is an administrator.
    void on_request(raft::NodeId from, const v1::MembershipRequest& request, bool is_allowed,
                    std::int64_t received_ns);
    void on_reply(raft::NodeId from, const v1::MembershipReply& reply);
    // In each turn. The request for a removal may have timed out, or ended with its node.
    void finish_removal();

    std::size_t waiting() const { return changes_.size(); }

 private:
    struct Outcome {
        Failure failure = Failure::none;
        std::string text = {};
        bool is_changed = false;
    };
    // A requested change.
    struct Change {
        bool is_rejoin() const { return !remove && member.disk_id != 0; }

        bool remove = false;
        raft::Member member;
        std::int64_t deadline_ns = 0;
        AskedPointer<ChangeMember> asked = {};  // of this node's client, or:
        raft::NodeId peer = 0;                  // the node that forwarded it
        std::uint64_t id = 0;                   // in messages between that node and the leader
        raft::NodeId sent_to = 0;
        raft::Term appended_term = 0;
        bool tried = false;  // appended or forwarded in any term, so it may still happen
        std::optional<Outcome> outcome = {};
    };

    void begin(Change change);
    Procedure<> serve(std::list<Change>::iterator change);
    // These end with the outcome, at the deadline, or when the leader changes.
    Procedure<> lead(Change& change);
    Procedure<> forward(Change& change);
    // `led_ns`: since when the change has waited at this leader.
    void try_to_append(Change& change, std::int64_t led_ns);
    raft::PlannedChange plan(const Change& change) const;
    std::string refusal_of(const Change& change, std::int64_t led_ns) const;
    bool is_fulfilled(const Change& change) const;
    bool another_is_under_way(const Change& change) const;
    bool is_over(const Change& change) const {
        return change.outcome || now_ns() >= change.deadline_ns;
    }
    std::int64_t now_ns() const { return procedures_.now_ns(); }
    void respond(Change& change, const Outcome& outcome);

    raft::Node& node_;
    raft::Transport& transport_;
    const MembershipOptions options_;
    MembershipStores& stores_;
    Procedures& procedures_;
    std::function<ClusterStatus()> describe_;
    std::list<Change> changes_;
    std::uint64_t last_id_;
};

}  // namespace cairn::server
