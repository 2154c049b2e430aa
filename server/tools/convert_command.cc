#include "server/tools/convert_command.h"

#include <cerrno>
#include <filesystem>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "raft/disk/file_system.h"
#include "server/backup/backup_directory.h"
#include "server/backup/backup_layout.h"
#include "server/backup/stores.h"
#include "server/base/atomic_file.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/tools/etcd_snapshot.h"
#include "server/tools/rclone.h"
#include "server/tools/remote_backup.h"
#include "server/tools/restore_source.h"
#include "server/tools/tool_output.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

Expected<> check_convert_output(const ConvertOptions& options) {
    if (is_remote_path(options.output) &&
        has_rclone_remote(options.output.substr(0, options.output.find_first_of(":,")))) {
        return Error::invalid(
            "OUT: can't be in a remote; write a local file, and copy it with rclone");
    }
    std::error_code unknown;  // the conversion reports a path that it can't use
    const auto status = std::filesystem::symlink_status(options.output, unknown);
    if (options.output == "-" ||
        (std::filesystem::exists(status) && !std::filesystem::is_regular_file(status))) {
        return Error::invalid("OUT: " + in_quotes(options.output, 1000) + " is not a regular file");
    }
    return std::filesystem::equivalent(options.backup, options.output, unknown)
               ? Error::invalid("OUT: this is the backup itself; choose another file")
               : Expected<>();
}

raft::IoResult<EtcdSnapshotSummary> save_etcd_snapshot(const fsm::StateMachine& state,
                                                       const std::string& path) {
    AtomicFile output(path, fmt::format("{}.{:08x}", path, random_number() >> 32U));
    if (!output.open()) {
        return boost::system::error_code(errno, boost::system::system_category());
    }
    RAFT_RETURN_IF_FAILED(raft::give_to_owner_of_parent(output.temporary_path()));
    const auto file = raft::posix_file_system().open(output.temporary_path(),
                                                     raft::FileSystem::OpenMode::read_write);
    RAFT_RETURN_IF_FAILED(file);
    raft::IoResult<EtcdSnapshotSummary> summary = write_etcd_snapshot(state, **file);
    if (summary && !output.publish()) {
        return boost::system::error_code(errno, boost::system::system_category());
    }
    return summary;
}

}  // namespace

Expected<int> run_convert(const ConvertOptions& options) {
    RAFT_RETURN_IF_FAILED(check_convert_output(options));
    const Expected<RestoreSource> read = read_restore_source(
        {options.backup, options.to, options.store.empty() ? saved_default_store : options.store});
    RAFT_RETURN_IF_FAILED(read);
    const RestoreSource& source = *read;
    if (source.etcd) {
        return Error::refused(backup_name(source.path) + " is already a snapshot of etcd");
    }
    const BackupOrigin origin = BackupOrigin::of(source.backup);
    if (!options.store.empty() && !origin.store.empty() && origin.store != options.store) {
        return Error::refused("--from: the backup has only " + origin.text());
    }
    const fsm::StateMachine& state = source.backup.state;
    const bool has_users = state.tokens()->users().is_enabled();
    const bool has_tokens = count_access_tokens(state) > 0;
    if (!has_users && has_tokens && !options.allows_open) {
        return Error::refused(
            "etcd would serve this data to everybody, because it can't hold the access tokens that "
            "protect it. Enable users and take a new backup. Or add --allow-open, and protect etcd "
            "with client certificates");
    }
    auto summary = save_etcd_snapshot(state, options.output);
    if (!summary) {
        return Error::refused("can't write " + in_quotes(options.output, 1000) + ": " +
                              summary.error().message());
    }
    if (!options.store.empty() && origin.store.empty() && !source.has_all_stores) {
        summary->warnings.emplace_back(
            "the backup has no store name, so Cairn couldn't check --from");
    }
    if (has_users && has_tokens) {
        summary->warnings.emplace_back("etcd can't hold access tokens; give their programs users");
    } else if (!has_users && !has_tokens && state.tokens()->is_of_store()) {
        summary->warnings.emplace_back(
            "etcd serves every client until you give it client certificates or users");
    }
    if (const auto others = store_names(*state.catalog());
        !others.empty() && options.store.empty()) {
        summary->warnings.push_back(
            fmt::format("the file has only the default store; convert the others separately: {}",
                        fmt::join(others, ", ")));
    }
    for (const std::string& warning : summary->warnings) {
        print_warning(warning);
    }
    print_output(
        fmt::format("{}Wrote {}: {}.\nIt has no history, and no times or authors of writes.\n",
                    source.text, printable(options.output), summary->text()));
    return finish_output(0);
}

}  // namespace cairn::server
