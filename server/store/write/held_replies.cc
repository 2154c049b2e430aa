#include "server/store/write/held_replies.h"

#include <algorithm>
#include <array>
#include <utility>

namespace cairn::server {

bool HeldReplies::has_room(raft::NodeId peer, fsm::TokenId owner,
                           std::size_t returned_bytes) const {
    if (is_short(returned_bytes)) {
        return true;
    }
    const auto found = peers_.find(peer);
    if (found == peers_.end() || found->second.others.empty()) {
        return true;
    }
    const bool is_large = limits_.is_large(returned_bytes);
    if (is_large && bytes_ > limits_.reply_bytes_max / 2) {
        return false;
    }
    const auto held = found->second.bytes_of_others.find({owner, is_large});
    return held == found->second.bytes_of_others.end() ||
           held->second < limits_.large_bytes_max / 3;
}

void HeldReplies::add(raft::NodeId peer, fsm::TokenId owner, std::string& note,
                      std::int64_t deadline_ns) {
    Peer& to = peers_[peer];
    to.bytes += note.size();
    bytes_ += note.size();
    std::deque<Reply>& held = to.short_replies;
    if (!is_short(note.size())) {
        const Writer writer{owner, limits_.is_large(note.size())};
        to.bytes_of_others[writer] += note.size();
        to.others.push(writer, {std::move(note), deadline_ns});
    } else if (!held.empty() &&
               held.back().bytes.size() + note.size() <= limits_.batch_bytes_max()) {
        held.back().bytes += note;  // protobuf merges concatenated messages
        held.back().deadline_ns = std::max(held.back().deadline_ns, deadline_ns);
    } else {
        held.push_back({std::move(note), deadline_ns});
    }
}

void HeldReplies::send(std::int64_t now_ns) {
    for (auto& [id, peer] : peers_) {
        if (peer.bytes != 0) {
            send_to(id, peer, now_ns);
        }
    }
}

void HeldReplies::send_to(raft::NodeId id, Peer& peer, std::int64_t now_ns) {
    // By size. After one reply didn't fit, smaller ones must not keep the connection full.
    std::array<bool, 2> fits{true, true};
    const auto leaves = [&](const Reply& reply) {
        bool& has_room = fits[limits_.is_large(reply.bytes.size()) ? 1 : 0];
        has_room = has_room && transport_.send_application(id, reply.bytes);
        if (!has_room && now_ns < reply.deadline_ns) {
            return false;
        }
        peer.bytes -= reply.bytes.size();
        bytes_ -= reply.bytes.size();
        return true;
    };
    while (!peer.short_replies.empty() && leaves(peer.short_replies.front())) {
        peer.short_replies.pop_front();
    }
    peer.others.serve([&](const Writer& writer, const Reply& reply) {
        if (!leaves(reply)) {
            return false;
        }
        const auto held = peer.bytes_of_others.find(writer);
        held->second -= reply.bytes.size();
        if (held->second == 0) {
            peer.bytes_of_others.erase(held);
        }
        return true;
    });
}

void HeldReplies::drop(raft::NodeId peer) {
    if (const auto found = peers_.find(peer); found != peers_.end()) {
        bytes_ -= found->second.bytes;
        peers_.erase(found);
    }
}

}  // namespace cairn::server
