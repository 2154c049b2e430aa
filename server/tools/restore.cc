#include "server/tools/restore.h"

#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/state_editor.h"
#include "raft/core/little_endian.h"
#include "raft/disk/data_directory.h"
#include "server/base/progress_line.h"
#include "server/node/stored_data.h"
#include "server/store/snapshot/new_cluster.h"

namespace cairn::server {
namespace {

ClusterBeginning restored_store_beginning(ClusterBeginning beginning, fsm::StoreId id,
                                          const raft::SnapshotMeta& meta) {
    beginning.store = id;
    beginning.last = {meta.last_included_index, meta.last_included_term,
                      meta.last_included_stamp_ns};
    beginning.term = meta.last_included_term;
    beginning.snapshot_salt += id;
    for (raft::Member& member : beginning.configuration.details) {
        member.address.clear();  // only the default store has addresses
    }
    return beginning;
}

}  // namespace

std::uint64_t restored_cluster_id(const InitialCluster& founders, const raft::SnapshotMeta& meta,
                                  const raft::SnapshotContent& content, bool has_tokens) {
    std::string text = has_tokens ? "restored with tokens " : "restored ";
    // Releases restore to their own cluster version, so their results must not form one cluster.
    for (const std::uint64_t number :
         {std::uint64_t{fsm::latest_version}, meta.cluster_id, meta.last_included_index,
          meta.last_included_term, content.bytes, std::uint64_t{content.crc}}) {
        text += raft::little_endian(number);
    }
    return cluster_id_of(text + initial_cluster_text(founders));
}

raft::SnapshotContent content_with_stores(raft::SnapshotContent content,
                                          const std::map<fsm::StoreId, LoadedSnapshot>& stores) {
    for (const auto& [id, store] : stores) {
        content.bytes =
            cluster_id_of(fmt::format("{} {} {} {}", content.bytes, id,
                                      store.meta.last_included_index, store.state.digest()));
    }
    return content;
}

std::string restore_backup(raft::FileSystem& files, const std::string& directory,
                           LoadedSnapshot backup, raft::NodeId id, const InitialCluster& founders,
                           const RestoreNumbers& numbers, const raft::WalOptions& log_sizes,
                           std::map<fsm::StoreId, LoadedSnapshot> stores,
                           const std::vector<raft::NodeId>& rejoining) {
    raft::Configuration configuration;
    configuration.removed = rejoining;
    std::vector<std::pair<raft::NodeId, std::string>> members;
    for (const InitialMember& founder : founders) {
        configuration.voters.push_back(founder.id);
        configuration.details.push_back({founder.id, founder.raft.text(), 0, false});
        members.emplace_back(founder.id, founder.raft.text());
    }
    fsm::StateEditor(backup.state).remove_stores([&stores](const fsm::StoreEntry& store) {
        return !stores.contains(store.id);
    });
    fsm::StateEditor(backup.state).raise_to_latest_version();
    fsm::StateEditor(backup.state).add_ancestor(backup.meta.configuration.founding_id);
    fsm::StateEditor(backup.state).set_store_name("");
    fsm::StateEditor(backup.state).set_suspension({});
    // A store's tokens lack the cluster's administrators, and must not gain their rights.
    if (backup.state.tokens()->is_of_store()) {
        fsm::StateEditor(backup.state).remove_tokens();
    }
    const raft::SnapshotMeta& meta = backup.meta;
    const bool has_tokens = !backup.state.tokens()->empty();
    const raft::LogPosition last{meta.last_included_index, meta.last_included_term,
                                 meta.last_included_stamp_ns};
    const raft::Identity identity{
        .cluster_id = restored_cluster_id(founders, meta, backup.content, has_tokens),
        .node_id = id,
        .disk_id = numbers.disk_id,
        .has_log = true,
        .committed = {{fsm::default_store_id, inherited_entry(last)}},
        .founders = members,
        .members = members};
    const ClusterBeginning beginning{.cluster_id = identity.cluster_id,
                                     .node_id = id,
                                     .last = last,
                                     .term = meta.last_included_term,
                                     .configuration = std::move(configuration),
                                     .snapshot_salt = numbers.snapshot_salt,
                                     .log_salt = numbers.log_salt};
    std::vector<ClusterBeginning> beginnings;
    for (auto& [store_id, store] : stores) {
        beginnings.push_back(restored_store_beginning(beginning, store_id, store.meta));
        const ProgressLine progress("writing store", beginnings.size(), stores.size());
        fsm::StateEditor(store.state).remove_stores([](const fsm::StoreEntry& /*store*/) {
            return true;
        });  // thaws it
        if (store.state.is_suspended()) {
            fsm::StateEditor(store.state).raise_to_latest_version();
        }
        fsm::StateEditor(store.state).forget_history();
        std::string error = write_first_snapshot(
            files, raft::snapshot_directory_of(store_directory_of(directory, store_id)),
            beginnings.back(), store.state);
        if (!error.empty()) {
            return error;
        }
    }
    const std::string error = write_cluster_beginning(
        files, raft::snapshot_directory_of(directory), raft::wal_directory_of(directory), beginning,
        std::move(backup.state), log_sizes, beginnings);
    return error.empty() ? raft::write_identity(files, directory, identity) : error;
}

}  // namespace cairn::server
