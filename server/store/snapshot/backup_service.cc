#include "server/store/snapshot/backup_service.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/base/duration.h"

namespace cairn::server {
namespace {

constexpr std::size_t open_backups_max = 2;
constexpr std::size_t pieces_per_check = 16;  // verified by one job
constexpr std::int64_t piece_timeout_ns = 60 * ns_per_s;

// For File::error, which is empty after a success.
std::string file_error_of(const Expected<>& result) {
    return result ? "" : result.error().text;
}

}  // namespace

BackupService::BackupService(SnapshotService& snapshots, const SnapshotDependencies& dependencies,
                             std::uint64_t cluster_id, const NodePermits& permits)
    : snapshots_(snapshots),
      context_(dependencies),
      cluster_id_(cluster_id),
      permits_(permits.backups) {}

void BackupService::open(AskedPointer<CreateBackup> asked) {
    if (backups_.size() >= open_backups_max) {
        return answer(asked, Failure::overloaded);
    }
    const auto backup = backups_.insert(backups_.end(), {.creating = asked,
                                                         .deadline_ns = asked->deadline_ns,
                                                         .progress = snapshots_.written_slices()});
    context_.procedures.spawn(run(backup), [backup] { fail(*backup, Failure::draining); });
}

Procedure<> BackupService::run(std::list<Backup>::iterator backup) {
    Semaphore::Permit permit;
    co_await context_.procedures.until(
        [&] { return !backup->creating || permits_.try_acquire(permit); });
    for (bool has_restarted = false; backup->creating;) {
        const auto [index, error] = *co_await next_snapshot();
        if (index == 0 && !error.empty()) {
            co_await send_from_memory(*backup);
        } else if (index == 0) {
            fail(*backup, Failure::disk_error, "this node has no data yet");
        } else if (co_await check(*backup)) {
            hand_out(*backup);
            co_await send(*backup);
        } else if (backup->creating && std::exchange(has_restarted, true)) {
            spdlog::error("{}can't create a backup: {}", snapshots_.log_prefix,
                          backup->file->error);
            fail(*backup, Failure::disk_error, backup->file->error);
        }
    }
    co_await context_.procedures.offload(context_.runner, [file = backup->file] { *file = {}; });
    backups_.erase(backup);
}

Procedure<std::optional<BackupService::Taken>> BackupService::next_snapshot(
    std::int64_t deadline_ns) {
    const auto taken = std::make_shared<std::optional<Taken>>();
    snapshots_.take(
        [taken](raft::Index index, const std::string& error) { *taken = {index, error}; });
    co_await context_.procedures.until([&] { return taken->has_value(); }, deadline_ns);
    co_return *taken;
}

// Verifies the whole file, so that a damaged one is an error and not a partial download.
Procedure<bool> BackupService::check(Backup& backup) {
    const std::shared_ptr<File> file = backup.file;
    while (backup.creating && !(file->reader && file->reader->is_prepared())) {
        co_await context_.procedures.offload(context_.runner,
                                             [=, files = context_.files] { file->check(*files); });
        if (!file->error.empty()) {
            snapshots_.on_damaged(file->error);
            co_return false;
        }
        backup.checked_pieces += pieces_per_check;
    }
    co_return backup.creating != nullptr;
}

void BackupService::File::check(raft::SnapshotStore& store) {
    if (!reader) {
        raft::SnapshotFailure failure;
        reader = std::make_unique<BackupDownload>(store.open_latest(failure));
        error = failure.detail;
    }
    for (std::size_t steps = pieces_per_check; steps > 0 && error.empty() && !reader->is_prepared();
         --steps) {
        error = file_error_of(reader->prepare());
    }
    if (!error.empty()) {
        reader.reset();
    }
}

Procedure<> BackupService::send_from_memory(Backup& backup) {
    co_await context_.procedures.until([&] {
        if (backup.creating && !backup.memory) {
            backup.memory = snapshots_.take_in_memory();
        }
        return !backup.creating || backup.memory;
    });
    if (!backup.creating) {
        co_return;
    }
    spdlog::warn(
        "{}making a backup from memory, because no snapshot can be written; snapshots wait until "
        "it is downloaded",
        snapshots_.log_prefix);
    File& file = *backup.file;
    file = {std::make_unique<BackupDownload>(backup.memory), {}, {}};
    while (backup.creating && file.error.empty() && !file.reader->is_prepared()) {
        co_await await_memory(backup);
        file.error = file_error_of(file.reader->prepare());
        ++backup.checked_pieces;
    }
    if (!file.error.empty()) {
        fail(backup, Failure::disk_error, file.error);
    } else if (backup.creating) {
        hand_out(backup);
        co_await send(backup);
    }
    file = {};
    backup.memory.reset();
}

Procedure<> BackupService::await_memory(const Backup& backup) {
    co_await context_.procedures.next_turn();
    co_await context_.procedures.until([&] { return backup.memory->is_ready(); });
}

void BackupService::hand_out(Backup& backup) const {
    const BackupDownload& reader = *backup.file->reader;
    backup.creating->served.index = reader.index();
    backup.creating->answer = std::make_shared<Download>(
        cluster_id_, reader.index(), reader.bytes(), reader.crc(), reader.piece_count());
    backup.download = backup.creating->answer;
    answer(backup.creating);
}

Procedure<> BackupService::send(Backup& backup) {
    const std::shared_ptr<File> file = backup.file;
    const auto has_news = [&] { return backup.reading || backup.download.expired(); };
    while (co_await context_.procedures.until(has_news)) {
        if (!backup.reading) {
            break;
        }
        const std::uint64_t number = backup.reading->query.number;
        const auto read_piece = [file, number] {
            file->error = file_error_of(file->reader->read_piece(number, file->piece));
        };
        if (backup.memory) {
            co_await await_memory(backup);
            read_piece();
        } else {
            co_await context_.procedures.offload(context_.runner, read_piece);
        }
        if (!file->error.empty()) {
            if (!backup.memory) {
                snapshots_.on_damaged(file->error);
            }
            spdlog::error("{}can't create a backup: {}", snapshots_.log_prefix, file->error);
            fail(backup, Failure::disk_error, file->error);
        } else if (backup.reading) {
            backup.reading->answer = std::move(file->piece);
            answer(backup.reading);
        }
    }
}

void BackupService::read(AskedPointer<ReadPiece> asked, std::int64_t now_ns) {
    const auto found = std::ranges::find_if(backups_, [&](const Backup& backup) {
        return !backup.reading && asked->query.download &&
               backup.download.lock() == asked->query.download;
    });
    if (found == backups_.end()) {
        return answer(asked, Failure::interrupted);
    }
    found->deadline_ns = now_ns + piece_timeout_ns;
    found->reading = std::move(asked);
}

void BackupService::take_snapshot(const AskedPointer<TakeSnapshot>& asked) {
    context_.procedures.spawn(run(asked),
                              [asked = asked]() mutable { answer(asked, Failure::draining); });
}

Procedure<> BackupService::run(AskedPointer<TakeSnapshot> asked) {
    const std::optional<Taken> taken = co_await next_snapshot(asked->deadline_ns);
    if (!taken) {
        co_return answer(asked, Failure::unknown);
    }
    asked->answer.index = taken->index;
    asked->error = taken->error;
    answer(asked, taken->error.empty() ? Failure::none : Failure::disk_error);
}

void BackupService::turn() {
    for (Backup& backup : backups_) {
        watch_deadline(backup);
    }
}

std::int64_t BackupService::next_turn_ns() const {
    std::int64_t next_ns = next_turn::never;
    for (const Backup& backup : backups_) {
        if (backup.creating || backup.reading) {
            next_ns = std::min(next_ns, backup.deadline_ns);
        }
    }
    return next_ns;
}

void BackupService::watch_deadline(Backup& backup) {
    if ((!backup.creating && !backup.reading) ||
        context_.procedures.now_ns() < backup.deadline_ns) {
        return;
    }
    const std::uint64_t progress = snapshots_.written_slices() + backup.checked_pieces;
    if (backup.creating && std::exchange(backup.progress, progress) != progress) {
        backup.deadline_ns = context_.procedures.now_ns() + backup.creating->timeout_ms * ns_per_ms;
    } else {
        fail(backup, Failure::timeout);
    }
}

void BackupService::fail(Backup& backup, Failure failure, const std::string& error) {
    const auto refuse = [&](auto& asked) {
        if (asked) {
            asked->error = error;
            answer(asked, failure);
        }
    };
    backup.download.reset();
    refuse(backup.creating);
    refuse(backup.reading);
}

}  // namespace cairn::server
