#include "server/tools/restore.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/state_editor.h"
#include "raft/disk/data_directory.h"
#include "server/base/backup_trailer.h"
#include "server/base/progress_line.h"
#include "server/node/stored_data.h"
#include "server/store/snapshot/new_cluster.h"
#include "server/tools/file_sha256.h"
#include "server/tools/read_only_files.h"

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

ClusterBeginning restored_store_beginning(ClusterBeginning beginning, fsm::StoreId id,
                                          const raft::SnapshotMeta& meta) {
    beginning.store = id;
    beginning.last = {meta.last_included_index, meta.last_included_term,
                      meta.last_included_stamp_ns};
    beginning.term = meta.last_included_term;
    beginning.snapshot_salt += id;
    for (raft::Member& member : beginning.configuration.details) {
        member.address.clear();  // only the default store has addresses
    }
    return beginning;
}

}  // namespace

std::optional<std::uint64_t> bytes_before_trailer(raft::File& file) {
    const raft::IoResult<std::uint64_t> size = file.size();
    std::string end;
    if (!size || *size < backup_trailer_end_bytes ||
        !file.read_at(*size - backup_trailer_end_bytes, backup_trailer_end_bytes, end)) {
        return std::nullopt;
    }
    return backup_bytes_before_trailer(*size, end);
}

std::optional<LoadedSnapshot> read_backup(raft::FileSystem& files, const std::string& path,
                                          std::string& error) {
    const auto objection = [](const raft::SnapshotMeta& meta) {
        return meta.last_included_index <= raft::index_max ? "" : "not a Cairn backup";
    };
    raft::SnapshotFailure failure;
    const std::unique_ptr<BackupBeforeTrailer> inner = BackupBeforeTrailer::find(files, path);
    if (const std::string damage = inner ? inner->check_sha256() : ""; !damage.empty()) {
        error = path + ": " + damage;
        return std::nullopt;
    }
    std::optional<LoadedSnapshot> backup =
        load_snapshot(inner ? *inner : files, path, objection, failure);
    if (backup && inner) {
        backup->file_bytes = inner->file_bytes();
    }
    const std::string kind = backup ? "" : other_kind_of(files, path);
    error = kind.empty() ? failure.detail : path + ": " + kind;
    return backup;
}

std::uint64_t restored_cluster_id(const InitialCluster& founders, const raft::SnapshotMeta& meta,
                                  const raft::SnapshotContent& content, bool has_tokens) {
    std::string text = has_tokens ? "restored with tokens " : "restored ";
    // Releases restore to their own cluster version, so their results must not form one cluster.
    for (const std::uint64_t number :
         {std::uint64_t{fsm::latest_version}, meta.cluster_id, meta.last_included_index,
          meta.last_included_term, content.bytes, std::uint64_t{content.crc}}) {
        for (int shift = 0; shift < 64; shift += 8) {
            text += static_cast<char>(number >> shift);
        }
    }
    return cluster_id_of(text + initial_cluster_text(founders));
}

raft::SnapshotContent content_with_stores(raft::SnapshotContent content,
                                          const std::map<fsm::StoreId, LoadedSnapshot>& stores) {
    for (const auto& [id, store] : stores) {
        content.bytes =
            cluster_id_of(fmt::format("{} {} {} {}", content.bytes, id,
                                      store.meta.last_included_index, store.state.digest()));
    }
    return content;
}

std::string restore_backup(raft::FileSystem& files, const std::string& directory,
                           LoadedSnapshot backup, raft::NodeId id, const InitialCluster& founders,
                           const RestoreNumbers& numbers, const raft::WalOptions& log_sizes,
                           std::map<fsm::StoreId, LoadedSnapshot> stores) {
    raft::Configuration configuration;
    std::vector<std::pair<raft::NodeId, std::string>> members;
    for (const InitialMember& founder : founders) {
        configuration.voters.push_back(founder.id);
        configuration.details.push_back({founder.id, founder.raft.text(), 0, false});
        members.emplace_back(founder.id, founder.raft.text());
    }
    fsm::StateEditor(backup.state).remove_stores([&stores](const fsm::StoreEntry& store) {
        return !stores.contains(store.id);
    });
    fsm::StateEditor(backup.state).raise_to_latest_version();
    fsm::StateEditor(backup.state).add_ancestor(backup.meta.configuration.founding_id);
    fsm::StateEditor(backup.state).set_store_name("");
    fsm::StateEditor(backup.state).set_suspension({});
    // A store's tokens lack the cluster's administrators, and must not gain their rights.
    if (backup.state.tokens()->is_of_store()) {
        fsm::StateEditor(backup.state).remove_tokens();
    }
    const raft::SnapshotMeta& meta = backup.meta;
    const bool has_tokens = !backup.state.tokens()->empty();
    const raft::LogPosition last{meta.last_included_index, meta.last_included_term,
                                 meta.last_included_stamp_ns};
    const raft::Identity identity{
        .cluster_id = restored_cluster_id(founders, meta, backup.content, has_tokens),
        .node_id = id,
        .disk_id = numbers.disk_id,
        .has_log = true,
        .committed = {{fsm::default_store_id, inherited_entry(last)}},
        .founders = members,
        .members = members};
    const ClusterBeginning beginning{.cluster_id = identity.cluster_id,
                                     .node_id = id,
                                     .last = last,
                                     .term = meta.last_included_term,
                                     .configuration = std::move(configuration),
                                     .snapshot_salt = numbers.snapshot_salt,
                                     .log_salt = numbers.log_salt};
    std::vector<ClusterBeginning> beginnings;
    for (auto& [store_id, store] : stores) {
        beginnings.push_back(restored_store_beginning(beginning, store_id, store.meta));
        const ProgressLine progress("writing store", beginnings.size(), stores.size());
        fsm::StateEditor(store.state).remove_stores([](const fsm::StoreEntry& /*store*/) {
            return true;
        });  // thaws it
        if (store.state.is_suspended()) {
            fsm::StateEditor(store.state).raise_to_latest_version();
        }
        fsm::StateEditor(store.state).forget_history();
        std::string error = write_first_snapshot(
            files, raft::snapshot_directory_of(store_directory_of(directory, store_id)),
            beginnings.back(), store.state);
        if (!error.empty()) {
            return error;
        }
    }
    const std::string error = write_cluster_beginning(
        files, raft::snapshot_directory_of(directory), raft::wal_directory_of(directory), beginning,
        std::move(backup.state), log_sizes, beginnings);
    return error.empty() ? raft::write_identity(files, directory, identity) : error;
}

}  // namespace cairn::server
