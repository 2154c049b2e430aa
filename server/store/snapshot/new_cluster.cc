#include "server/store/snapshot/new_cluster.h"

#include <algorithm>
#include <map>
#include <memory>
#include <vector>

#include "fsm/state_editor.h"
#include "raft/disk/snapshot_store.h"
#include "server/base/expected.h"

namespace cairn::server {
namespace {

constexpr std::size_t slice_bytes = 256U << 10;
constexpr std::int64_t year_2026_ns = 1'767'225'600'000'000'000;
constexpr std::int64_t ns_per_index = 5'000;

raft::WalAppend first_append(const ClusterBeginning& beginning) {
    const raft::CommittedEntry inherited = inherited_entry(beginning.last);
    return {.group = beginning.store,
            .hard_state = raft::HardState{std::max(beginning.term, inherited.term), 0},
            .log_start = inherited.index + 1,
            .entries = {}};
}

Expected<> write_log(raft::FileSystem& files, const std::string& directory,
                     const ClusterBeginning& beginning, const raft::WalOptions& sizes,
                     std::span<const ClusterBeginning> stores) {
    raft::WalOptions options = sizes;
    options.cluster_id = beginning.cluster_id;
    options.node_id = beginning.node_id;
    options.salt = beginning.log_salt;
    std::map<raft::GroupId, raft::WalGroupState> recovered;
    raft::WalOpenFailure failure;
    const std::unique_ptr<raft::Wal> log =
        raft::Wal::open(files, directory, options, recovered, failure);
    if (!log) {
        return Error::unavailable(failure.detail);
    }
    std::vector<raft::WalAppend> appends{first_append(beginning)};
    for (const ClusterBeginning& store : stores) {
        appends.push_back(first_append(store));
    }
    return with_path(directory, log->append(appends));
}

}  // namespace

raft::Index leap_index(raft::Index inherited_index, std::int64_t utc_ns) {
    // Leaves room for the writes, and for many restores with a wrong clock.
    constexpr raft::Index time_max = (raft::Index{1} << 53U) - 1000 * index_leap;
    const auto microseconds = static_cast<raft::Index>(std::max<std::int64_t>(utc_ns, 0) / 1000);
    const auto since_2026 =
        static_cast<raft::Index>((std::max(utc_ns, year_2026_ns) - year_2026_ns) / ns_per_index);
    const raft::Index time = inherited_index < 1000 * index_leap ? since_2026 : microseconds;
    const bool is_plausible = time > std::max(inherited_index, index_leap) && time < time_max;
    return is_plausible ? time : inherited_index + index_leap + microseconds % index_leap;
}

std::int64_t latest_leap_ns(raft::Index index) {
    return index < 1000 * index_leap
               ? year_2026_ns + static_cast<std::int64_t>(index) * ns_per_index
               : INT64_MAX;
}

// A snapshot includes at least one entry.
raft::CommittedEntry inherited_entry(const raft::LogPosition& last) {
    return {std::max<raft::Index>(last.index, 1), std::max<raft::Term>(last.term, 1)};
}

std::string write_first_snapshot(raft::FileSystem& files, const std::string& directory,
                                 const ClusterBeginning& beginning, fsm::StateMachine& state) {
    raft::SnapshotOptions options;
    options.cluster_id = beginning.cluster_id;
    options.group = beginning.store;
    options.salt = beginning.snapshot_salt;
    raft::SnapshotFailure failure;
    const std::unique_ptr<raft::SnapshotStore> store =
        raft::SnapshotStore::open(files, directory, options, failure);
    if (!store) {
        return failure.detail;
    }
    if (store->latest() != nullptr || !store->damaged().empty()) {
        return directory + ": the directory is not empty";
    }
    const raft::CommittedEntry position = inherited_entry(beginning.last);
    raft::SnapshotMeta meta;
    meta.cluster_id = beginning.cluster_id;
    meta.group = beginning.store;
    meta.last_included_index = position.index;
    meta.last_included_term = position.term;
    meta.last_included_stamp_ns = beginning.last.stamp_ns;
    meta.configuration = beginning.configuration;
    meta.configuration.inherited_index = position.index;
    raft::SnapshotWriter& writer = store->writer();
    raft::IoResult<void> written = writer.create(meta);
    std::string slice;
    state.begin_snapshot();
    for (bool more = true; more && written;) {
        slice.clear();
        more = state.read_snapshot(slice_bytes, slice);
        written = writer.append(slice);
    }
    state.end_snapshot();
    if (written) {
        written = writer.commit();
    }
    return written ? "" : directory + ": " + written.error().message();
}

std::string write_cluster_beginning(raft::FileSystem& files, const std::string& snapshot_directory,
                                    const std::string& log_directory,
                                    const ClusterBeginning& beginning, fsm::StateMachine state,
                                    const raft::WalOptions& sizes,
                                    std::span<const ClusterBeginning> stores) {
    if (state.applied_index() == 0) {
        std::vector<fsm::Event> none;
        state.apply(inherited_entry(beginning.last).index, beginning.last.stamp_ns, {}, none);
    }
    // The old cluster may have gone on after this state, so its cursors can't be continued.
    fsm::StateEditor(state).forget_history();
    std::string error = write_first_snapshot(files, snapshot_directory, beginning, state);
    if (!error.empty()) {
        return error;
    }
    const Expected<> written = write_log(files, log_directory, beginning, sizes, stores);
    return written ? "" : written.error().text;
}

}  // namespace cairn::server
