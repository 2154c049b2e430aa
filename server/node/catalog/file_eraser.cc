#include "server/node/catalog/file_eraser.h"

#include <algorithm>
#include <memory>
#include <utility>

#include <spdlog/spdlog.h>

namespace cairn::server {

namespace {

constexpr std::int64_t erase_poll_ns = 100 * ns_per_ms;
constexpr std::int64_t slow_erase_ns = 60 * ns_per_s;
// With much data, the pause grows so that the snapshots of all rounds stay below this rate.
constexpr std::uint64_t erase_bytes_per_s = 16U << 20;

std::string erased_text(const std::map<fsm::StoreId, fsm::Index>& forgotten) {
    std::string text;
    for (const auto& [store, index] : forgotten) {
        text += fmt::format("store {} up to {}\n", store, index);
    }
    return text;
}

// A missing file counts as an empty one.
bool file_has_text(raft::FileSystem& files, const std::string& path, const std::string& text) {
    const auto file = files.open(path, raft::FileSystem::OpenMode::read);
    if (!file) {
        return text.empty();
    }
    std::string content;
    return (*file)->read_at(0, text.size() + 1, content) && content == text;
}

raft::IoResult<void> write_unsynced(raft::FileSystem& files, const std::string& path,
                                    std::string_view text) {
    if (const auto removed = files.remove(path); !removed && !raft::is_missing(removed.error())) {
        return removed;
    }
    const auto file = files.open(path, raft::FileSystem::OpenMode::create_new);
    RAFT_RETURN_IF_FAILED(file);
    return text.empty() ? raft::IoResult<void>() : (*file)->write_at(0, {&text, 1});
}

}  // namespace

FileEraser::FileEraser(const NodeParts& node, Uploads& uploads)
    : node_(node), uploads_(uploads), seen_(forgotten()) {
    if (const raft::DataDirectory* const directory = node.options.disk.directory) {
        is_due_ = !file_has_text(directory->files(), path(), erased_text(seen_));
        erased_ = is_due_ ? Indexes() : seen_;
    }
}

FileEraser::Indexes FileEraser::forgotten() const {
    Indexes indexes;
    for (const Replica* const replica : node_.stores.on_disk()) {
        if (const fsm::Index index = replica->summary().forgotten_index(); index != 0) {
            indexes[replica->id()] = index;
        }
    }
    return indexes;
}

void FileEraser::tick() {
    // A closed store counts until its files are gone.
    bool may_differ = std::exchange(had_closed_, node_.stores.has_closed()) || had_closed_;
    node_.stores.for_each_awake([&](const Replica& replica) {
        const auto seen = seen_.find(replica.id());
        may_differ = may_differ || replica.summary().forgotten_index() !=
                                       (seen == seen_.end() ? 0 : seen->second);
    });
    if (std::exchange(node_.state.may_have_missed_forget, false) ||
        (may_differ && forgotten() != seen_)) {
        seen_ = forgotten();
        is_due_ = true;
        uploads_.expire_early();
    }
    if (is_due_ && node_.options.disk.directory != nullptr && !std::exchange(is_running_, true)) {
        node_.procedures.spawn(run());
    }
}

Procedure<> FileEraser::run() {
    co_await save("unfinished\n");  // the store may be deleted before a restart
    co_await node_.procedures.sleep_until(next_round_ns_);
    const Indexes round = seen_;
    is_due_ = false;
    has_warned_ = false;
    began_ns_ = node_.procedures.now_ns();
    bool is_done = co_await replace_snapshots(round);
    if (is_done) {
        is_done = co_await purge_log();
    }
    if (is_done) {
        erased_ = round;
    }
    is_due_ = is_due_ || !is_done;
    if (!is_due_) {
        co_await save(erased_text(round));
        spdlog::info("erased the forgotten past from the log and the snapshots");
    }
    const auto pause_s = static_cast<std::int64_t>(node_.state.used.data_bytes / erase_bytes_per_s);
    next_round_ns_ =
        node_.procedures.now_ns() + std::max(node_.options.erase_pause_ns, pause_s * ns_per_s);
    is_running_ = false;
}

Procedure<bool> FileEraser::replace_snapshots(Indexes round) {
    Indexes waiting;  // the entry that each store's snapshot must include
    for (const auto& [id, index] : round) {
        if (Replica* const replica = node_.stores.replica_of(id);
            replica != nullptr && erased_[id] != index) {
            waiting[id] = replica->summary().applied_index();
            replica->snapshots().release_log_until(waiting[id]);
        }
    }
    // An entry can be applied before this node has written it, and must not reach the new log file.
    const auto is_ready = [this](const auto& each) {
        const Replica* const replica = node_.stores.replica_of(each.first);
        return replica == nullptr || std::min(replica->snapshots().last_index(),
                                              replica->core().log().stable_index()) >= each.second;
    };
    const auto has_failed = std::make_shared<bool>(false);
    while (!waiting.empty()) {
        const auto ready = std::ranges::find_if(waiting, is_ready);
        if (ready == waiting.end()) {
            if (!co_await keep_waiting()) {
                co_return false;
            }
        } else if (const HostedStore* const store =
                       node_.stores.find(waiting.extract(ready).key())) {
            const auto purge = [snapshots = store->snapshots(), has_failed] {
                *has_failed = !snapshots->purge_older() || *has_failed;
            };
            co_await node_.procedures.offload(node_.runner, purge);
        }
    }
    co_return !*has_failed;
}

Procedure<bool> FileEraser::purge_log() {
    node_.storage.purge_log(++purge_count_);
    node_.storage.check_log();
    while (co_await keep_waiting()) {
        const raft::OldEntries old = node_.storage.old_entries();
        if (old.finished_purge == purge_count_) {
            co_return true;
        }
        for (const auto& [id, last_index] : old.blocking_purge) {
            // A damaged store may need its entries for the repair. An entry that isn't applied may
            // be dropped, and an idle store would then never reach its index.
            Replica* const replica = node_.stores.replica_of(id);
            if (replica != nullptr && !replica->is_damaged() &&
                replica->summary().applied_index() >= last_index) {
                replica->snapshots().release_log_until(std::max<raft::Index>(last_index, 1));
            }
        }
    }
    co_return false;
}

Procedure<bool> FileEraser::keep_waiting() {
    co_await node_.procedures.sleep_until(node_.procedures.now_ns() + erase_poll_ns);
    const bool is_slow = node_.procedures.now_ns() - began_ns_ > slow_erase_ns;
    if (is_slow && !std::exchange(has_warned_, true)) {
        spdlog::warn(
            "the forgotten past is still in this node's files; check that the disk has space, and "
            "that no store is damaged or without a leader");
    }
    co_return !is_slow || !is_due_;
}

Procedure<> FileEraser::save(std::string text) {
    const auto write = [&files = node_.options.disk.directory->files(), file = path(),
                        text = std::move(text)] {
        if (const raft::IoResult<void> written = write_unsynced(files, file, text); !written) {
            spdlog::warn("can't write {}: {}; the next start repeats the erasure", file,
                         written.error().message());
        }
    };
    co_await node_.procedures.offload(node_.runner, write);
}

}  // namespace cairn::server
