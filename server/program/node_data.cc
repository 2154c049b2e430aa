#include "server/program/node_data.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "fsm/command.h"
#include "fsm/types.h"
#include "raft/disk/wal_format.h"
#include "server/base/random_number.h"
#include "server/program/join.h"

namespace cairn::server {

namespace {

using Addresses = std::vector<std::pair<raft::NodeId, std::string>>;

InitialCluster members_of(const Addresses& stored) {
    InitialCluster members;
    for (const auto& [id, text] : stored) {
        if (const ParseResult<Address> address = parse_address(text, PortZero::refused)) {
            members.push_back({id, *address});
        }
    }
    return members;
}

std::uint64_t rounded_up(std::uint64_t number, std::uint64_t multiple) {
    return (number + multiple - 1) / multiple * multiple;
}

StorageOptions storage_options(const ServeOptions& serve) {
    StorageOptions options;
    raft::WalOptions& wal = options.wal;
    // Not max_value_bytes: the log can have larger values, from other nodes or from before.
    wal.record_bytes_max = 2 * fsm::value_bytes_max;
    // Room for a few of the largest values in each segment.
    wal.segment_bytes = std::max<std::uint64_t>(
        wal.segment_bytes, rounded_up(4 * serve.max_value_bytes, raft::wal_segment_header_bytes));
    // The segments that one snapshot releases are needed again before the next.
    wal.reserves_max =
        std::max<std::size_t>(wal.reserves_max, SnapshotLimits().log_bytes_max / wal.segment_bytes);
    wal.salt = random_number();
    wal.sync = !serve.unsafe_no_fsync;
    options.snapshots.salt = random_number();
    options.snapshots.sync = wal.sync;
    options.next_disk_id = random_number();
    return options;
}

}  // namespace

std::optional<StartRefusal> NodeData::open(const ServeOptions& options) {
    if (!directory_->identity()) {
        if (std::optional<StartRefusal> refusal = found_or_join(options)) {
            return refusal;
        }
    }
    if (const auto failure = open_or_start_afresh(*directory_, storage_options(options), data_)) {
        return StartRefusal{failure->kind == OpenFailure::Kind::foreign ? 2 : 1, failure->reason};
    }
    return check_cluster_options(options);
}

// The options can't change the cluster of a node that has data. If that would leave the operator
// with several clusters in place of the one that the options describe, the node doesn't start. At
// most one cluster can have a majority of a list.
std::optional<StartRefusal> NodeData::check_cluster_options(const ServeOptions& options) const {
    if (identity().joined) {
        return std::nullopt;
    }
    const std::set<raft::NodeId> known = ids_ever_known();
    const std::string has_data = options.data_dir + " has the data of the cluster " +
                                 initial_cluster_text(members_of(identity().members));
    if (options.join && !options.initial_cluster && known.size() == 1) {
        return StartRefusal{2,
                            "--join: " + has_data +
                                ", which was started on its own and can't merge with another; to "
                                "join, use an empty data directory; to stay alone, remove --join"};
    }
    if (!options.initial_cluster) {
        return std::nullopt;
    }
    const auto known_count =
        std::ranges::count_if(*options.initial_cluster,
                              [&](const InitialMember& each) { return known.contains(each.id); });
    if (2 * static_cast<std::size_t>(known_count) <= options.initial_cluster->size()) {
        return StartRefusal{
            2,
            "--initial-cluster: " + has_data +
                ", which was created without the other nodes of this list; to keep the data, "
                "remove "
                "--initial-cluster and start the other nodes with --join; to form a new cluster, "
                "give every node an empty data directory, or restore a backup on each with this "
                "list"};
    }
    const InitialCluster stored = members_of(identity().founders);
    if (match_initial_cluster(stored, options.initial_cluster) == ClusterMatch::stored_wins) {
        spdlog::warn("ignoring --initial-cluster: {} was created with another list, {}",
                     options.data_dir, initial_cluster_text(stored));
    }
    return std::nullopt;
}

// Founders, members and former members. A recovery counts the other members as removed.
std::set<raft::NodeId> NodeData::ids_ever_known() const {
    std::set<raft::NodeId> ids;
    for (const Addresses* known : {&identity().founders, &identity().members}) {
        for (const auto& [id, address] : *known) {
            ids.insert(id);
        }
    }
    raft::Configuration newest = data_.metadata().log.start.configuration;
    for (const raft::Entry& entry : data_.metadata().log.start.entries) {
        if (entry.kind == raft::EntryKind::configuration) {
            (void)raft::decode_configuration(entry.payload.view(),
                                             newest);  // checked when it was read
        }
    }
    const std::vector<raft::NodeId> members = newest.members();
    ids.insert(members.begin(), members.end());
    ids.insert(newest.removed.begin(), newest.removed.end());
    return ids;
}

// The data directory takes precedence over the options, unless they are for another node or
// cluster.
std::optional<StartRefusal> NodeData::claim(const ServeOptions& options) {
    std::string error;
    directory_ = raft::DataDirectory::open(raft::posix_file_system(), options.data_dir, error);
    if (!directory_) {
        return StartRefusal{1, error};
    }
    if (!directory_->identity()) {
        return std::nullopt;
    }
    if (identity().node_id != options.id) {
        return StartRefusal{2, "--data-dir: " + options.data_dir + " belongs to node " +
                                   std::to_string(identity().node_id) + ", not to node " +
                                   std::to_string(options.id) +
                                   "; set --id to the same node or choose another directory"};
    }
    const InitialCluster stored = members_of(identity().founders);
    if (stored.empty()) {
        return std::nullopt;  // it joined
    }
    if (match_initial_cluster(stored, options.initial_cluster) == ClusterMatch::another_cluster) {
        return StartRefusal{
            2, "--data-dir: " + options.data_dir + " belongs to another cluster, " +
                   initial_cluster_text(stored) +
                   "; choose another directory or correct --initial-cluster; if all nodes have "
                   "moved, run cairn recover --raft NEW_ADDRESS on one of them, and start the "
                   "others with --rejoin and empty data directories"};
    }
    return std::nullopt;
}

std::optional<StartRefusal> NodeData::found_or_join(const ServeOptions& options) {
    raft::Identity identity;
    identity.node_id = options.id;
    identity.disk_id = random_number();
    if (options.join && !options.rejoin) {
        identity.joined = true;
        if (std::optional<StartRefusal> refusal = join_cluster(options, identity)) {
            return refusal;
        }
    } else {
        const InitialCluster founders = options.founders();
        identity.cluster_id = cluster_id_of(founders);
        for (const InitialMember& member : founders) {
            identity.founders.emplace_back(member.id, member.raft.text());
        }
        identity.members = identity.founders;
    }
    const std::string error = directory_->initialise(identity);
    return error.empty() ? std::nullopt : std::optional(StartRefusal{1, error});
}

bool NodeData::may_have_tokens() const {
    // A node that joined, or lost its disk, has yet to get its data from the others.
    const bool is_empty =
        data_.metadata().state.applied_index() == 0 && data_.metadata().log.start.entries.empty();
    return !data_.metadata().state.tokens()->empty() ||
           (is_empty && (identity().joined || identity().replaced_disk_id != 0)) ||
           std::ranges::any_of(data_.metadata().log.start.entries, [](const raft::Entry& entry) {
               return fsm::changes_tokens(entry.payload.view());
           });
}

Address NodeData::listen_address(const ServeOptions& options) const {
    const bool decides = !options.raft_given && directory_->identity();
    return decides ? advertised_address(options) : options.raft;
}

// With --raft the options say it, unless that is no address to connect to.
Address NodeData::advertised_address(const ServeOptions& options) const {
    if (options.advertise_raft) {
        return *options.advertise_raft;
    }
    if (options.raft_given) {
        const InitialCluster listed = options.founders();
        const auto self = std::ranges::find(listed, options.id, &InitialMember::id);
        if (self != listed.end() && !self->raft.is_wildcard() && self->raft.port != 0) {
            return self->raft;
        }
    }
    for (const Addresses* known : {&identity().members, &identity().founders}) {
        for (const InitialMember& member : members_of(*known)) {
            if (member.id == options.id) {
                return member.raft;
            }
        }
    }
    return options.raft;
}

std::vector<raft::PeerAddress> NodeData::peers() const {
    std::vector<raft::PeerAddress> peers;
    for (const InitialMember& member : members_of(identity().members)) {
        if (member.id != identity().node_id) {
            peers.push_back({member.id, member.raft.host, member.raft.port});
        }
    }
    return peers;
}

}  // namespace cairn::server
