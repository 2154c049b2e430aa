#include "server/client/backup/store_image.h"

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <utility>

#include <sys/statvfs.h>
#include <unistd.h>

#include "fsm/snapshot_format.h"
#include "server/base/byte_size.h"
#include "server/client/backup/backup.h"
#include "server/client/files/descriptor.h"
#include "server/client/terminal/output.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::client {
namespace {

constexpr const char* temporary_file_failure = "can't write a temporary file in TMPDIR";

// If the result isn't open, errno says why.
Descriptor open_unnamed_file() {
    std::error_code error;
    std::string path = std::filesystem::temp_directory_path(error) / "cairn.XXXXXX";
    errno = error.value();
    Descriptor file(error ? -1 : ::mkstemp(path.data()));
    if (file.is_open()) {
        ::unlink(path.c_str());
    }
    return file;
}

Response<StoreImage> image_failure(std::string reason) {
    return {Asked{.verdict = {.exit_status = exit_refused, .reason = std::move(reason)}}};
}

Response<StoreImage> read_image(const Descriptor& file, const Downloaded& download) {
    const std::string path = "/proc/self/fd/" + std::to_string(file.get());
    raft::FileSystem& files = raft::posix_file_system();
    auto reopened = files.open(path, raft::FileSystem::OpenMode::read);
    raft::SnapshotFailure unreadable;
    const auto reader = raft::SnapshotReader::open(files, path, unreadable);
    if (!reopened || !reader) {
        return image_failure("can't read the backup: " +
                             (reopened ? unreadable.detail : reopened.error().message()));
    }
    fsm::LoadFailure invalid;
    const std::optional<fsm::StateMachine> state = server::load_state_machine(*reader, invalid);
    if (!state) {
        return image_failure("can't read the backup: " + invalid.text);
    }
    return {download.asked, {*std::move(reopened), download.bytes, content_digest(*state)}};
}

}  // namespace

std::uint64_t content_digest(const fsm::StateMachine& state) {
    fsm::Digest digest;
    for (const fsm::Stored& stored : state.values()) {
        digest.add(stored.name());
        digest.add(stored.bytes().or_empty());
        digest.add(stored.lease().or_empty());
        digest.add(stored.index());
        digest.add(stored.create_index());
        digest.add(stored.overwrites());
        digest.add(stored.deadline_ns() == 0 ? 0U : 1U);  // each new leader restarts etcd's leases
    }
    for (const fsm::Token* const token : state.tokens()->tokens()) {
        if (token->deadline_ns == 0) {
            digest.add(token->hash);
            digest.add(token->certificate);
        }
    }
    return digest.value();
}

std::string check_temporary_space(std::uint64_t bytes) {
    const Descriptor file = open_unnamed_file();
    struct statvfs space{};
    if (!file.is_open() || ::fstatvfs(file.get(), &space) != 0) {
        return system_error(temporary_file_failure);
    }
    // Some file systems report no size at all.
    return space.f_blocks == 0 || space.f_bavail * space.f_frsize >= bytes
               ? ""
               : "this machine needs " + server::byte_size_text(bytes) +
                     " for a temporary file; set TMPDIR to a larger disk";
}

Response<StoreImage> download_image(const std::string& store, Session session) {
    session.endpoints.client().choose_store(store);
    for (session.endpoints.begin();;) {
        const Descriptor file = open_unnamed_file();
        if (!file.is_open()) {
            return image_failure(system_error(temporary_file_failure));
        }
        Downloaded download = download_backup({{}, fsm::latest_version}, file.get(), session);
        if (download.write_error != 0) {
            errno = download.write_error;
            return image_failure(system_error(temporary_file_failure));
        }
        if (download.asked.verdict.exit_status == exit_done) {
            return read_image(file, download);
        }
        if (!download.asked.verdict.again || !session.endpoints.next(download.asked)) {
            return {download.asked};
        }
    }
}

}  // namespace cairn::client
