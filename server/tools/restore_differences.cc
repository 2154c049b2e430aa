#include "server/tools/restore_differences.h"

#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"

namespace cairn::server {

SavedStore SavedStore::of(const RestoreSource& source) {
    const fsm::StateMachine& state = source.backup.state;
    const bool is_default = BackupOrigin::of(source.backup).store == fsm::default_store_name;
    SavedStore saved{
        .suspension = state.freeze().suspension,
        .data_bytes_max = is_default ? fsm::Limits::none : state.limits().data_bytes_max,
        .ttls = state.deadlines().size(),
        .has_writes = state.size() > 0,
        .includes_other_stores = !source.stores.empty()};
    for (const auto& [id, store] : source.stores) {
        saved.ttls += store.state.deadlines().size();
        saved.has_writes = saved.has_writes || store.state.size() > 0;
    }
    return saved;
}

std::vector<std::string> SavedStore::limit_differences(const std::string& name,
                                                       std::uint64_t bytes_max,
                                                       bool is_replaced) const {
    if (data_bytes_max == fsm::Limits::none ||
        (is_replaced ? bytes_max == data_bytes_max : bytes_max <= data_bytes_max)) {
        return {};
    }
    return {fmt::format(
        "store {0}: its data has {1}, but that of the saved store was limited to {2}; for that "
        "quota, run cairn store update {0} --max-bytes {3}",
        name,
        bytes_max == fsm::Limits::none ? "no limit" : "a limit of " + byte_size_text(bytes_max),
        byte_size_text(data_bytes_max), data_bytes_max)};
}

std::vector<std::string> SavedStore::differences(const std::string& name, bool is_suspended) const {
    using Stage = fsm::StoreMove::Stage;
    std::vector<std::string> lines;
    if (suspension.is_suspended && !is_suspended) {
        const Stage stage = suspension.move.stage;
        const bool is_moved = stage != Stage::none && stage != Stage::arrived;
        lines.push_back(
            fmt::format("store {}: it serves, but the saved store was suspended{}", name,
                        is_moved ? " for a move; another cluster may serve it too" : ""));
    }
    const std::string subject = includes_other_stores ? "" : "store " + name + ": ";
    if (ttls > 0) {
        lines.push_back(fmt::format(
            "{}{} restored TTL{} the time that was left in the backup; etcd leases start again",
            subject, ttls, ttls == 1 ? " gets back" : "s get back"));
    }
    if (has_writes) {
        lines.push_back(subject +
                        "the history of changes starts again, and streams resume with a gap");
    }
    return lines;
}

std::vector<std::string> cluster_differences(const RestoreSource& source) {
    if (source.etcd) {
        return {};
    }
    const fsm::StateMachine& state = source.backup.state;
    std::vector<std::string> lines =
        SavedStore::of(source).differences(std::string(fsm::default_store_name), false);
    for (const auto& [id, store] : source.stores) {
        const fsm::StoreMove::Stage stage = store.state.freeze().suspension.move.stage;
        if (stage == fsm::StoreMove::Stage::leaving || stage == fsm::StoreMove::Stage::arriving ||
            stage == fsm::StoreMove::Stage::unknown) {
            lines.push_back(fmt::format(
                "store {}: it stays suspended for a move that doesn't continue; before you resume "
                "it, check that no other cluster serves it",
                state.catalog()->find(id)->name));
        }
    }
    // Earlier releases wrote backups in the oldest format that fit, so this is only a lower bound.
    if (state.version() < fsm::latest_version) {
        lines.push_back(fmt::format(
            "the cluster version is {}, even if the saved cluster had an earlier one; to run an "
            "older release, restore with that release",
            fsm::latest_version));
    }
    return lines;
}

// The new cluster doesn't keep them as members: it would connect to their old addresses, where the
// original cluster may still run, and it would wait for learners that never return.
std::vector<std::string> learner_differences(const raft::Configuration& old,
                                             const InitialCluster& founders) {
    std::vector<std::string> lines;
    for (const raft::Member& member : old.details) {
        if (!member.stays_learner) {
            continue;
        }
        lines.push_back(fmt::format(
            "node {} was a learner, but {}", member.id,
            has_member(founders, member.id)
                ? "is a voter of the new cluster, like every node that starts it"
                : "becomes a voter if it joins the new cluster; to keep it a learner, first run "
                  "cairn restore --join URL --learner for its empty data directory"));
    }
    return lines;
}

}  // namespace cairn::server
