#include "server/node/stored_data.h"

#include <algorithm>
#include <map>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/node/snapshot_service.h"
#include "server/node/value_group.h"

namespace cairn::server {

namespace {

using OpenResult = std::optional<OpenFailure>;

// A node that starts empty needs a majority of others to be added again.
constexpr std::ptrdiff_t other_members_min = 2;

OpenFailure open_failure(std::string reason, bool is_damage = false) {
    return {is_damage ? OpenFailure::Kind::damaged : OpenFailure::Kind::unusable,
            std::move(reason)};
}

OpenResult open_snapshots(const raft::DataDirectory& directory, raft::SnapshotOptions options,
                          StoredData& data) {
    options.cluster_id = directory.identity()->cluster_id;
    options.group = value_group;
    raft::SnapshotFailure failure;
    data.snapshots = raft::SnapshotStore::open(directory.files(), directory.snapshot_directory(),
                                               options, failure);
    if (!data.snapshots) {
        return failure.error == raft::SnapshotError::foreign
                   ? OpenFailure{OpenFailure::Kind::foreign, failure.detail}
                   : open_failure(failure.detail);
    }
    if (data.snapshots->is_newest_damaged()) {
        return open_failure(data.snapshots->damaged().back().detail, true);
    }
    return std::nullopt;
}

OpenResult load_newest_snapshot(const raft::DataDirectory& directory, StoredData& data) {
    if (data.snapshots->latest() == nullptr) {
        return std::nullopt;
    }
    fsm::LoadFailure failure;
    std::optional<fsm::StateMachine> state = load_state_machine(*data.snapshots, failure);
    if (!state) {
        return open_failure("can't load the newest snapshot in " + directory.snapshot_directory() +
                                ": " + failure.text,
                            !failure.is_newer);
    }
    data.state = std::move(*state);
    return std::nullopt;
}

// Empty on a node that joined: the leader sends it the configuration.
raft::Configuration founding_configuration(const raft::Identity& identity) {
    raft::Configuration configuration;
    if (identity.joined) {
        return configuration;
    }
    for (const auto& [id, address] : identity.founders) {
        configuration.voters.push_back(id);
        configuration.details.push_back({id, address, 0, false});
    }
    return configuration;
}

OpenResult restore_log(const raft::DataDirectory& directory, raft::WalGroupState recovered,
                       StoredData& data) {
    raft::LogPosition base;
    raft::Configuration configuration = founding_configuration(*directory.identity());
    if (const raft::SnapshotFile* latest = data.snapshots->latest()) {
        base = {latest->meta.last_included_index, latest->meta.last_included_term,
                latest->meta.last_included_stamp_ns};
        configuration = latest->meta.configuration;
    }
    raft::RecoveryFailure failure;
    std::optional<raft::RecoveredLog> log = raft::recover_log(
        base, configuration, std::move(recovered), failure, directory.identity()->committed);
    if (!log) {
        return open_failure(directory.path() + ": " + failure.text, failure.is_damage);
    }
    data.log = std::move(*log);
    return std::nullopt;
}

}  // namespace

std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotStore& store,
                                                    fsm::LoadFailure& failure) {
    raft::SnapshotFailure unreadable;
    const std::unique_ptr<raft::SnapshotReader> reader = store.open_latest(unreadable);
    if (!reader) {
        failure = {unreadable.detail};
        return std::nullopt;
    }
    return load_state_machine(*reader, failure);
}

std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotReader& reader,
                                                    fsm::LoadFailure& failure) {
    constexpr std::size_t piece_bytes = 1U << 20;
    fsm::SnapshotLoader loader;
    std::string piece;
    for (std::uint64_t offset = 0; offset < reader.content_bytes(); offset += piece.size()) {
        if (const auto read = reader.read(offset, piece_bytes, piece); !read) {
            failure = {reader.damage().empty() ? read.error().message() : reader.damage()};
            return std::nullopt;
        }
        if (!loader.feed(piece)) {
            break;
        }
    }
    std::optional<fsm::StateMachine> state = loader.finish(failure);
    if (state && state->applied_index() != reader.meta().last_included_index) {
        failure = {"the content is from index " + std::to_string(state->applied_index()) +
                   ", not from index " + std::to_string(reader.meta().last_included_index)};
        return std::nullopt;
    }
    return state;
}

std::optional<OpenFailure> open_stored_data(raft::DataDirectory& directory,
                                            const StorageOptions& options, StoredData& data) {
    if (const raft::IoResult<bool> lost = directory.is_log_gone(); !lost || *lost) {
        return open_failure(directory.wal_directory() + ": " +
                                (lost ? "the log is missing" : lost.error().message()),
                            lost.has_value());
    }
    if (OpenResult failure = open_snapshots(directory, options.snapshots, data)) {
        return failure;
    }
    raft::WalOptions log_options = options.wal;
    log_options.cluster_id = directory.identity()->cluster_id;
    log_options.node_id = directory.identity()->node_id;
    if (const raft::SnapshotFile* latest = data.snapshots->latest()) {
        log_options.snapshot_index[value_group] = latest->meta.last_included_index;
    }
    // Both take long. The state stays on this thread, whose memory pool later replaces its values.
    std::map<raft::GroupId, raft::WalGroupState> recovered;
    raft::WalOpenFailure log_failure;
    auto opened = std::async(options.log_reading, [&] {
        return raft::Wal::open(directory.files(), directory.wal_directory(), log_options, recovered,
                               log_failure);
    });
    if (OpenResult failure = load_newest_snapshot(directory, data)) {
        return failure;
    }
    data.wal = opened.get();
    if (!data.wal) {
        return log_failure.error == raft::WalOpenError::foreign
                   ? OpenFailure{OpenFailure::Kind::foreign, log_failure.detail}
                   : open_failure(log_failure.detail,
                                  log_failure.error == raft::WalOpenError::corruption);
    }
    if (OpenResult failure = restore_log(directory, std::move(recovered[value_group]), data)) {
        return failure;
    }
    const std::string error = directory.note_log();
    return error.empty() ? OpenResult() : open_failure(error);
}

std::optional<OpenFailure> open_or_start_afresh(raft::DataDirectory& directory,
                                                const StorageOptions& options, StoredData& data) {
    OpenResult failure = open_stored_data(directory, options, data);
    const raft::Identity& identity = *directory.identity();
    const auto others = std::ranges::count_if(
        identity.members, [&](const auto& member) { return member.first != identity.node_id; });
    if (!failure || failure->kind != OpenFailure::Kind::damaged || others < other_members_min) {
        return failure;
    }
    spdlog::error("{}", failure->reason);
    data = {};
    data.was_damaged = true;
    if (const std::string error = directory.start_afresh(options.next_disk_id); !error.empty()) {
        return open_failure(error);
    }
    spdlog::error(
        "moved the corrupt data to {}/damaged-N; this node starts empty and has no vote until the "
        "cluster has added it again and it has caught up",
        directory.path());
    return open_stored_data(directory, options, data);
}

}  // namespace cairn::server
