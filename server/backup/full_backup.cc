#include "server/backup/full_backup.h"

#include <algorithm>
#include <memory>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/backup/file_sha256.h"
#include "server/backup/read_only_files.h"
#include "server/base/backup_trailer.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {
namespace {

// The first bytes of a file.
class FileBeginning final : public ReadOnlyFile {
 public:
    FileBeginning(raft::File& file, std::uint64_t bytes) : file_(file), bytes_(bytes) {}

    raft::IoResult<void> read_at(std::uint64_t offset, std::size_t bytes,
                                 std::string& out) override {
        const std::uint64_t left = bytes_ - std::min(offset, bytes_);
        return file_.read_at(offset, std::min<std::uint64_t>(bytes, left), out);
    }
    raft::IoResult<std::uint64_t> size() override { return bytes_; }

 private:
    raft::File& file_;
    const std::uint64_t bytes_;
};

// The backup in a file of `etcdctl snapshot save`; see backup_trailer.h.
class BackupBeforeTrailer final : public OneFileSystem {
 public:
    BackupBeforeTrailer(std::unique_ptr<raft::File> file, std::uint64_t file_bytes,
                        std::uint64_t backup_bytes)
        : file_(std::move(file)), file_bytes_(file_bytes), backup_bytes_(backup_bytes) {}

    // Returns null if the file has no trailer or can't be read. The caller then reads it as a plain
    // backup, which reports any error.
    static std::unique_ptr<BackupBeforeTrailer> find(raft::FileSystem& files,
                                                     const std::string& path) {
        auto file = files.open(path, OpenMode::read);
        if (!file) {
            return nullptr;
        }
        const raft::IoResult<std::uint64_t> size = (*file)->size();
        const std::optional<std::uint64_t> bytes =
            size ? bytes_before_trailer(**file) : std::nullopt;
        return bytes ? std::make_unique<BackupBeforeTrailer>(std::move(*file), *size, *bytes)
                     : nullptr;
    }

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string&, OpenMode) override {
        return std::unique_ptr<raft::File>(std::make_unique<FileBeginning>(*file_, backup_bytes_));
    }
    std::uint64_t file_bytes() const { return file_bytes_; }

    // Returns what is wrong, or an empty string.
    std::string check_sha256() {
        return check_appended_sha256(*file_, file_bytes_ - Sha256::digest_bytes);
    }

 private:
    const std::unique_ptr<raft::File> file_;
    const std::uint64_t file_bytes_;
    const std::uint64_t backup_bytes_;
};

// Describes a file that isn't a backup by its magic bytes. Returns an empty string if
// they are unknown.
std::string other_kind_of(raft::FileSystem& files, const std::string& path) {
    constexpr std::uint64_t magic_bytes = 262;  // tar's magic bytes end here
    const auto file = files.open(path, raft::FileSystem::OpenMode::read);
    if (!file) {
        return {};
    }
    const raft::IoResult<std::uint64_t> size = (*file)->size();
    std::string head;
    if (!size || !(*file)->read_at(0, std::min(*size, magic_bytes), head)) {
        return {};
    }
    for (const auto& [magic, tool] : {std::pair("\x1f\x8b", "gunzip"),
                                      {"\x28\xb5\x2f\xfd", "unzstd"},
                                      {"\xfd\x37zX", "unxz"},
                                      {"BZh", "bunzip2"},
                                      {"PK\x03\x04", "unzip"},
                                      {"\x04\x22\x4d\x18", "unlz4"},
                                      {"7z\xbc\xaf", "7z x"}}) {
        if (head.starts_with(magic)) {
            return fmt::format("the file is compressed; decompress it first, with {}", tool);
        }
    }
    if (head.size() == magic_bytes && head.ends_with("ustar")) {
        return "the file is an archive; unpack it first, with tar -xf";
    }
    if (head.starts_with('{')) {
        return "the file has JSON, such as an error or the output of cairn export, and is no "
               "backup";
    }
    return head.empty() ? "the file is empty" : "";
}

}  // namespace

std::optional<LoadedSnapshot> load_snapshot(
    raft::FileSystem& files, const std::string& path,
    const std::function<std::string(const raft::SnapshotMeta&)>& objection,
    raft::SnapshotFailure& failure) {
    const auto fail = [&](const std::string& detail, std::optional<std::uint64_t> offset) {
        failure = {raft::SnapshotError::damaged, detail, offset};
        return std::nullopt;
    };
    const std::unique_ptr<raft::SnapshotReader> reader =
        raft::SnapshotReader::open(files, path, failure);
    if (!reader) {
        return std::nullopt;
    }
    if (const std::string wrong = objection(reader->meta()); !wrong.empty()) {
        return fail(path + ": " + wrong, 0);
    }
    if (const raft::IoResult<void> verified = reader->verify(); !verified) {
        return fail(reader->damage().empty()
                        ? path + ": can't be read: " + verified.error().message()
                        : reader->damage(),
                    reader->damage_offset());
    }
    fsm::LoadFailure unloadable;
    std::optional<fsm::StateMachine> state = load_state_machine(*reader, unloadable);
    if (!state) {
        return fail(path + ": can't load the values: " + unloadable.text, std::nullopt);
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
    const auto objection = [](const raft::SnapshotMeta& meta) {
        return meta.last_included_index <= raft::index_max ? "" : "not a Cairn backup";
    };
    raft::SnapshotFailure failure;
    const std::unique_ptr<BackupBeforeTrailer> inner = BackupBeforeTrailer::find(files, path);
    if (const std::string damage = inner ? inner->check_sha256() : ""; !damage.empty()) {
        return Error::damaged(path + ": " + damage);
    }
    std::optional<LoadedSnapshot> backup =
        load_snapshot(inner ? *inner : files, path, objection, failure);
    if (!backup) {
        const std::string kind = other_kind_of(files, path);
        return Error::damaged(kind.empty() ? failure.detail : path + ": " + kind);
    }
    if (inner) {
        backup->file_bytes = inner->file_bytes();
    }
    return *std::move(backup);
}

}  // namespace cairn::server
