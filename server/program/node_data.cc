#include "server/program/node_data.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "fsm/command.h"
#include "fsm/types.h"
#include "raft/disk/wal_format.h"
#include "server/base/random_number.h"

namespace cairn::server {

namespace {

using Addresses = std::vector<std::pair<raft::NodeId, std::string>>;

LifeSettings life_settings(const ServeOptions& options) {
    const InitialCluster listed = options.initial_cluster.value_or(options.seeds);
    const auto self = std::ranges::find(listed, options.id, &InitialMember::id);
    const InitialCluster initial = listed.empty() && !options.join ? options.founders() : listed;
    return {.id = options.id,
            .raft_address =
                (self != listed.end() && !options.advertise_raft ? self->raft : options.own_raft())
                    .text(),
            .data_dir = options.data_dir,
            .listed = listed,
            .initial_members = initial,
            .cluster_id = cluster_id_of(initial),
            .join = options.join ? options.join->text() : "",
            .rejoins = options.rejoin,
            .waits_for_init = options.waits_for_init,
            // Without TLS, anybody can connect and name an address to get the token.
            .trusts_callers =
                options.admin_token_file.empty() || (!options.peer_ca.empty() && !options.insecure),
            .disk_id = random_number() | 1U};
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
    if (step_.action != LifeStep::Action::run) {
        return StartRefusal{step_.exit_status, step_.reason};
    }
    if (step_.identity) {
        if (step_.identity->joined) {
            spdlog::info("the cluster has admitted node {} as a learner{}", options.id,
                         is_new()
                             ? ""
                             : "; moving its old data to " + directory_->path() + "/before-rejoin");
        }
        if (const std::string error = directory_->rejoin(*step_.identity); !error.empty()) {
            return StartRefusal{1, error};
        }
    }
    if (const auto failure =
            open_or_start_afresh(*directory_, storage_options(options), data_, *life_)) {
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

std::optional<StartRefusal> NodeData::claim(const ServeOptions& options,
                                            const std::optional<Retirement>& retirement) {
    std::string error;
    directory_ = raft::DataDirectory::open(raft::posix_file_system(), options.data_dir, error);
    if (!directory_) {
        return StartRefusal{1, error};
    }
    life_ = std::make_unique<Lifecycle>(life_settings(options), directory_->identity(),
                                        system_clock().steady_ns());
    step_ = life_->start(retirement);
    return step_.action == LifeStep::Action::exit
               ? std::optional(StartRefusal{step_.exit_status, step_.reason})
               : std::nullopt;
}

bool NodeData::may_have_tokens() const {
    // A node that joined, or lost its disk, has yet to get its data from the others.
    const bool is_empty =
        data_.metadata().state.applied_index() == 0 && data_.metadata().log.start.entries.empty();
    return data_.metadata().state.tokens()->requires_credentials() ||
           (is_empty && (identity().joined || identity().replaced_disk_id != 0)) ||
           std::ranges::any_of(data_.metadata().log.start.entries, [](const raft::Entry& entry) {
               return fsm::changes_tokens(entry.payload.view());
           });
}

Address NodeData::listen_address(const ServeOptions& options) const {
    const bool decides = !options.raft_given && directory_->identity();
    return decides ? advertised_address(options) : options.raft;
}

// --raft gives the address, unless other nodes can't connect to its value.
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
