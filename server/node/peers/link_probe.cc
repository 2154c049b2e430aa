#include "server/node/peers/link_probe.h"

#include <algorithm>

namespace cairn::server {

void LinkProbe::tick(const std::vector<raft::NodeId>& members, raft::Index stable_index,
                     std::int64_t now_ns, std::optional<std::uint64_t> spare_disk_bytes,
                     std::uint64_t past_bytes_max) {
    last_round_ns_ = now_ns;
    std::erase_if(links_, [&](const auto& link) {
        return std::ranges::find(members, link.first) == members.end();
    });
    for (const raft::NodeId member : members) {
        if (member == self_) {
            continue;
        }
        Link& link = links_[member];
        link.pinged_ns = now_ns;
        link.number = ++next_number_;
        note_.Clear();
        if (spare_disk_bytes) {
            note_.mutable_ping()->set_spare_disk_bytes(*spare_disk_bytes);
        }
        if (past_bytes_max != UINT64_MAX) {
            note_.mutable_ping()->set_past_bytes_max(past_bytes_max);
        }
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
    link.heard_ns = now_ns;
    link.told_ns = now_ns;
    link.hears_us = ping.hears_you();
    link.spare_disk_bytes =
        ping.has_spare_disk_bytes() ? std::optional(ping.spare_disk_bytes()) : std::nullopt;
    link.past_bytes_max = ping.has_past_bytes_max() ? ping.past_bytes_max() : UINT64_MAX;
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
        link.rtt_ns = now_ns - link.pinged_ns;
    }
}

std::uint64_t LinkProbe::past_bytes_max(const raft::Configuration& members,
                                        std::int64_t now_ns) const {
    std::uint64_t bytes = UINT64_MAX;
    for (const auto& [member, link] : links_) {
        if (link.past_bytes_max < bytes && now_ns - link.told_ns <= silence_ns &&
            members.is_voter(member)) {
            bytes = link.past_bytes_max;
        }
    }
    return bytes;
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
