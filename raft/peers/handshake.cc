#include "raft/peers/handshake.h"

#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "cairn/raft/v1/wire.pb.h"
#include "raft/base/crc32c.h"
#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"

namespace cairn::raft {

namespace {

constexpr std::size_t magic_bytes = 8;
constexpr std::size_t length_offset = 8;
constexpr std::size_t handshake_checksum_offset = 12;
constexpr std::size_t text_bytes_max = 512;
constexpr std::uint32_t protocol_version = 1;  // see wire.proto

// A hello and a reply have different magic bytes, so that an echo or a socket that is connected to
// itself isn't mistaken for a reply.
std::string_view magic_of(HandshakeKind kind) {
    return kind == HandshakeKind::hello ? std::string_view("CAIRNHLO", magic_bytes)
                                        : std::string_view("CAIRNRPL", magic_bytes);
}

std::uint32_t checksum_of(const char* prefix, std::string_view body) {
    return crc32c(body, crc32c({prefix, handshake_checksum_offset}));
}

bool is_printable(std::string_view text, char first) {
    return std::all_of(text.begin(), text.end(),
                       [first](char c) { return c >= first && c <= '~'; });
}

std::string with_prefix(HandshakeKind kind, const std::string& body) {
    RAFT_ASSERT(body.size() <= handshake_bytes_max - handshake_prefix_bytes);
    std::string bytes(magic_of(kind));
    bytes.resize(handshake_prefix_bytes);
    put_little_endian(bytes.data() + length_offset, static_cast<std::uint32_t>(body.size()));
    put_little_endian(bytes.data() + handshake_checksum_offset, checksum_of(bytes.data(), body));
    return bytes + body;
}

// Whether this directory was once repaired, but the cluster has moved on since.
bool is_outdated_repair(const Hello& hello, const Standing& standing) {
    return (standing.leads && hello.disk.was_admitted) ||
           std::ranges::any_of(standing.retired_disks, [&](const RetiredDisk& disk) {
               return disk.disk_id == hello.disk_id ||
                      (disk.disk_id == hello.replaced_disk_id && !disk.is_repaired);
           });
}

// A cluster that was rolled back knows no newer directory, and so doesn't list it.
bool is_given_up(const Hello& hello, const HandshakeExpectation& expected) {
    const Standing& standing = expected.standing;
    const bool is_listed =
        std::ranges::count(standing.retired_disks, hello.disk_id, &RetiredDisk::disk_id) > 0;
    const bool is_member = hello.disk_id != 0 && std::ranges::count(expected.members, hello.disk_id,
                                                                    &Member::disk_id) > 0;
    return hello.cluster_id == expected.cluster_id &&
           (hello.founding_id == 0 || hello.founding_id == standing.founding_id) &&
           hello.rejoins <= standing.rejoins && !is_member &&
           (is_listed || !hello.disk.would_be_listed);
}

// A side without a founding id has never had a leader.
std::string wrong_cluster_advice(const Hello& hello, const HandshakeExpectation& expected) {
    const bool is_founded_here = expected.standing.founding_id != 0;
    const bool is_founded_there = hello.founding_id != 0;
    if (is_founded_here && is_founded_there) {
        return "decide which data to keep, and start the nodes of the other cluster with --rejoin "
               "--wait-for-init and empty data directories";
    }
    constexpr const char* same_start =
        "the same --initial-cluster and, in a restore, the same backup";
    if (!is_founded_here && !is_founded_there) {
        return fmt::format("the nodes of a new cluster need {}", same_start);
    }
    return fmt::format(
        "if node {} has lost its disk, start it with --rejoin --wait-for-init; otherwise set it up "
        "again with {}",
        is_founded_here ? hello.from : expected.node_id, same_start);
}

}  // namespace

bool is_handshake_address(std::string_view address) {
    return address.size() <= address_bytes_max && is_printable(address, '!');
}

std::string encode_hello(const Hello& hello) {
    v1::Hello wire;
    wire.set_protocol_version(protocol_version);
    wire.set_cluster_id(hello.cluster_id);
    wire.set_from(hello.from);
    wire.set_to(hello.to);
    wire.set_http_address(hello.http_address);
    wire.set_etcd_url(hello.etcd_url);
    wire.set_raft_address(hello.raft_address);
    wire.set_disk_id(hello.disk_id);
    wire.set_replaced_disk_id(hello.replaced_disk_id);
    wire.set_supported_version(hello.supported_version);
    wire.set_founding_id(hello.founding_id);
    wire.set_expected_disk_id(hello.expected_disk_id);
    wire.set_known_disk_id(hello.known_disk_id);
    wire.set_rejoins(hello.rejoins);
    wire.set_is_probe(hello.is_probe);
    wire.set_is_inherited(hello.is_inherited);
    wire.set_committed_index(hello.disk.committed.index);
    wire.set_committed_term(hello.disk.committed.term);
    wire.set_committed_stamp_ns(hello.disk.committed.stamp_ns);
    wire.set_was_admitted(hello.disk.was_admitted);
    wire.set_would_be_listed(hello.disk.would_be_listed);
    return with_prefix(HandshakeKind::hello, wire.SerializeAsString());
}

std::string encode_hello_reply(const HelloReply& reply) {
    v1::HelloReply wire;
    wire.set_reason(static_cast<v1::HelloReply::Reason>(reply.reason));
    wire.set_text(reply.text.substr(0, text_bytes_max));
    wire.set_http_address(reply.http_address);
    wire.set_etcd_url(reply.etcd_url);
    wire.set_supported_version(reply.supported_version);
    wire.set_empty_node(reply.empty_node);
    wire.set_is_replaced(reply.is_replaced);
    if (reply.is_retired) {
        wire.set_is_retired(*reply.is_retired);
    }
    wire.set_empty_disk_id(reply.empty_disk_id);
    wire.set_waits_for_init(reply.waits_for_init);
    wire.set_awaits_founder(reply.awaits_founder);
    return with_prefix(HandshakeKind::hello_reply, wire.SerializeAsString());
}

bool decode_hello(std::string_view body, Hello& hello) {
    v1::Hello wire;
    if (!wire.ParseFromArray(body.data(), static_cast<int>(body.size())) || wire.from() == 0 ||
        !is_handshake_address(wire.http_address()) || !is_handshake_address(wire.raft_address()) ||
        !is_handshake_address(wire.etcd_url())) {
        return false;
    }
    hello.cluster_id = wire.cluster_id();
    hello.from = wire.from();
    hello.to = wire.to();
    hello.http_address = wire.http_address();
    hello.etcd_url = wire.etcd_url();
    hello.raft_address = wire.raft_address();
    hello.disk_id = wire.disk_id();
    hello.replaced_disk_id = wire.replaced_disk_id();
    hello.rejoins = wire.rejoins();
    hello.is_probe = wire.is_probe();
    hello.is_inherited = wire.is_inherited();
    hello.disk = {{wire.committed_index(), wire.committed_term(), wire.committed_stamp_ns()},
                  wire.was_admitted(),
                  wire.would_be_listed()};
    hello.founding_id = wire.founding_id();
    hello.expected_disk_id = wire.expected_disk_id();
    hello.known_disk_id = wire.known_disk_id();
    hello.supported_version = std::max(wire.supported_version(), 1U);
    return true;
}

bool decode_hello_reply(std::string_view body, HelloReply& reply) {
    v1::HelloReply wire;
    if (!wire.ParseFromArray(body.data(), static_cast<int>(body.size())) || wire.reason() < 1 ||
        wire.reason() > 255 || wire.text().size() > text_bytes_max ||
        !is_printable(wire.text(), ' ') || !is_handshake_address(wire.http_address()) ||
        !is_handshake_address(wire.etcd_url())) {
        return false;
    }
    reply.reason = static_cast<HandshakeReason>(wire.reason());
    reply.empty_node = wire.empty_node();
    reply.is_replaced = wire.is_replaced();
    reply.is_retired = wire.has_is_retired() ? std::optional(wire.is_retired()) : std::nullopt;
    reply.empty_disk_id = wire.empty_disk_id();
    reply.waits_for_init = wire.waits_for_init();
    reply.awaits_founder = wire.awaits_founder();
    reply.text = wire.text();
    reply.http_address = wire.http_address();
    reply.etcd_url = wire.etcd_url();
    reply.supported_version = std::max(wire.supported_version(), 1U);
    return true;
}

HandshakeReason validate_hello(const Hello& hello, const HandshakeExpectation& expected) {
    if (hello.cluster_id != expected.cluster_id) {
        return HandshakeReason::wrong_cluster;
    }
    if (hello.founding_id != 0 && expected.standing.founding_id != 0 &&
        hello.founding_id != expected.standing.founding_id) {
        return HandshakeReason::other_founding;
    }
    if (hello.supported_version < expected.cluster_version) {
        return HandshakeReason::unsupported_version;
    }
    if (hello.to != expected.node_id) {
        return HandshakeReason::wrong_node;
    }
    if (hello.from == expected.node_id) {
        return HandshakeReason::other_disk;  // two nodes with one id
    }
    if (hello.rejoins > expected.standing.rejoins) {
        return HandshakeReason::accepted;  // this node hasn't received that rejoin yet
    }
    if (std::binary_search(expected.removed.begin(), expected.removed.end(), hello.from)) {
        return HandshakeReason::removed;
    }
    const auto known = std::find_if(expected.members.begin(), expected.members.end(),
                                    [&](const Member& member) { return member.id == hello.from; });
    if (known == expected.members.end() || known->disk_id == hello.disk_id || hello.disk_id == 0) {
        return HandshakeReason::accepted;
    }
    if (hello.replaced_disk_id != 0 && !is_outdated_repair(hello, expected.standing)) {
        return expected.standing.leads ? HandshakeReason::readmission : HandshakeReason::accepted;
    }
    return known->disk_id == 0 ? HandshakeReason::accepted : HandshakeReason::other_disk;
}

HelloReply reply_to_hello(const Hello& hello, const HandshakeExpectation& expected,
                          bool is_continued) {
    const bool is_retired = is_continued && is_given_up(hello, expected);
    HelloReply reply;
    reply.reason = validate_hello(hello, expected);
    reply.text = refusal_text(reply.reason, hello, expected);
    if ((reply.reason != HandshakeReason::removed && reply.reason != HandshakeReason::other_disk) ||
        hello.from == expected.node_id) {
        return reply;
    }
    const auto member = std::ranges::find(expected.members, hello.from, &Member::id);
    reply.is_retired = is_retired;
    reply.is_replaced = is_retired && expected.standing.leads && member != expected.members.end() &&
                        member->address == hello.raft_address;
    if (!is_retired && (reply.reason == HandshakeReason::removed || hello.disk.was_admitted)) {
        reply.reason = HandshakeReason::other_disk;
        reply.text = fmt::format(
            "the cluster has no record of this data directory of node {0}, which may be newer than "
            "the cluster's data; "
            "to continue with it, stop all nodes and run cairn recover on node {0}; to discard it, "
            "start node {0} with --rejoin and an empty data directory",
            hello.from);
    }
    return reply;
}

HelloReply reply_to_probe(const Hello& probe, const HandshakeExpectation& expected,
                          const ProbedNode& node) {
    HelloReply reply{HandshakeReason::wrong_node, {}, {}};
    const bool is_same_cluster = probe.cluster_id == expected.cluster_id;
    // A restored cluster has another id than its members' settings give, but the same addresses.
    const bool is_other_member =
        !node.dialer_address.empty() && node.dialer_address != probe.raft_address;
    if (!is_same_cluster && probe.to != 0 && (probe.to != expected.node_id || is_other_member)) {
        reply.text = fmt::format(
            "this address belongs to node {} of another cluster; to join that one, set --join",
            expected.node_id);
        return reply;
    }
    reply.http_address = node.http_address;
    reply.is_retired = node.is_continued && is_given_up(probe, expected);
    reply.empty_node = is_same_cluster && node.is_blank ? expected.node_id : 0;
    // A leader has heard from a majority, so the members that it awaits can't elect another.
    const auto member = std::ranges::find(expected.members, probe.from, &Member::id);
    reply.awaits_founder = is_same_cluster && expected.standing.leads && !node.has_heard_dialer &&
                           probe.from != expected.node_id && member != expected.members.end() &&
                           member->disk_id == 0;
    return reply;
}

bool means_other_data(HandshakeReason reason) {
    return reason == HandshakeReason::other_disk || reason == HandshakeReason::other_founding;
}

bool may_be_former_member(const Hello& hello, HandshakeReason reason, std::uint64_t disk_id) {
    // A restored cluster has another id than the one that its first node creates on a new disk.
    const bool may_be_former = reason == HandshakeReason::other_founding ||
                               (reason == HandshakeReason::wrong_cluster && hello.is_inherited);
    const std::uint64_t known_id =
        hello.expected_disk_id != 0 ? hello.expected_disk_id : hello.known_disk_id;
    return may_be_former && known_id != 0 && known_id != disk_id;
}

std::string too_old_text(NodeId node, ClusterVersion supported, ClusterVersion needed) {
    return fmt::format(
        "node {} supports cluster version {}, but its peer needs version {}; upgrade Cairn on "
        "node {}",
        node, supported, needed, node);
}

std::string refusal_text(HandshakeReason reason, const Hello& hello,
                         const HandshakeExpectation& expected) {
    const std::string here = "node " + std::to_string(expected.node_id);
    const std::string there = "node " + std::to_string(hello.from);
    switch (reason) {
        case HandshakeReason::accepted:
            return {};
        case HandshakeReason::unsupported_version:
            return too_old_text(hello.from, hello.supported_version, expected.cluster_version);
        case HandshakeReason::wrong_cluster:
            return fmt::format("{} belongs to a different cluster ({:016x}) than {}; {}", there,
                               hello.cluster_id, here, wrong_cluster_advice(hello, expected));
        case HandshakeReason::other_founding:
            return there + " and " + here +
                   " belong to different clusters with the same options, because one was set up or "
                   "restored anew; decide which data to keep, and stop the nodes of the other "
                   "cluster";
        case HandshakeReason::wrong_node:
            return fmt::format("{} expected node {} at this address, but it belongs to {}", there,
                               hello.to, here);
        case HandshakeReason::removed:
            return there + " was removed from the cluster";
        case HandshakeReason::other_disk:
            return "the cluster knows " + there +
                   " with a different data directory; if that one is lost, start the node with "
                   "--rejoin --wait-for-init, or remove the member and add a node with a new id";
        case HandshakeReason::readmission:
            return there +
                   " lost its data and must wait until the leader has added it again as a learner";
        case HandshakeReason::certificate:
            return there + " has no valid certificate";
    }
    return "unknown reason";
}

const char* to_string(HandshakeStatus status) {
    switch (status) {
        case HandshakeStatus::incomplete:
            return "incomplete handshake";
        case HandshakeStatus::complete:
            return "complete handshake";
        case HandshakeStatus::foreign:
            return "the other side does not use Cairn's Raft protocol";
        case HandshakeStatus::tls:
            return "the other side uses TLS, but this node has no certificate for its Raft address "
                   "(--peer-cert)";
        case HandshakeStatus::too_long:
            return "handshake too long";
        case HandshakeStatus::damaged:
            return "handshake checksum mismatch";
    }
    return "unknown status";
}

std::span<char> HandshakeBuffer::space() {
    return std::span<char>(bytes_).subspan(size_, wanted_ - size_);
}

HandshakeStatus HandshakeBuffer::commit(std::size_t bytes) {
    RAFT_ASSERT(bytes <= wanted_ - size_);
    size_ += bytes;
    const std::string_view magic = magic_of(kind_);
    const std::size_t comparable = std::min(size_, magic_bytes);
    if (std::string_view(bytes_.data(), comparable) != magic.substr(0, comparable)) {
        return bytes_[0] == tls_first_byte ? HandshakeStatus::tls : HandshakeStatus::foreign;
    }
    if (size_ < handshake_prefix_bytes) {
        return HandshakeStatus::incomplete;
    }
    const auto length = get_little_endian<std::uint32_t>(bytes_.data() + length_offset);
    if (length > handshake_bytes_max - handshake_prefix_bytes) {
        return HandshakeStatus::too_long;
    }
    wanted_ = handshake_prefix_bytes + length;
    if (size_ < wanted_) {
        return HandshakeStatus::incomplete;
    }
    const auto checksum =
        get_little_endian<std::uint32_t>(bytes_.data() + handshake_checksum_offset);
    return checksum == checksum_of(bytes_.data(), body()) ? HandshakeStatus::complete
                                                          : HandshakeStatus::damaged;
}

std::string_view HandshakeBuffer::body() const {
    return {bytes_.data() + handshake_prefix_bytes, size_ - handshake_prefix_bytes};
}

}  // namespace cairn::raft
