// SimNode: what can happen to its disk and its files.
#include <algorithm>
#include <utility>

#include "raft/disk/wal_format.h"
#include "tests/sim/node.h"

namespace cairn::sim {

namespace {

bool has_all_of(const Durable& durable, const raft::CoreStart& start) {
    const raft::Index needed = durable.entries.empty() ? 0 : durable.entries.rbegin()->first;
    return start.base.index >= durable.snapshot_index &&
           start.base.index + start.entries.size() >= needed &&
           (start.hard_state.term > durable.hard_state.term ||
            start.hard_state == durable.hard_state);
}

}  // namespace

server::DiskHistoryOptions SimNode::history_options() {
    const Swarm& swarm = world_.swarm;
    server::DiskHistoryOptions options;
    history_files_.emplace(
        *files_, swarm, world_.trace, [this](const std::string& directory, raft::Index last) {
            const std::string prefix = std::string(stores_directory) + "/";
            const fsm::StoreId store = directory.starts_with(prefix)
                                           ? std::stoull(directory.substr(prefix.size()))
                                           : fsm::default_store_id;
            world_.trace.sometimes("history pruned at its limit");
            tracked(store).history_check.excuse_until(last);
        });
    options.archive.file = {.files = &*history_files_,
                            .directory = history_directory,
                            .disk_id = identity_.disk_id,
                            .file_bytes = swarm.history_file_bytes};
    options.archive.keep_ns = swarm.history_ns;
    options.archive.readable_ns = options.archive.keep_ns;
    options.archive.bytes_max = swarm.history_disk_bytes;
    options.backlog_bytes_max = swarm.history_backlog_bytes;
    options.log_bytes = 2 * swarm.segment_bytes;
    options.runner.run = [this](std::function<void()> work, std::function<void()> done) {
        history_jobs_.push_back({std::move(work), std::move(done)});
        if (history_jobs_.size() == 1) {
            begin_history_job();
        }
        return true;
    };
    return options;
}

// The Raft thread goes on between the work and its report. A few jobs take so long that the node
// gives up on them.
void SimNode::begin_history_job() {
    const bool is_stuck = mischief_ && world_.swarm.every.disk_stall_ns != 0 && random_.chance(10);
    may_lose_history_ = may_lose_history_ || is_stuck;
    schedule(random_.around(is_stuck ? 4 * second : world_.swarm.write_ns), [this] {
        std::exchange(history_jobs_.front().work, nullptr)();
        schedule(random_.between(0, 100 * us), [this] {
            const std::function<void()> done = std::move(history_jobs_.front().done);
            history_jobs_.pop_front();
            if (!history_jobs_.empty()) {
                begin_history_job();
            }
            done();
        });
    });
}

// An earlier release deletes such files before it refuses to start. The log has their changes.
void SimNode::delete_replayable_history(const server::StoredData& data) {
    const bool deletes = random_of_checks_.chance(5000);
    for (const std::string& path : deletes ? files_->paths() : std::vector<std::string>()) {
        for (const auto& [id, store] : data.stores) {
            const std::string folder = server::store_directory_of(data_directory, id) + "/history/";
            const std::vector<raft::EntryRange>& stored = store.log.start.stored;
            if (!stored.empty() && path.starts_with(folder) && path.ends_with(".changes") &&
                std::stoull(path.substr(folder.size())) >= stored.front().first &&
                random_of_checks_.chance(5000)) {
                if (const raft::Index last = last_if_seemingly_pruned(*files_, path); last != 0) {
                    tracked(id).history_check.excuse_until(last);
                }
                files_->remove_all(path);
            }
        }
    }
}

void SimNode::start_on_old_disk() {
    kept_down_ = false;
    start();
    kept_down_ = true;
}

void SimNode::lose_log() {
    flipped_ = true;
    files_->remove_all(wal_directory);
}

void SimNode::start_on_empty_disk(const raft::Identity& identity) {
    crash(End::killed);
    for (const auto& [store, durable] : durable_.stores) {
        world_.observers.of(store).on_disk_lost(id_, durable);
    }
    put_back({std::make_shared<raft::test::MemoryFileSystem>(), identity});
    files_->set_tells_free_bytes(true);
    kept_down_ = retired_ = false;
    start();
}

void SimNode::stall_disk(std::int64_t ns) {
    if (is_running()) {
        world_.trace.sometimes("disk stalled");
        storage_->stall(world_.queue.now_ns() + ns, world_.queue.now_ns());
    }
}

void SimNode::fail_disk_soon() {
    has_failing_disk_ = may_lose_history_ = true;
    files_->fail_at(files_->operations() + 1 + random_.below(6), boost::system::errc::io_error);
}

void SimNode::use_failing_disk(std::unique_ptr<raft::test::MemoryFileSystem> files) {
    directory_.reset();
    files_ = std::move(files);
    files_->set_tells_free_bytes(true);
    has_failing_disk_ = true;
}

void SimNode::leave_disk_space(std::uint64_t free_bytes) {
    may_lose_history_ = true;
    std::uint64_t bytes = 0;
    for (const std::string& path : files_->paths()) {
        bytes += files_->content(path).size();
    }
    files_->set_capacity_bytes(bytes + free_bytes);
}

void SimNode::empty_disk() {
    files_->set_capacity_bytes(~std::uint64_t{0});
    files_->set_unwritable({});
}

void SimNode::forbid_snapshots() {
    world_.trace.sometimes("snapshots forbidden");
    const std::vector<fsm::StoreId> stores = stores_on_disk();
    files_->set_unwritable(raft::snapshot_directory_of(
        stores.empty() || random_.chance(5000)
            ? data_directory
            : server::store_directory_of(data_directory, random_.pick(stores))));
}

std::vector<fsm::StoreId> SimNode::stores_on_disk() const {
    std::vector<fsm::StoreId> stores;
    if (const auto names = files_->list(stores_directory)) {
        for (const std::string& name : *names) {
            if (!name.starts_with("upload-")) {
                stores.push_back(std::stoull(name));
            }
        }
    }
    return stores;
}

bool SimNode::has_in_file(const std::string& name, const std::string& text) const {
    const std::string path = std::string(data_directory) + "/" + name;
    return std::ranges::count(files_->paths(), path) != 0 &&
           files_->content(path).find(text) != std::string::npos;
}

bool SimNode::has_bad_disk() const {
    return storage_->is_full() ||
           has_replica([](const server::Replica& each) { return each.snapshots().is_failing(); });
}

std::optional<std::string> SimNode::newest_segment() const {
    std::optional<std::string> newest;
    for (const std::string& path : files_->paths()) {
        const std::size_t slash = path.find_last_of('/');
        if (raft::parse_wal_segment_name(path.substr(slash + 1))) {
            newest = path;  // sorted by name
        }
    }
    return newest;
}

// Not within the log's last append: damage there can't be told from a write that the power cut.
bool SimNode::flip_bit(const std::string& folder) {
    std::vector<std::string> candidates;
    const std::optional<std::string> newest = newest_segment();
    for (const std::string& path : files_->paths()) {
        const bool is_segment = path.find("/segment-") != std::string::npos;
        const bool is_snapshot = path.find("/snapshot/") != std::string::npos;
        if ((is_segment || is_snapshot) && path.starts_with(folder + "/") &&
            !files_->content(path).empty()) {
            candidates.push_back(path);
        }
    }
    if (candidates.empty()) {
        return false;
    }
    const std::string path = random_.pick(candidates);
    const std::string content = files_->content(path);
    std::size_t used = content.find_last_not_of('\0') + 1;
    if (path.find("/segment-") != std::string::npos) {
        used = files_->written_end(path);
        const std::size_t spared =
            2 * (durable_.last_append_bytes + durable_.begun_append_bytes) + 4096;
        if (path == newest || used > content.size() - 8192) {
            used = used > spared ? used - spared : 0;
        }
    }
    if (used == 0) {
        return false;
    }
    files_->flip_bit(path, random_.below(8 * used));
    flipped_ = true;
    world_.trace.note(id_, "bit flipped", hash_of(path));
    world_.trace.sometimes("bit flipped");
    return true;
}

void SimNode::tamper() {
    std::vector<std::string> paths = files_->paths();
    const auto is_history = [](const std::string& each) {
        return each.find("/history/") != std::string::npos;
    };
    // Otherwise the many files of the history would take nearly all the damage.
    if (random_.chance(7000) && !std::ranges::all_of(paths, is_history)) {
        std::erase_if(paths, is_history);
    }
    const std::string& path = random_.pick(paths);
    const std::uint64_t used =
        std::min<std::uint64_t>(files_->written_end(path), files_->content(path).size());
    const std::uint64_t how = used == 0 ? 0 : random_.below(5);
    if (how == 0) {
        files_->remove_all(path);
    } else if (how == 1) {
        files_->truncate(path, random_.below(used));
    } else if (how == 2) {
        std::vector<std::string> folders{data_directory, wal_directory, snapshot_directory};
        for (const fsm::StoreId store : stores_on_disk()) {
            folders.push_back(server::store_directory_of(data_directory, store));
        }
        files_->remove_all(random_.pick(folders));
    } else {
        files_->damage(path, random_.below(used));
    }
    flipped_ = true;
    may_lose_history_ = may_lose_history_ || how == 2 || is_history(path);
    tampered_ = Checks{host_->disk().check_count(), storage_->check_count()};
    world_.trace.note(id_, "files tampered with", how, hash_of(path));
    world_.trace.sometimes("files damaged while running");
}

// Opens a copy of the directory as the next start would.
SimNode::Files SimNode::examine_files() const {
    const std::unique_ptr<raft::test::MemoryFileSystem> copy = files_->clone();
    copy->crash(raft::test::MemoryFileSystem::Crash::drop, 0);
    std::string error;
    const auto directory = raft::DataDirectory::open(*copy, data_directory, error);
    if (directory == nullptr || !directory->identity()) {
        return Files::incomplete;
    }
    server::StoredData data;
    if (const auto failure = server::open_stored_data(*directory, storage_options(), data)) {
        return failure->kind == server::Error::Kind::damaged ? Files::damaged : Files::incomplete;
    }
    const bool has_all = std::ranges::all_of(durable_.stores, [&data](const auto& each) {
        const auto& [store, durable] = each;
        const bool is_deleted = store != fsm::default_store_id &&
                                store <= data.metadata().state.applied_index() &&
                                data.metadata().state.catalog()->find(store) == nullptr;
        const server::StoreData& stored = data.stores[store];
        return is_deleted || data.tombstones.contains(store) || stored.damage ||
               has_all_of(durable, stored.log.start);
    });
    if (!has_all) {
        return Files::incomplete;
    }
    const auto is_intact = [](const auto& each) { return !each.second.damage; };
    return std::ranges::all_of(data.stores, is_intact) ? Files::intact : Files::damaged;
}

// Some damage shows only after the next writes, so the node must also have looked at its files.
bool SimNode::awaits_repair() {
    if (tampered_ && is_running() && host_->disk().check_count() > tampered_->of_directory + 1 &&
        storage_->check_count() > tampered_->of_log && !host_->disk().is_failing() &&
        storage_->log_state() == raft::LogState::intact && examine_files() == Files::intact) {
        world_.trace.sometimes("files repaired while running");
        tampered_.reset();
        flipped_ = false;
    }
    return tampered_.has_value();
}

// No start can notice that the end of a log is gone, or work without an identity. That is beyond
// what Cairn promises, so a node that ends before its repair loses all of its log instead.
void SimNode::make_loss_evident() {
    if (tampered_ && examine_files() == Files::incomplete) {
        files_->remove_all(wal_directory);
        files_->set_content(std::string(data_directory) + "/identity",
                            raft::encode_identity(identity_));
    }
}

}  // namespace cairn::sim
