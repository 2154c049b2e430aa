#include "server/tools/verify_command.h"

#include <filesystem>
#include <memory>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/backup/backup_directory.h"
#include "server/backup/backup_layout.h"
#include "server/backup/backup_listing.h"
#include "server/backup/backup_report.h"
#include "server/backup/stores.h"
#include "server/base/printable.h"
#include "server/base/progress_line.h"
#include "server/tools/directory_lock.h"
#include "server/tools/dump.h"
#include "server/tools/remote_backup.h"
#include "server/tools/restore_source.h"
#include "server/tools/tool_output.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

Expected<int> verify_backup(const VerifyOptions& options,
                            const std::shared_ptr<RemoteBackup>& remote) {
    const Expected<RestoreSource> source = read_single_file(options.file, "", remote);
    if (!source && options.json && source.error().kind == Error::Kind::damaged) {
        print_output(
            json_text(
                {{"file", options.file}, {"sound", false}, {"problem", source.error().text}}) +
            "\n");
        return finish_output(1);
    }
    RAFT_RETURN_IF_FAILED(source);
    const LoadedSnapshot& backup = source->backup;
    const std::vector<std::string> others = store_names(*backup.state.catalog());
    const EtcdUsers& etcd_users = source->etcd_users;
    if (etcd_users.fault) {
        print_warning("--keep-tokens can't restore its users: " + *etcd_users.fault);
    }
    std::string text = source->text;
    nlohmann::ordered_json report{
        {"file", options.file}, {"sound", true}, {"bytes", backup.file_bytes}};
    if (source->etcd) {
        report["format"] = "etcd";
        report["has_checksum"] = source->etcd->has_checksum;
        report["keys"] = source->etcd->keys;
        report["leases"] = source->etcd->leases;
    } else {
        report["cluster_id"] = fmt::format("{:016x}", backup.meta.cluster_id);
        report["store"] = BackupOrigin::of(backup).store;
    }
    report["index"] = backup.meta.last_included_index;
    describe_usage(backup.state, report);
    if (const std::size_t users =
            etcd_users.user_names.size() + backup.state.tokens()->users().user_count();
        users > 0) {
        report["users"] = users;
        text += fmt::format("It has {} user{}, which a restore keeps with --keep-tokens.\n", users,
                            users == 1 ? "" : "s");
    }
    if (!others.empty()) {
        report["other_stores"] = others;
        text += fmt::format("It has only the default store; also verify the backups of {}.\n",
                            fmt::join(others, ", "));
    }
    print_output(options.json ? json_text(report) + "\n" : text);
    return finish_output(0);
}

Expected<int> verify_continuous_backup(const std::string& path, const VerifyOptions& options,
                                       RemoteBackup* remote) {
    const bool is_quick = options.is_quick || options.to || !options.skipped_stores.empty();
    if (remote != nullptr && !is_quick) {
        remote->files().fetch_all();
    }
    BackupListing listing = remote != nullptr ? BackupListing(remote->files())
                                              : BackupListing(raft::posix_file_system());
    listing.set_running(remote == nullptr && has_running_backup(path));
    RAFT_RETURN_IF_FAILED(
        listing.open(path, {options.skipped_stores.begin(), options.skipped_stores.end()}));
    const BackupReport report =
        is_quick ? verify_one_moment(listing, options.to, show_progress_line, options.in_doubt)
                 : verify_all_files(listing, show_progress_line);
    if (remote != nullptr && !remote->status() && !report.has_estimated_periods) {
        return remote->status().error();
    }
    print_output(options.json ? json_text(report.json) + "\n" : report.text);
    return finish_output(report.result ? 0 : exit_status_for(report.result.error()));
}

}  // namespace

Expected<int> run_verify(VerifyOptions options) {
    const Expected<std::shared_ptr<RemoteBackup>> opened = open_if_remote(options.file);
    RAFT_RETURN_IF_FAILED(opened);
    const std::shared_ptr<RemoteBackup>& remote = *opened;
    const std::string& directory = options.file.empty() ? options.data_dir : options.file;
    if (remote ? !remote->is_single_file()
               : !require_data_directory(raft::posix_file_system(), directory) &&
                     (is_cluster_backup(raft::posix_file_system(), directory) ||
                      !list_generations(raft::posix_file_system(), directory).empty())) {
        return verify_continuous_backup(directory, options, remote.get());
    }
    if (options.to) {
        return Error::refused("--to: needs the directory of cairn backup --follow, but " +
                              in_quotes(directory, 1000) + " is not one");
    }
    std::error_code unknown;  // verify_backup() reports a path that it can't use
    if (!options.file.empty() && !std::filesystem::is_directory(options.file, unknown)) {
        return verify_backup(options, remote);
    }
    const Expected<Descriptor> lock = lock_for_reading(directory);
    RAFT_RETURN_IF_FAILED(lock);
    Expected<VerifyResult> result = verify_data_directory(raft::posix_file_system(), directory);
    RAFT_RETURN_IF_FAILED(result);
    verify_history(raft::posix_file_system(), directory, result->report);
    print_output(options.json ? json_text(result->report) + "\n" : verify_text(result->report));
    return finish_output(result->is_sound() ? 0 : 1);
}

}  // namespace cairn::server
