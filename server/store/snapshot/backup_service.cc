#include "server/store/snapshot/backup_service.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "raft/base/crc32c.h"
#include "server/base/duration.h"

namespace cairn::server {

BackupService::BackupService(SnapshotService& snapshots, SnapshotRunner& runner,
                             const BackupLimits& limits, std::uint64_t cluster_id,
                             std::function<void()> request_turn)
    : snapshots_(snapshots),
      runner_(runner),
      limits_(limits),
      cluster_id_(cluster_id),
      request_turn_(std::move(request_turn)) {}

void BackupService::open(AskedPointer<CreateBackup> asked, raft::Index needed_index) {
    if (backups_.size() >= limits_.backups_max) {
        answer(asked, Failure::overloaded);
        return;
    }
    const Shared& backup = backups_.emplace_back(std::make_shared<Backup>());
    backup->needed_index = needed_index;
    backup->deadline_ns = asked->deadline_ns;
    backup->progress = snapshots_.written_slices();
    backup->creating = std::move(asked);
    advance(backup);
}

void BackupService::read(AskedPointer<ReadPiece> asked, std::int64_t now_ns) {
    const auto found = std::ranges::find_if(backups_, [&](const Shared& backup) {
        return backup->stage == Stage::ready && !backup->reading && asked->query.download &&
               backup->download.lock() == asked->query.download;
    });
    if (found == backups_.end()) {
        answer(asked, Failure::interrupted);
        return;
    }
    (*found)->deadline_ns = now_ns + limits_.piece_ns;
    (*found)->reading = std::move(asked);
    advance(*found);
}

void BackupService::turn(std::int64_t now_ns) {
    now_ns_ = now_ns;
    for (const Shared& backup : backups_) {
        watch_deadline(*backup);
        if (backup->stage == Stage::ready && !backup->reading && backup->download.expired()) {
            backup->stage = Stage::over;
        }
        advance(backup);
    }
    std::erase_if(backups_, [this](const Shared& backup) { return close(backup); });
}

void BackupService::stop() {
    for (const Shared& backup : backups_) {
        fail(*backup, Failure::draining);
    }
}

void BackupService::watch_deadline(Backup& backup) {
    if ((!backup.creating && !backup.reading) || now_ns_ < backup.deadline_ns) {
        return;
    }
    const std::uint64_t progress = snapshots_.written_slices() + backup.checked_pieces;
    if (backup.creating && progress != backup.progress) {
        backup.progress = progress;
        backup.deadline_ns = now_ns_ + backup.creating->timeout_ms * ns_per_ms;
        return;
    }
    fail(backup, Failure::timeout);
}

void BackupService::advance(const Shared& backup) {
    if (backup->busy) {
        return;
    }
    if (backup->stage == Stage::snapshot) {
        take_snapshot(backup);
    } else if (backup->stage == Stage::checking) {
        check_pieces(backup);
    } else if (backup->stage == Stage::ready && backup->reading) {
        read_piece(backup);
    }
}

void BackupService::take_snapshot(const Shared& backup) {
    backup->busy = true;
    snapshots_.take([this, backup](raft::Index index, const std::string& error) {
        backup->busy = false;
        if (backup->stage == Stage::over) {
            return;
        }
        if (index == 0) {
            fail(*backup, Failure::disk_error, error.empty() ? "this node has no data yet" : error);
        } else if (index >= backup->needed_index) {
            backup->stage = Stage::checking;
        }
        // Else this snapshot began before the request: the next turn asks for another.
        request_turn_();
    });
}

void BackupService::run(const Shared& backup, std::function<std::string(raft::SnapshotStore&)> work,
                        std::function<void()> done) {
    backup->busy = runner_.run([backup, work = std::move(work)](
                                   raft::SnapshotStore& store) { backup->error = work(store); },
                               [this, backup, done = std::move(done)] {
                                   backup->busy = false;
                                   if (backup->stage != Stage::over && backup->error.empty()) {
                                       done();
                                   } else if (backup->stage != Stage::over) {
                                       on_unreadable(*backup);
                                   }
                                   request_turn_();
                               });
}

// Until the download has begun, a backup can start over with a new snapshot.
void BackupService::on_unreadable(Backup& backup) {
    snapshots_.on_damaged(backup.error);
    if (backup.stage == Stage::checking && !std::exchange(backup.has_restarted, true)) {
        backup.stage = Stage::snapshot;
        backup.checked_pieces = 0;
        return;
    }
    spdlog::error("can't create a backup: {}", backup.error);
    fail(backup, Failure::disk_error, backup.error);
}

// Verifies the whole file, so that a damaged one is an error and not a partial download.
void BackupService::check_pieces(const Shared& backup) {
    run(
        backup,
        [backup, first = backup->checked_pieces,
         count = limits_.pieces_per_check](raft::SnapshotStore& store) -> std::string {
            if (first == 0) {
                backup->crc = 0;
                raft::SnapshotFailure failure;
                backup->reader = store.open_latest(failure);
                if (!backup->reader) {
                    return failure.detail;
                }
            }
            const std::uint64_t end = std::min(first + count, backup->reader->piece_count());
            for (std::uint64_t number = first; number < end; ++number) {
                if (const auto read = backup->reader->read_piece(number, backup->piece); !read) {
                    return error_text(read, *backup->reader);
                }
                backup->crc = raft::crc32c(backup->piece, backup->crc);
            }
            return {};
        },
        [this, backup] {
            backup->checked_pieces += limits_.pieces_per_check;
            if (backup->checked_pieces < backup->reader->piece_count()) {
                advance(backup);
            } else {
                hand_out(*backup);
            }
        });
}

void BackupService::hand_out(Backup& backup) {
    auto download = std::make_shared<Download>();
    download->cluster_id = cluster_id_;
    download->index = backup.reader->meta().last_included_index;
    download->bytes = backup.reader->file_bytes();
    download->crc = backup.crc;
    download->piece_count = backup.reader->piece_count();
    backup.download = download;
    backup.stage = Stage::ready;
    if (backup.creating) {
        backup.creating->served.index = download->index;
        backup.creating->answer = std::move(download);
        answer(backup.creating);
    }
}

void BackupService::read_piece(const Shared& backup) {
    run(
        backup,
        [backup, number = backup->reading->query.number](raft::SnapshotStore&) {
            return error_text(backup->reader->read_piece(number, backup->piece), *backup->reader);
        },
        [this, backup] {
            if (backup->reading) {
                if (backup->reading->query.number + 1 == backup->reader->piece_count()) {
                    note_backed_up();
                }
                backup->reading->answer = std::move(backup->piece);
                answer(backup->reading);
            }
        });
}

void BackupService::fail(Backup& backup, Failure failure, const std::string& error) {
    backup.stage = Stage::over;
    const auto refuse = [&](auto& asked) {
        if (asked) {
            asked->error = error;
            answer(asked, failure);
            request_turn_();
        }
    };
    refuse(backup.creating);
    refuse(backup.reading);
}

// The snapshot thread also closes the file.
bool BackupService::close(const Shared& backup) {
    if (backup->stage != Stage::over || backup->busy) {
        return false;
    }
    return !backup->reader ||
           runner_.run([backup](raft::SnapshotStore&) { backup->reader = nullptr; }, [] {});
}

}  // namespace cairn::server
