#include "server/client/backup/temporary_backup.h"

#include <cerrno>
#include <utility>

#include <sys/statvfs.h>

#include "raft/base/descriptor.h"
#include "server/base/byte_size.h"
#include "server/base/temporary_file.h"
#include "server/client/backup/backup.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

constexpr const char* temporary_file_failure = "can't write a temporary file in TMPDIR";

Response<TemporaryBackup> local_backup_failure(std::string reason) {
    return {Asked{.verdict = {.exit_status = exit_refused, .reason = std::move(reason)}}};
}

Response<TemporaryBackup> reopen_backup(const Descriptor& file, const Downloaded& download) {
    const std::string path = "/proc/self/fd/" + std::to_string(file.get());
    auto reopened = raft::posix_file_system().open(path, raft::FileSystem::OpenMode::read);
    if (!reopened) {
        return local_backup_failure("can't read the backup: " + reopened.error().message());
    }
    return {download.asked, {*std::move(reopened), download.bytes}};
}

}  // namespace

void check_temporary_space(std::uint64_t bytes) {
    const Descriptor file = server::create_unnamed_file();
    struct statvfs space{};
    if (!file.is_open() || ::fstatvfs(file.get(), &space) != 0) {
        throw Failure(system_error(temporary_file_failure));
    }
    // Some file systems report no size at all.
    if (space.f_blocks != 0 && space.f_bavail * space.f_frsize < bytes) {
        throw Failure("this machine needs " + server::byte_size_text(bytes) +
                      " for a temporary file, but has " +
                      server::byte_size_text(space.f_bavail * space.f_frsize) +
                      "; set TMPDIR to a larger disk");
    }
}

Response<TemporaryBackup> download_temporary_backup(const std::string& store, Session session,
                                                    const std::function<void()>& on_progress) {
    session.endpoints.client().choose_store(store);
    for (session.endpoints.begin();;) {
        const Descriptor file = server::create_unnamed_file();
        if (!file.is_open()) {
            return local_backup_failure(system_error(temporary_file_failure));
        }
        Downloaded download = download_backup({}, file.get(), session, on_progress);
        if (download.write_error != 0) {
            errno = download.write_error;
            return local_backup_failure(system_error(temporary_file_failure));
        }
        if (download.asked.verdict.exit_status == exit_done) {
            return reopen_backup(file, download);
        }
        if (!download.asked.verdict.again || !session.endpoints.next(download.asked)) {
            return {download.asked};
        }
    }
}

}  // namespace cairn::client
