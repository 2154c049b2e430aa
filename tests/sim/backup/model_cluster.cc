#include "tests/sim/backup/model_cluster.h"

#include <algorithm>

#include "fsm/command.h"
#include "fsm/history/redo.h"
#include "fsm/state_editor.h"
#include "raft/disk/snapshot_store.h"
#include "server/store/snapshot/new_cluster.h"
#include "tests/sim/trace.h"

namespace cairn::sim {

constexpr std::int64_t model_utc_offset_ns = 1'700'000'000 * second;

std::uint64_t digest_of_values(const fsm::StateMachine& state) {
    std::uint64_t digest = 0;
    for (const fsm::Stored& stored : state.values()) {
        digest =
            hash_of(stored.name(), hash_of(*stored.value().bytes, digest + stored.value().index));
    }
    return digest;
}

const ModelCluster::Entry& ModelCluster::Store::entry_at(std::int64_t utc_ns) const {
    return *std::prev(std::ranges::upper_bound(log, utc_ns, {}, &Entry::utc_ns));
}

std::string ModelCluster::Store::snapshot() {
    raft::test::MemoryFileSystem files;
    raft::SnapshotOptions options;
    options.cluster_id = meta.cluster_id;
    options.group = meta.group;
    raft::SnapshotFailure failure;
    const auto snapshots = raft::SnapshotStore::open(files, "/node", options, failure);
    meta.last_included_index = state.applied_index();
    meta.last_included_stamp_ns = state.time_ns();
    std::string content;
    state.begin_snapshot();
    while (state.read_snapshot(std::size_t{1} << 16U, content)) {
    }
    state.end_snapshot();
    snapshots->writer().create(meta).value();
    snapshots->writer().append(content).value();
    snapshots->writer().commit().value();
    return files.content(files.paths().front());
}

std::optional<std::string> ModelCluster::Store::changes(const fsm::Cursor& after,
                                                        std::int64_t now_ns) const {
    constexpr int entries_max = 20;
    auto entry = std::ranges::lower_bound(log, after.index, {}, &Entry::index);
    if (entry == log.end() || entry->index != after.index) {
        return std::nullopt;
    }
    server::v1::HistoryPart part;
    part.set_founding_id(meta.configuration.founding_id);
    history::encode_place({after, entry->utc_ns}, *part.mutable_after());
    for (int count = 0; count < entries_max && entry + 1 != log.end(); ++count) {
        part.mutable_records()->append((++entry)->records);
    }
    part.set_is_newest(entry + 1 == log.end());
    history::encode_place({{entry->index}, part.is_newest() ? now_ns : entry->utc_ns},
                          *part.mutable_last());
    return part.SerializeAsString();
}

ModelCluster::ModelCluster(BackupClock& clock, Random random) : clock_(clock), random_(random) {
    bootstrap();
}

void ModelCluster::bootstrap() {
    current_.clear();
    cluster_id_ = random_.next();
    add("default", fsm::default_store_id, {}, random_.next());
}

void ModelCluster::restore(server::RestoredCluster backup, bool records_ancestor) {
    current_.clear();
    cluster_id_ = random_.next();
    fsm::StateMachine& state = backup.backup.state;
    fsm::StateEditor(state).remove_stores(
        [&](const fsm::StoreEntry& each) { return !backup.stores.contains(each.id); });
    if (records_ancestor) {
        fsm::StateEditor(state).add_ancestor(backup.backup.meta.configuration.founding_id);
    }
    for (auto& [id, store] : backup.stores) {
        add(state.catalog()->find(id)->name, id, std::move(store.state), random_.next());
    }
    add("default", fsm::default_store_id, std::move(state), random_.next());
}

void ModelCluster::add(const std::string& name, fsm::StoreId id, fsm::StateMachine state,
                       std::uint64_t founding_id) {
    Store& store = all_[founding_id] = {.name = name, .state = std::move(state)};
    current_[name] = &store;
    store.meta = {.cluster_id = cluster_id_, .group = id, .last_included_term = 1};
    store.meta.configuration.voters = {1};
    store.meta.configuration.founding_id = founding_id;
    store.meta.configuration.inherited_index = store.state.applied_index();
    store.state.limit_history({.events_max = 4});
    std::string command;
    fsm::encode_clock(model_utc_offset_ns, command);
    apply(store, command);
    command.clear();
    fsm::encode_version(fsm::latest_version, {}, store.state, command);
    apply(store, command);
}

void ModelCluster::apply(Store& store, const std::string& command) {
    clock_.now_ns += 5 * ms;
    Entry entry{.index = store.state.applied_index() + 1, .utc_ns = clock_.now_ns};
    if (store.log.empty() && leaps) {
        entry.index = server::leap_index(entry.index, entry.utc_ns);
        fsm::StateEditor(store.state).leap_to(entry.index);
    }
    std::vector<fsm::Event> events;
    const fsm::Status status =
        store.state.apply(entry.index, entry.utc_ns - model_utc_offset_ns, command, events).status;
    require(status == fsm::Status::ok, "the store ", store.name, " refused a command");
    if (store.state.has_side_effects()) {
        history::append_record(history::record_of_side_effects(entry.index, entry.utc_ns),
                               fsm::Redo::side_effects_of(store.state, command), entry.records);
    }
    for (const fsm::Event& event : events) {
        history::append_record(event, entry.records);
    }
    entry.digest = digest_of_values(store.state);
    store.log.push_back(std::move(entry));
}

void ModelCluster::create(const std::string& name) {
    Store& catalog = *current_.at("default");
    server::v1::Command command;
    server::v1::Store& created = *command.mutable_store()->mutable_create();
    created.set_name(name);
    created.set_founder(1);
    created.set_founding_id(random_.next());
    created.set_replaces(current_.contains(name) ? current_.at(name)->meta.group : 0);
    apply(catalog, command.SerializeAsString());
    add(name, catalog.state.applied_index(), {}, created.founding_id());
    command.mutable_store()->set_publish(catalog.state.applied_index());
    apply(catalog, command.SerializeAsString());
}

void ModelCluster::remove(const std::string& name) {
    server::v1::Command command;
    command.mutable_store()->set_remove(current_.at(name)->meta.group);
    apply(*current_.at("default"), command.SerializeAsString());
    current_.erase(name);
}

void ModelCluster::write(const std::string& name) {
    const std::string key = std::to_string(random_.below(4));
    const std::string value = std::to_string(random_.next());
    std::string command;
    fsm::encode_set(key, value, random_.chance(2000) ? std::optional(hour_ns) : std::nullopt, false,
                    command);
    apply(*current_.at(name), command);
}

}  // namespace cairn::sim
