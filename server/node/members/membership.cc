#include "server/node/members/membership.h"

#include <algorithm>

#include <spdlog/spdlog.h>

#include "server/base/duration.h"
#include "server/node/members/member_records.h"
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
                   " was removed from the cluster, and its id can't be added again; choose a new "
                   "id, or start the node with --rejoin.";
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
    return member.id != 0 && member.id <= node_id_max &&
           (remove || is_reachable_address(member.address));
}

}  // namespace

Membership::Membership(raft::Node& node, raft::Transport& transport,
                       const MembershipOptions& options, MembershipStores& stores,
                       Procedures& procedures, std::function<ClusterStatus()> describe)
    : node_(node),
      transport_(transport),
      options_(options),
      stores_(stores),
      procedures_(procedures),
      describe_(std::move(describe)),
      last_id_(options.first_request_id) {}

void Membership::submit(AskedPointer<ChangeMember> asked) {
    if (changes_.size() >= options_.requests_max) {
        return answer(asked, Failure::overloaded);
    }
    const ChangeMember& query = asked->query;
    begin({.remove = query.remove,
           .member = {query.member, query.address, query.disk_id, query.stays_learner},
           .deadline_ns = asked->deadline_ns,
           .asked = asked,
           .id = ++last_id_});
}

void Membership::on_request(raft::NodeId from, const v1::MembershipRequest& wire, bool is_allowed,
                            std::int64_t received_ns) {
    Change change;
    change.remove = wire.remove();
    change.member = {wire.member(), wire.address(), wire.disk_id(), wire.stays_learner()};
    const std::int64_t timeout_ms =
        std::min<std::uint32_t>(wire.timeout_ms(), change_timeout_ms_max);
    change.deadline_ns = received_ns + timeout_ms * ns_per_ms;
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
        respond(change, {node_.core().leads_with_commit() ? Failure::conflict : Failure::no_leader,
                         "The token is no longer valid, or no longer an administrator's."});
    } else if (!is_possible(change.member, change.remove)) {
        respond(change,
                {Failure::conflict, text_of(raft::ChangeError::invalid_member, change.member.id)});
    } else {
        begin(std::move(change));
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
            found->outcome = {.is_changed = reply.outcome() == v1::MembershipReply::DONE};
            break;
        case v1::MembershipReply::CONFLICT:
            found->outcome = {Failure::conflict, reply.text()};
            break;
        case v1::MembershipReply::NOT_FOUND:
            found->outcome = {Failure::not_member, reply.text()};
            break;
        default:
            break;  // NOT_LEADER: serve() retries
    }
}

void Membership::begin(Change change) {
    const auto added = changes_.insert(changes_.end(), std::move(change));
    procedures_.spawn(serve(added), [this, added] {
        respond(*added, {added->tried ? Failure::interrupted : Failure::draining});
        changes_.erase(added);
    });
}

Procedure<> Membership::serve(std::list<Change>::iterator change) {
    const raft::Core& core = node_.core();
    co_await procedures_.next_turn();
    while (!is_over(*change)) {
        if (core.is_leader()) {
            co_await lead(*change);
        } else if (change->asked) {
            co_await forward(*change);
        } else {
            change->outcome = {Failure::no_leader};
        }
    }
    Outcome outcome = change->outcome.value_or(Outcome{change->tried           ? Failure::unknown
                                                       : core.leader_id() == 0 ? Failure::no_leader
                                                                               : Failure::timeout});
    // A node that rejoins takes its count from this node's status, which must include it.
    if (outcome.failure == Failure::none && change->is_rejoin()) {
        if (!co_await procedures_.until([&] { return is_fulfilled(*change); },
                                        change->deadline_ns)) {
            outcome = {Failure::unknown};
        }
    }
    respond(*change, outcome);
    changes_.erase(change);
}

Procedure<> Membership::lead(Change& change) {
    const raft::Core& core = node_.core();
    const raft::Term term = core.term();
    const auto has_ended = [&] {
        return is_over(change) || !core.is_leader() || core.term() != term;
    };
    if (change.remove) {
        (void)node_.read_index();  // makes the others answer before the next heartbeat
    }
    // The configuration can change during any wait, so each attempt plans anew.
    co_await procedures_.until([&, led_ns = now_ns()] {
        if (!has_ended()) {
            try_to_append(change, led_ns);
        }
        return has_ended() || change.appended_term == term;
    });
    co_await procedures_.until([&] { return has_ended() || is_fulfilled(change); });
    if (!has_ended()) {
        change.outcome = {.is_changed = true};
    }
}

Procedure<> Membership::forward(Change& change) {
    const raft::NodeId leader = node_.core().leader_id();
    const auto has_ended = [&] { return is_over(change) || node_.core().leader_id() != leader; };
    v1::PeerNote note;
    v1::MembershipRequest& wire = *note.mutable_membership_request();
    wire.set_id(change.id);
    wire.set_remove(change.remove);
    wire.set_member(change.member.id);
    wire.set_address(change.member.address);
    wire.set_stays_learner(change.member.stays_learner);
    wire.set_disk_id(change.member.disk_id);
    wire.set_sender(change.asked->query.sender);
    co_await procedures_.until([&] {
        wire.set_timeout_ms(static_cast<std::uint32_t>(
            std::max<std::int64_t>((change.deadline_ns - now_ns()) / ns_per_ms, 1)));
        return has_ended() ||
               (leader != 0 && transport_.send_application(leader, note.SerializeAsString()));
    });
    if (!has_ended()) {
        change.sent_to = leader;
        change.tried = true;
        co_await procedures_.until(has_ended, now_ns() + options_.resend_ns);
    }
}

void Membership::try_to_append(Change& change, std::int64_t led_ns) {
    const raft::Core& core = node_.core();
    const raft::NodeId id = change.member.id;
    if (another_is_under_way(change)) {
        change.outcome = {Failure::conflict, text_of(raft::ChangeError::pending, id)};
        return;
    }
    if (core.may_change_configuration() != raft::ChangeError::none) {
        return;
    }
    const bool has_listened = now_ns() - led_ns >= options_.hear_ns;
    const raft::PlannedChange planned = plan(change);
    raft::ChangeError error = planned.error;
    if (error == raft::ChangeError::none) {
        if (std::string refusal = refusal_of(change, led_ns); !refusal.empty()) {
            change.outcome = {Failure::conflict, std::move(refusal)};
            return;
        }
        // A member gets time to show that it runs. Stores would remove an id that is still marked
        // as leaving.
        if (change.is_rejoin() &&
            !(core.configuration().contains(id) ? has_listened : stores_.ends_leaving(id))) {
            return;
        }
        // Only voters that were heard since the request count. With a voter that just failed, the
        // change could neither be committed nor undone.
        const bool heard =
            !planned.next.is_joint() || raft::has_quorum(planned.next, [&](raft::NodeId voter) {
                return voter == core.id() || node_.last_heard_ns(voter) > led_ns;
            });
        if (heard && change.remove && id == core.id()) {
            return stores_.hand_over();  // again if it fails; the next leader removes this node
        }
        if (heard && change.remove && !stores_.leaves_stores(id)) {
            change.tried = true;
            return;
        }
        error = heard ? node_.change_configuration(planned.next, now_ns()).error
                      : raft::ChangeError::no_quorum;
    }
    if (error == raft::ChangeError::none) {
        spdlog::info("{} node {}", change.remove ? "removing" : "adding", id);
        change.appended_term = core.term();
        change.tried = true;
    } else if (error == raft::ChangeError::unchanged) {
        change.outcome = {Failure::none};
    } else if (error != raft::ChangeError::no_quorum || has_listened) {
        change.outcome = {
            error == raft::ChangeError::no_such_member ? Failure::not_member : Failure::conflict,
            text_of(error, id)};
    }
}

bool Membership::is_fulfilled(const Change& change) const {
    const raft::NodeId id = change.member.id;
    const raft::Core& core = node_.core();
    if (change.is_rejoin()) {
        const raft::Member* const known = core.configuration().detail(id);
        return has_settled_members(core) && known != nullptr &&
               known->disk_id == change.member.disk_id;
    }
    return change.remove
               ? has_settled_members(core) && !core.configuration().contains(id)
               : core.configuration().contains(id) && core.committed_configuration().contains(id);
}

// Counts only requested changes. A request waits for the cluster's own changes instead.
bool Membership::another_is_under_way(const Change& change) const {
    return std::any_of(changes_.begin(), changes_.end(), [&](const Change& other) {
        return &other != &change && other.appended_term == node_.core().term() &&
               (other.member.id != change.member.id || other.remove != change.remove);
    });
}

raft::PlannedChange Membership::plan(const Change& change) const {
    const raft::Configuration& now = node_.core().configuration();
    if (!change.remove && !change.is_rejoin()) {
        return raft::plan_addition(now, change.member);
    }
    raft::PlannedChange planned = change.remove ? raft::plan_removal(now, change.member.id)
                                                : raft::plan_rejoin(now, change.member);
    raft::retire_disk(now, change.member.id, false, planned.next);
    return planned;
}

// Why a change that Raft allows must not begin; empty: it may.
std::string Membership::refusal_of(const Change& change, std::int64_t led_ns) const {
    const raft::Core& core = node_.core();
    const raft::NodeId id = change.member.id;
    if (!change.is_rejoin()) {
        return change.remove && !change.tried ? stores_.removal_refusal() : "";
    }
    if (!core.configuration().contains(id)) {
        return "";
    }
    if (id == stores_.leaving()) {
        return text_of(raft::ChangeError::pending, id);
    }
    return id == core.id() || node_.last_heard_ns(id) > led_ns
               ? member_text(id) + " is running; stop it first, or choose another id."
               : "";
}

void Membership::respond(Change& change, const Outcome& outcome) {
    if (change.asked) {
        change.asked->error = outcome.text;
        if (outcome.failure == Failure::none) {
            change.asked->answer = {.is_changed = outcome.is_changed, .cluster = describe_()};
        }
        return answer(change.asked, outcome.failure);
    }
    using Reply = v1::MembershipReply;
    v1::PeerNote note;
    Reply& wire = *note.mutable_membership_reply();
    wire.set_id(change.id);
    wire.set_outcome(outcome.is_changed                       ? Reply::DONE
                     : outcome.failure == Failure::none       ? Reply::UNCHANGED
                     : outcome.failure == Failure::conflict   ? Reply::CONFLICT
                     : outcome.failure == Failure::not_member ? Reply::NOT_FOUND
                                                              : Reply::NOT_LEADER);
    wire.set_text(outcome.text);
    (void)transport_.send_application(change.peer, note.SerializeAsString());  // the peer retries
}

void Membership::finish_removal() {
    const raft::Core& core = node_.core();
    const raft::NodeId leaving = stores_.leaving();
    if (leaving == 0 || !core.configuration().contains(leaving) ||
        core.may_change_configuration() != raft::ChangeError::none) {
        return;
    }
    if (leaving == core.id()) {
        return stores_.hand_over();
    }
    const raft::PlannedChange planned = plan({.remove = true, .member = {.id = leaving}});
    if (planned.error == raft::ChangeError::none && stores_.leaves_stores(leaving) &&
        node_.change_configuration(planned.next, now_ns()).error == raft::ChangeError::none) {
        spdlog::info("removing node {}", leaving);
    }
}

}  // namespace cairn::server
