#include "server/backup/full_backup.h"

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/backup/file_sha256.h"
#include "server/backup/read_only_files.h"
#include "server/base/backup_trailer.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {
namespace {

// Describes a file that isn't a backup by its magic bytes. Returns none if they are unknown.
std::optional<std::string> other_kind_of(raft::FileSystem& files, const std::string& path) {
    constexpr std::uint64_t magic_bytes = 262;  // tar's magic bytes end here
    const raft::IoResult<std::string> head = raft::read_file_head(files, path, magic_bytes);
    if (!head) {
        return std::nullopt;
    }
    for (const auto& [magic, tool] : {std::pair("\x1f\x8b", "gunzip"),
                                      {"\x28\xb5\x2f\xfd", "unzstd"},
                                      {"\xfd\x37zX", "unxz"},
                                      {"BZh", "bunzip2"},
                                      {"PK\x03\x04", "unzip"},
                                      {"\x04\x22\x4d\x18", "unlz4"},
                                      {"7z\xbc\xaf", "7z x"}}) {
        if (head->starts_with(magic)) {
            return fmt::format("the file is compressed; decompress it first, with {}", tool);
        }
    }
    if (head->size() == magic_bytes && head->ends_with("ustar")) {
        return "the file is an archive; unpack it first, with tar -xf";
    }
    if (head->starts_with('{')) {
        return "the file has JSON, such as an error or the output of cairn export, and is no "
               "backup";
    }
    if (head->empty()) {
        return "the file is empty";
    }
    return std::nullopt;
}

// Reads a backup that has no trailer (backup_trailer.h).
Expected<LoadedSnapshot> read_bare_backup(raft::FileSystem& files, const std::string& path) {
    const auto check_meta = [](const raft::SnapshotMeta& meta) {
        return meta.last_included_index <= raft::index_max ? Expected<>()
                                                           : Error::damaged("not a Cairn backup");
    };
    auto backup = load_snapshot(files, path, check_meta);
    if (!backup) {
        const std::optional<std::string> kind = other_kind_of(files, path);
        return Error::damaged(kind ? path + ": " + *kind : backup.error().detail);
    }
    return *std::move(backup);
}

}  // namespace

boost::system::result<LoadedSnapshot, raft::SnapshotFailure> load_snapshot(
    raft::FileSystem& files, const std::string& path,
    const std::function<Expected<>(const raft::SnapshotMeta&)>& check_meta) {
    const auto fail = [](const std::string& detail, std::optional<std::uint64_t> offset) {
        return raft::SnapshotFailure{raft::SnapshotError::damaged, detail, offset};
    };
    raft::SnapshotFailure failure;
    const std::unique_ptr<raft::SnapshotReader> reader =
        raft::SnapshotReader::open(files, path, failure);
    if (!reader) {
        return failure;
    }
    if (const Expected<> checked = check_meta(reader->meta()); !checked) {
        return fail(path + ": " + checked.error().text, 0);
    }
    if (const raft::IoResult<void> verified = reader->verify(); !verified) {
        return fail(reader->damage().empty()
                        ? path + ": can't be read: " + verified.error().message()
                        : reader->damage(),
                    reader->damage_offset());
    }
    Expected<fsm::StateMachine> state = load_state_machine(*reader);
    if (!state) {
        return fail(path + ": can't load the values: " + state.error().text, std::nullopt);
    }
    return LoadedSnapshot{reader->meta(), reader->content(), reader->file_bytes(),
                          *std::move(state)};
}

std::optional<std::uint64_t> bytes_before_trailer(raft::File& file) {
    const raft::IoResult<std::uint64_t> size = file.size();
    std::string end;
    if (!size || *size < backup_trailer_end_bytes ||
        !file.read_at(*size - backup_trailer_end_bytes, backup_trailer_end_bytes, end)) {
        return std::nullopt;
    }
    return backup_bytes_before_trailer(*size, end);
}

Expected<LoadedSnapshot> read_backup(raft::FileSystem& files, const std::string& path) {
    const auto file = files.open(path, raft::FileSystem::OpenMode::read);
    const raft::IoResult<std::uint64_t> size = file ? (*file)->size() : file.error();
    const std::optional<std::uint64_t> bytes = size ? bytes_before_trailer(**file) : std::nullopt;
    if (!bytes) {
        return read_bare_backup(files, path);  // which also reports a file that can't be read
    }
    if (const auto hash = check_appended_sha256(**file, *size - Sha256::digest_bytes); !hash) {
        return Error::damaged(path + ": " + hash.error().text);
    }
    OneFileSystem beginning(*bytes, std::bind_front(&raft::File::read_at, file->get()));
    Expected<LoadedSnapshot> backup = read_bare_backup(beginning, path);
    if (backup) {
        backup->file_bytes = *size;
    }
    return backup;
}

}  // namespace cairn::server
