#include "server/program/node_data.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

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
    return {
        .id = options.id,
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
        .stays_learner = options.stays_learner,
        .has_own_address = !listed.empty() || (options.raft_given && !options.is_raft_port_picked),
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

Error exit_error(const LifeStep& step) {
    return step.exit_status == 2 ? Error::invalid(step.reason) : Error::unavailable(step.reason);
}

}  // namespace

Expected<> NodeData::open(const ServeOptions& options) {
    if (step_.action != LifeStep::Action::run) {
        return exit_error(step_);
    }
    if (step_.identity) {
        if (step_.identity->joined) {
            spdlog::info("the cluster has admitted node {} as a learner{}", options.id,
                         is_new()
                             ? ""
                             : "; moving its old data to " + directory_->path() + "/before-rejoin");
        }
        if (const std::string error = directory_->rejoin(*step_.identity); !error.empty()) {
            return Error::unavailable(error);
        }
    }
    if (const auto failure =
            open_or_start_afresh(*directory_, storage_options(options), data_, *life_)) {
        return *failure;
    }
    step_ = life_->on_open(identity(), newest_configuration(data_));
    if (step_.action == LifeStep::Action::exit) {
        return exit_error(step_);
    }
    if (!step_.reason.empty()) {
        spdlog::warn("{}", step_.reason);
    }
    return {};
}

Expected<> NodeData::claim(const ServeOptions& options,
                           const std::optional<Retirement>& retirement) {
    std::string error;
    directory_ = raft::DataDirectory::open(raft::posix_file_system(), options.data_dir, error);
    if (!directory_) {
        return Error::unavailable(error);
    }
    life_ = std::make_unique<Lifecycle>(life_settings(options), directory_->identity(),
                                        system_clock().steady_ns());
    step_ = life_->start(retirement);
    return step_.action == LifeStep::Action::exit ? exit_error(step_) : Expected<>();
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
