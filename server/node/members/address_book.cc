#include "server/node/members/address_book.h"

#include <algorithm>
#include <utility>

namespace cairn::server {

fsm::ClientAddress AddressBook::find(raft::NodeId member,
                                     const std::vector<raft::PeerStatus>& peers) const {
    if (member == node_.metadata.self()) {
        return {node_.options.http_address, node_.options.etcd_url};
    }
    const fsm::ClientAddresses& recorded = node_.metadata.catalog()->client_addresses();
    const auto record = recorded.find(member);
    const auto peer = std::ranges::find(peers, member, &raft::PeerStatus::id);
    // The handshake of a closed connection can be older than the record.
    if (peer != peers.end() && !peer->http_address.empty() &&
        (peer->connected || peer->heard || record == recorded.end())) {
        return {peer->http_address, peer->etcd_url};
    }
    return record == recorded.end() ? fsm::ClientAddress() : record->second;
}

fsm::ClientAddresses AddressBook::all() const {
    const std::vector<raft::PeerStatus> peers = node_.transport.peers();
    fsm::ClientAddresses addresses;
    for (const raft::NodeId member : node_.metadata.core().configuration().members()) {
        if (fsm::ClientAddress address = find(member, peers); !address.http_address.empty()) {
            addresses.emplace(member, std::move(address));
        }
    }
    return addresses;
}

void AddressBook::turn(std::int64_t steady_ns) {
    if (!needs_check_ || !node_.metadata.may_propose()) {
        return;
    }
    const fsm::ClientAddresses& recorded = node_.metadata.catalog()->client_addresses();
    if (proposed_term_ == node_.metadata.core().term() && proposed_ != recorded) {
        return;  // the last proposal isn't applied yet
    }
    needs_check_ = false;
    fsm::ClientAddresses current = all();
    // A single node needs no record of itself.
    if (current == recorded || (recorded.empty() && current.size() == 1)) {
        return;
    }
    v1::StoreCommand command;
    fsm::encode_client_addresses(current, *command.mutable_client_addresses());
    if (node_.metadata.propose(command, steady_ns)) {  // or after the next on_change()
        proposed_ = std::move(current);
        proposed_term_ = node_.metadata.core().term();
    }
}

}  // namespace cairn::server
