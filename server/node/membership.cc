#include "server/node/membership.h"

#include <algorithm>

#include <spdlog/spdlog.h>

#include "server/base/address.h"
#include "server/base/duration.h"
#include "server/settings/initial_cluster.h"

namespace cairn::server {

namespace {

constexpr int change_timeout_ms_max = 60'000;

std::string member_text(raft::NodeId id) {
    return "Node " + std::to_string(id);
}

std::string text_of(raft::ChangeError error, raft::NodeId id) {
    switch (error) {
        case raft::ChangeError::no_quorum:
            return "The cluster would lose its quorum: too few of the remaining voters are "
                   "reachable. Start them first.";
        case raft::ChangeError::no_such_member:
            return "There is no member with the id " + std::to_string(id) + ".";
        case raft::ChangeError::other_address:
            return member_text(id) +
                   " is already a member with another address, or another member has this address.";
        case raft::ChangeError::was_removed:
            return member_text(id) +
                   " was removed from the cluster, and its id can't be used again; choose a new "
                   "id.";
        case raft::ChangeError::too_many:
            return "The cluster already has the maximum number of members.";
        case raft::ChangeError::invalid_member:
            return "The id or the address of the member is invalid.";
        case raft::ChangeError::last_voter:
            return member_text(id) +
                   " is the only voter and can't be removed; add another voter first.";
        case raft::ChangeError::pending:
            return "Another membership change is in progress; retry when it is complete.";
        case raft::ChangeError::none:
        case raft::ChangeError::not_leader:
        case raft::ChangeError::not_ready:
        case raft::ChangeError::unchanged:
        case raft::ChangeError::leader_itself:
            break;
    }
    return "The membership can't be changed this way.";
}

// Checks a forwarded request like the HTTP API checks those of clients.
bool is_possible(const raft::Member& member, bool remove) {
    if (member.id == 0 || member.id > node_id_max) {
        return false;
    }
    const ParseResult<Address> address = parse_address(member.address, PortZero::refused);
    return remove || (address && address->text() == member.address && !address->is_wildcard());
}

}  // namespace

Membership::Membership(raft::Node& node, raft::Transport& transport,
                       const MembershipOptions& options, std::function<ClusterStatus()> describe,
                       std::function<void()> hand_over,
                       std::function<void(const Members&)> members_changed)
    : node_(node),
      transport_(transport),
      options_(options),
      describe_(std::move(describe)),
      hand_over_(std::move(hand_over)),
      members_changed_(std::move(members_changed)),
      last_id_(options.first_request_id) {}

void Membership::submit(AskedPointer<ChangeMember> asked) {
    const ChangeMember& query = asked->query;
    Change change;
    change.remove = query.remove;
    change.member = {query.member, query.address, query.disk_id, query.stays_learner};
    change.deadline_ns = asked->deadline_ns;
    change.id = ++last_id_;
    change.asked = std::move(asked);
    if (changes_.size() >= options_.requests_max) {
        fail(change, Failure::overloaded);
        return;
    }
    changes_.push_back(std::move(change));
}

void Membership::on_request(raft::NodeId from, const v1::MembershipRequest& wire, bool is_allowed,
                            std::int64_t now_ns) {
    Change change;
    change.remove = wire.remove();
    change.member = {wire.member(), wire.address(), wire.disk_id(), wire.stays_learner()};
    const std::int64_t timeout_ms =
        std::min<std::uint32_t>(wire.timeout_ms(), change_timeout_ms_max);
    change.deadline_ns = now_ns + timeout_ms * ns_per_ms;
    change.peer = from;
    change.id = wire.id();
    const auto known = std::ranges::find_if(
        changes_, [&](const Change& other) { return other.peer == from && other.id == wire.id(); });
    if (known != changes_.end()) {  // a retry: there will be one answer
        known->deadline_ns = change.deadline_ns;
    } else if (changes_.size() >= options_.requests_max) {
        return;  // the peer retries
    } else if (!is_allowed) {
        // The node that forwarded the request may not know yet that the token was revoked.
        fail(change, node_.core().leads_with_commit() ? Failure::conflict : Failure::no_leader,
             "The token is no longer valid, or no longer an administrator's.");
    } else if (!is_possible(change.member, change.remove)) {
        fail(change, Failure::conflict,
             text_of(raft::ChangeError::invalid_member, change.member.id));
    } else {
        changes_.push_back(std::move(change));
    }
}

void Membership::on_reply(raft::NodeId from, const v1::MembershipReply& reply) {
    const auto found = std::ranges::find_if(changes_, [&](const Change& change) {
        return change.asked && change.id == reply.id() && change.sent_to == from;
    });
    if (found == changes_.end()) {
        return;
    }
    switch (reply.outcome()) {
        case v1::MembershipReply::DONE:
        case v1::MembershipReply::UNCHANGED:
            succeed(*found, reply.outcome() == v1::MembershipReply::DONE);
            break;
        case v1::MembershipReply::CONFLICT:
            fail(*found, Failure::conflict, reply.text());
            break;
        case v1::MembershipReply::NOT_FOUND:
            fail(*found, Failure::not_member, reply.text());
            break;
        default:
            return;  // NOT_LEADER: forward() retries
    }
    changes_.erase(found);
}

void Membership::on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id) {
    if (node_.core().configuration().contains(peer)) {
        replaced_disks_[peer] = disk_id;
    }
}

void Membership::on_removed(raft::NodeId by) {
    if (!removed_) {
        spdlog::error("node {} reports that this node was removed from the cluster", by);
    }
    removed_ = true;
}

void Membership::turn(std::int64_t now_ns, raft::NodeId leaving) {
    now_ns_ = now_ns;
    leaving_ = leaving;
    for (Change& change : std::exchange(changes_, {})) {
        changes_.push_back(std::move(change));  // the earlier ones count in lead()
        if (advance(changes_.back())) {
            changes_.pop_back();
        }
    }
    finish_removal(leaving);
    readmit_members();
    note_members();
    if (configuration_changed_) {
        configuration_changed_ = false;
        transport_.flush();  // the last messages to removed members
        tell_members();
    }
}

// Returns whether the request was answered.
bool Membership::advance(Change& change) {
    if (now_ns_ >= change.deadline_ns) {
        fail(change, change.tried                    ? Failure::unknown
                     : node_.core().leader_id() == 0 ? Failure::no_leader
                                                     : Failure::timeout);
        return true;
    }
    if (node_.core().is_leader()) {
        return lead(change);
    }
    change.appended_term = 0;
    if (change.peer != 0) {
        fail(change, Failure::no_leader);
        return true;
    }
    forward(change);
    return false;
}

bool Membership::is_settled() const {
    const raft::Core& core = node_.core();
    return core.configurations().current_index() <= core.commit_index() &&
           !core.configuration().is_joint();
}

bool Membership::is_fulfilled(const Change& change) const {
    const raft::NodeId id = change.member.id;
    const raft::Core& core = node_.core();
    if (change.member.disk_id != 0 && !is_settled()) {
        return false;
    }
    return change.remove
               ? is_settled() && !core.configuration().contains(id)
               : core.configuration().contains(id) && core.committed_configuration().contains(id);
}

// Only changes that were requested. The cluster's own changes are waited for.
bool Membership::another_is_under_way(const Change& change) const {
    return std::any_of(changes_.begin(), changes_.end(), [&](const Change& other) {
        return &other != &change && other.appended_term == node_.core().term() &&
               (other.member.id != change.member.id || other.remove != change.remove);
    });
}

raft::PlannedChange Membership::plan(const Change& change) const {
    const raft::Configuration& now = node_.core().configuration();
    if (change.remove) {
        return raft::plan_removal(now, change.member.id);
    }
    if (change.member.disk_id == 0) {
        return raft::plan_addition(now, change.member);
    }
    raft::PlannedChange planned = raft::plan_rejoin(now, change.member);
    if (!counts_rejoins()) {
        planned.next.rejoins = now.rejoins;
    }
    return planned;
}

// Why a change that Raft allows must not begin; empty: it may.
std::string Membership::refusal_of(const Change& change) const {
    const raft::Core& core = node_.core();
    const raft::NodeId id = change.member.id;
    if (change.remove || change.member.disk_id == 0) {
        return change.remove && !change.tried ? removal_refusal() : "";
    }
    if (!core.configuration().contains(id)) {
        return core.configuration().was_removed(id) && !counts_rejoins()
                   ? member_text(id) + " was removed, and can return once all members are upgraded."
                   : "";
    }
    if (id == leaving_) {
        return text_of(raft::ChangeError::pending, id);
    }
    return id == core.id() || node_.last_heard_ns(id) > change.led_ns
               ? member_text(id) + " is running; stop it first, or choose another id."
               : "";
}

// A member gets time to show that it runs. Stores would remove an id that is still marked leaving.
bool Membership::must_wait_to_rejoin(const Change& change) const {
    if (change.remove || change.member.disk_id == 0) {
        return false;
    }
    return node_.core().configuration().contains(change.member.id)
               ? now_ns_ - change.led_ns < options_.hear_ns
               : !ends_leaving(change.member.id);
}

bool Membership::lead(Change& change) {
    const raft::Core& core = node_.core();
    const raft::NodeId id = change.member.id;
    if (change.appended_term == core.term()) {
        const bool is_done = is_fulfilled(change);
        if (is_done) {
            succeed(change, true);
        }
        return is_done;
    }
    if (change.led_term != core.term()) {
        change.led_term = core.term();
        change.led_ns = now_ns_;
        if (change.remove) {
            (void)node_.read_index();  // makes the others answer before the next heartbeat
        }
    }
    if (another_is_under_way(change)) {
        fail(change, Failure::conflict, text_of(raft::ChangeError::pending, id));
        return true;
    }
    if (core.may_change_configuration() != raft::ChangeError::none) {
        return false;
    }
    const raft::PlannedChange planned = plan(change);
    raft::ChangeError error = planned.error;
    if (error == raft::ChangeError::unchanged) {
        succeed(change, false);
        return true;
    }
    if (const std::string refusal = error == raft::ChangeError::none ? refusal_of(change) : "";
        !refusal.empty()) {
        fail(change, Failure::conflict, refusal);
        return true;
    }
    if (error == raft::ChangeError::none) {
        if (must_wait_to_rejoin(change)) {
            return false;
        }
        const bool heard = !planned.next.is_joint() || hears_quorum(change, planned.next);
        if (heard && change.remove && id == core.id()) {
            hand_over_();  // again if it fails; the next leader removes this node
            return false;
        }
        if (heard && change.remove && !leaves_stores(id)) {
            change.tried = true;
            return false;
        }
        error = heard ? node_.change_configuration(planned.next, now_ns_).error
                      : raft::ChangeError::no_quorum;
    }
    // A new leader hasn't heard the others yet.
    if (error == raft::ChangeError::no_quorum && now_ns_ - change.led_ns < options_.hear_ns) {
        return false;
    }
    if (error == raft::ChangeError::none) {
        spdlog::info("{} node {}", change.remove ? "removing" : "adding", id);
        change.appended_term = core.term();
        change.tried = true;
        return false;
    }
    fail(change,
         error == raft::ChangeError::no_such_member ? Failure::not_member : Failure::conflict,
         text_of(error, id));
    return true;
}

// Only voters that were heard since the request count. With a voter that just failed, the change
// could neither be committed nor undone.
bool Membership::hears_quorum(const Change& change, const raft::Configuration& next) const {
    return raft::has_quorum(next, [&](raft::NodeId id) {
        return id == node_.core().id() || node_.last_heard_ns(id) > change.led_ns;
    });
}

void Membership::forward(Change& change) {
    const raft::NodeId leader = node_.core().leader_id();
    const bool due = change.sent_to != leader || now_ns_ - change.sent_ns >= options_.resend_ns;
    if (leader == 0 || !due) {
        return;
    }
    v1::PeerNote note;
    v1::MembershipRequest& wire = *note.mutable_membership_request();
    wire.set_id(change.id);
    wire.set_remove(change.remove);
    wire.set_member(change.member.id);
    wire.set_address(change.member.address);
    wire.set_stays_learner(change.member.stays_learner);
    wire.set_disk_id(change.member.disk_id);
    wire.set_sender(change.asked->query.sender);
    wire.set_timeout_ms(static_cast<std::uint32_t>(
        std::max<std::int64_t>((change.deadline_ns - now_ns_) / ns_per_ms, 1)));
    const bool sent = transport_.send_application(leader, note.SerializeAsString());
    change.sent_ns = now_ns_;
    change.sent_to = sent ? leader : 0;
    change.tried = change.tried || sent;
}

void Membership::succeed(Change& change, bool is_changed) {
    if (change.asked) {
        change.asked->answer = {.is_changed = is_changed, .cluster = describe_()};
        answer(change.asked);
    } else {
        reply_to_peer(change,
                      is_changed ? v1::MembershipReply::DONE : v1::MembershipReply::UNCHANGED, {});
    }
}

void Membership::fail(Change& change, Failure failure, const std::string& text) {
    if (change.asked) {
        change.asked->error = text;
        answer(change.asked, failure);
        return;
    }
    reply_to_peer(change,
                  failure == Failure::conflict     ? v1::MembershipReply::CONFLICT
                  : failure == Failure::not_member ? v1::MembershipReply::NOT_FOUND
                                                   : v1::MembershipReply::NOT_LEADER,
                  text);
}

void Membership::reply_to_peer(const Change& change, v1::MembershipReply::Outcome outcome,
                               const std::string& text) {
    v1::PeerNote note;
    v1::MembershipReply& wire = *note.mutable_membership_reply();
    wire.set_id(change.id);
    wire.set_outcome(outcome);
    wire.set_text(text);
    (void)transport_.send_application(change.peer, note.SerializeAsString());  // the peer retries
}

// The request may have timed out, or ended with its node.
void Membership::finish_removal(raft::NodeId leaving) {
    const raft::Core& core = node_.core();
    if (leaving == 0 || !core.configuration().contains(leaving) ||
        core.may_change_configuration() != raft::ChangeError::none) {
        return;
    }
    if (leaving == core.id()) {
        return hand_over_();
    }
    const raft::PlannedChange planned = raft::plan_removal(core.configuration(), leaving);
    if (planned.error == raft::ChangeError::none && leaves_stores(leaving) &&
        node_.change_configuration(planned.next, now_ns_).error == raft::ChangeError::none) {
        spdlog::info("removing node {}", leaving);
    }
}

// All nodes reject a member with a new data directory until the cluster has agreed that it is a
// learner with this directory.
void Membership::readmit_members() {
    if (replaced_disks_.empty()) {
        return;
    }
    const raft::Core& core = node_.core();
    if (!core.is_leader()) {
        replaced_disks_.clear();  // it asks again, and asks the leader too
        return;
    }
    for (auto replaced = replaced_disks_.begin(); replaced != replaced_disks_.end();) {
        if (core.may_change_configuration() != raft::ChangeError::none) {
            return;
        }
        const raft::PlannedChange planned =
            raft::plan_new_disk(core.configuration(), replaced->first, replaced->second);
        const bool appended =
            planned.error == raft::ChangeError::none &&
            node_.change_configuration(planned.next, now_ns_).error == raft::ChangeError::none;
        if (appended) {
            spdlog::warn("node {} lost its data; it is a learner until it has caught up again",
                         replaced->first);
        }
        replaced = replaced_disks_.erase(replaced);  // otherwise it asks again
    }
}

void Membership::note_members() {
    const raft::Core& core = node_.core();
    if (options_.disk_id == 0 || now_ns_ - noted_ns_ < options_.note_interval_ns ||
        core.may_change_configuration() != raft::ChangeError::none) {
        return;
    }
    noted_ns_ = now_ns_;
    std::vector<raft::Member> seen{{core.id(), options_.raft_address, options_.disk_id}};
    for (const raft::PeerStatus& peer : transport_.peers()) {
        if (peer.founding_id == 0 || peer.founding_id == core.configuration().founding_id) {
            seen.push_back({peer.id, peer.raft_address, peer.disk_id});
        }
    }
    for (raft::Member& member : seen) {
        if (!is_possible(member, false)) {
            member.address.clear();
        }
    }
    const raft::PlannedChange planned = raft::plan_notes(core.configuration(), seen);
    if (planned.error == raft::ChangeError::none) {
        (void)node_.change_configuration(planned.next, now_ns_);  // or at the next check
    }
}

void Membership::tell_members() {
    const raft::Core& core = node_.core();
    const raft::Configuration& current = core.configuration();
    const raft::Configuration& committed = core.committed_configuration();
    if (current.members().empty()) {
        return;  // joining: the transport knows the address it was given
    }
    const auto knows_address = [](const raft::Configuration& configuration, raft::NodeId id) {
        const raft::Member* detail = configuration.detail(id);
        return detail != nullptr && !detail->address.empty();
    };
    std::vector<raft::Member> members;
    for (const raft::NodeId id : current.members()) {
        if (!knows_address(current, id)) {
            continue;
        }
        members.push_back(*current.detail(id));
    }
    // A removed member stays one until the removal is committed.
    for (const raft::NodeId id : committed.members()) {
        if (!current.contains(id) && knows_address(committed, id)) {
            members.push_back(*committed.detail(id));
        }
    }
    std::vector<raft::NodeId> gone;
    for (const raft::NodeId id : committed.removed) {
        if (!current.contains(id) && !committed.contains(id)) {
            gone.push_back(id);
        }
    }
    Members addresses;
    for (const raft::Member& member : members) {
        addresses.emplace_back(member.id, member.address);
    }
    transport_.set_members(members, gone,
                           {committed.founding_id, core.is_leader(), current.rejoins});
    // A node that rejoined replays configurations from before that, maybe with its own removal.
    if (!is_settled() || current.rejoins < options_.rejoins) {
        return;
    }
    if (current.was_removed(core.id()) && !current.contains(core.id()) && !removed_) {
        spdlog::error("this node was removed from the cluster");
        removed_ = true;
    }
    members_changed_(addresses);
}

void Membership::stop() {
    for (Change& change : changes_) {
        fail(change, change.tried ? Failure::interrupted : Failure::draining);
    }
    changes_.clear();
}

}  // namespace cairn::server
