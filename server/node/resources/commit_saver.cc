#include "server/node/resources/commit_saver.h"

#include <spdlog/spdlog.h>

namespace cairn::server {

void CommitSaver::tick(std::int64_t steady_ns) {
    const fsm::ClientAddresses& addresses = node_.metadata.catalog()->client_addresses();
    // A restart would miss a member's address or a leader, or couldn't authenticate anybody. The
    // files of a deleted store wait for its tombstone.
    const bool is_urgent = addresses != saved_addresses_ || tombstones() != saved_.tombstones;
    bool is_quiet = true;
    node_.stores.for_each_awake([&](const Replica& replica) {
        const raft::CommittedEntry now = replica.lineage().committed();
        const raft::CommittedEntry saved = saved_.committed[replica.id()];
        if (now.index > saved.index) {
            is_quiet = std::exchange(unsaved_[replica.id()], now.index) == now.index && is_quiet;
            is_urgent_ = is_urgent_ || now.term != saved.term ||
                         replica.tokens().changed_index() > saved.index;
        }
    });
    const bool has_news = has_failed_ || !unsaved_.empty();
    const std::int64_t interval_ns =
        node_.options.save_interval_ns / (is_quiet && !has_failed_ ? 10 : 1);
    const bool is_due =
        is_urgent || is_urgent_ || (has_news && steady_ns - saved_ns_ >= interval_ns);
    if (!is_due || is_saving_ || node_.options.disk.directory == nullptr) {
        return;
    }
    Positions positions = collect();
    const auto is_saved = std::make_shared<bool>();
    is_saving_ = node_.runner.run(
        [positions, is_saved, directory = node_.options.disk.directory] {
            *is_saved = positions.save(*directory);
        },
        [this, is_saved] {
            saved_tombstones_ = *is_saved ? saved_.tombstones : saved_tombstones_;
            is_saving_ = false;
            has_failed_ = !*is_saved;
        });
    if (is_saving_) {
        saved_ = std::move(positions);
        saved_addresses_ = addresses;
        saved_ns_ = steady_ns;
        unsaved_.clear();
        is_urgent_ = false;
    }
}

// The deletion must be in this node's log, because the tools compare the catalog with the files.
StoreSet::Tombstones CommitSaver::tombstones() const {
    StoreSet::Tombstones tombstones = node_.stores.tombstones();
    std::erase_if(tombstones, [this](const auto& each) {
        return !saved_tombstones_.contains(each.first) &&
               each.second > node_.metadata.core().log().stable_index();
    });
    return tombstones;
}

CommitSaver::Positions CommitSaver::collect() const {
    Positions positions;
    positions.tombstones = tombstones();
    for (const Replica* const replica : node_.stores.on_disk()) {
        positions.committed[replica->id()] = replica->lineage().committed();
        const auto [index, term] = replica->lineage().committed();
        if (raft::LogEnd{term, index} < replica->core().lost_end()) {
            positions.lost[replica->id()] = replica->core().lost_end();
        }
    }
    return positions;
}

bool CommitSaver::Positions::save(raft::DataDirectory& directory) const {
    if (const std::string error = directory.note_logs(committed, lost, tombstones);
        !error.empty()) {
        spdlog::warn("can't save the commit index in the data directory: {}", error);
        return false;
    }
    return true;
}

}  // namespace cairn::server
