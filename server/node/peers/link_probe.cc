#include "server/node/peers/link_probe.h"

#include <algorithm>

#include "raft/core/quorum.h"

namespace cairn::server {
namespace {

void encode_report(const LinkProbe::Report& report, v1::Ping& ping) {
    if (report.spare_disk_bytes) {
        ping.set_spare_disk_bytes(*report.spare_disk_bytes);
    }
    if (report.versions_bytes_max != UINT64_MAX) {
        ping.set_own_versions_bytes_max(report.versions_bytes_max);
    }
    ping.set_problem_bits(report.problem_bits);
    ping.set_has_blocked_write(report.has_blocked_write);
    ping.set_is_unready(report.is_unready);
    ping.set_has_wait_queue(true);
    ping.set_started_utc_ns(report.started_utc_ns);
}

LinkProbe::Report decode_report(const v1::Ping& ping) {
    return {.spare_disk_bytes =
                ping.has_spare_disk_bytes() ? std::optional(ping.spare_disk_bytes()) : std::nullopt,
            .versions_bytes_max =
                ping.has_own_versions_bytes_max() ? ping.own_versions_bytes_max() : UINT64_MAX,
            .has_blocked_write = ping.has_blocked_write(),
            .problem_bits = ping.problem_bits(),
            .is_unready = ping.is_unready(),
            .started_utc_ns = ping.started_utc_ns()};
}

}  // namespace

void LinkProbe::tick(const std::vector<raft::NodeId>& members, raft::Index stable_index,
                     std::int64_t now_ns, const Report& own) {
    last_round_ns_ = now_ns;
    std::erase_if(links_, [&](const auto& link) {
        return std::ranges::find(members, link.first) == members.end();
    });
    for (const raft::NodeId member : members) {
        if (member == self_) {
            continue;
        }
        Link& link = links_[member];
        link.added_ns = link.added_ns == 0 ? now_ns : link.added_ns;
        link.unheard_rounds = reaches(link, now_ns) == false ? link.unheard_rounds + 1 : 0;
        link.pinged_ns = now_ns;
        link.number = ++next_number_;
        note_.Clear();
        encode_report(own, *note_.mutable_ping());
        note_.mutable_ping()->set_number(link.number);
        note_.mutable_ping()->set_hears_you(hears(link, now_ns));
        note_.mutable_ping()->set_stable_index(stable_index);
        (void)transport_.send_application(member, note_.SerializeAsString());
    }
}

void LinkProbe::on_ping(raft::NodeId from, const v1::Ping& ping, std::int64_t now_ns) {
    note_.mutable_pong()->set_number(ping.number());
    (void)transport_.send_application(from, note_.SerializeAsString());
    const auto found = links_.find(from);
    if (found == links_.end()) {
        return;
    }
    Link& link = found->second;
    if (link.told_ns != 0 && link.report.started_utc_ns != ping.started_utc_ns()) {
        constexpr std::size_t restarts_max = 16;
        if (restarts_.size() == restarts_max) {
            restarts_.erase(restarts_.begin());
        }
        restarts_.push_back({now_ns, from});
    }
    link.heard_ns = now_ns;
    link.told_ns = now_ns;
    link.hears_us = ping.hears_you();
    link.report = decode_report(ping);
    if (ping.has_stable_index()) {
        link.stable_index = ping.stable_index();
    }
}

void LinkProbe::on_pong(raft::NodeId from, const v1::Pong& pong, std::int64_t now_ns) {
    const auto found = links_.find(from);
    if (found == links_.end()) {
        return;
    }
    Link& link = found->second;
    link.heard_ns = now_ns;
    if (link.number != 0 && pong.number() == link.number) {  // else it is late or unexpected
        link.number = 0;
        link.answered_ns = now_ns;
        link.unheard_rounds = 0;
        link.rtt_ns = now_ns - link.pinged_ns;
    }
}

const LinkProbe::Report* LinkProbe::report_of(raft::NodeId peer, std::int64_t now_ns) const {
    const Link* const found = link(peer);
    const bool is_recent =
        found != nullptr && found->told_ns != 0 && now_ns - found->told_ns <= silence_ns;
    return is_recent ? &found->report : nullptr;
}

std::uint64_t LinkProbe::quorum_versions_bytes_max(const raft::Configuration& members,
                                                   const std::vector<raft::NodeId>& full,
                                                   std::uint64_t own_bytes_max,
                                                   std::int64_t now_ns) const {
    const auto has_space = [&](raft::NodeId voter) -> std::uint64_t {
        return std::ranges::find(full, voter) == full.end() ? 1 : 0;
    };
    // If every quorum has a full disk, the rule would drop all versions and let no write through.
    const bool skips_full = raft::quorum_value(members, has_space) != 0;
    return raft::quorum_value(members, [&](raft::NodeId voter) -> std::uint64_t {
        if (skips_full && has_space(voter) == 0) {
            return 0;
        }
        const Report* const report = report_of(voter, now_ns);
        return voter == self_      ? own_bytes_max
               : report != nullptr ? report->versions_bytes_max
                                   : UINT64_MAX;
    });
}

bool LinkProbe::has_any_blocked_write(std::int64_t now_ns) const {
    return std::ranges::any_of(links_, [&](const auto& each) {
        return report_of(each.first, now_ns) != nullptr && each.second.report.has_blocked_write;
    });
}

// A new member, and this node after its start, get the time to connect.
bool LinkProbe::is_broken(const Link& link, std::int64_t now_ns) {
    return now_ns - link.added_ns > silence_ns &&
           (!hears(link, now_ns) || reaches(link, now_ns) == false);
}

bool LinkProbe::hears(const Link& link, std::int64_t now_ns) {
    return link.heard_ns != 0 && now_ns - link.heard_ns <= silence_ns;
}

std::optional<bool> LinkProbe::reaches(const Link& link, std::int64_t now_ns) {
    if (link.answered_ns != 0 && now_ns - link.answered_ns <= silence_ns) {
        return true;
    }
    if (link.told_ns != 0 && now_ns - link.told_ns <= silence_ns) {
        return link.hears_us;
    }
    return std::nullopt;
}

const LinkProbe::Link* LinkProbe::link(raft::NodeId peer) const {
    const auto found = links_.find(peer);
    return found == links_.end() ? nullptr : &found->second;
}

}  // namespace cairn::server
