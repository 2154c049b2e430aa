#include "server/tools/tools.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <sys/file.h>

#include "fsm/state_editor.h"
#include "raft/disk/data_directory.h"
#include "server/backup/backup_report.h"
#include "server/backup/stores.h"
#include "server/base/atomic_file.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/base/progress_line.h"
#include "server/base/random_number.h"
#include "server/base/shell_word.h"
#include "server/settings/join_request.h"
#include "server/tools/directory_lock.h"
#include "server/tools/piped_file.h"
#include "server/tools/remote_backup.h"
#include "server/tools/restore.h"
#include "server/tools/restore_certificates.h"
#include "server/tools/restore_differences.h"
#include "server/tools/restore_source.h"
#include "server/tools/restore_target.h"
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
        text += fmt::format("It has {} user{}, which a restore keeps only with --keep-tokens.\n",
                            users, users == 1 ? "" : "s");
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
    const BackupReport report = is_quick
                                    ? verify_one_moment(listing, options.to, show_progress_line)
                                    : verify_all_files(listing, show_progress_line);
    if (remote != nullptr && !remote->status() && !report.has_estimated_periods) {
        return remote->status().error();
    }
    print_output(options.json ? json_text(report.json) + "\n" : report.text);
    return finish_output(report.result ? 0 : exit_status_for(report.result.error()));
}

// An index is only unambiguous within one generation of one store.
std::string other_nodes_text(const RestoreOptions& options, const RestoreSource& source) {
    const std::optional<Moment> to =
        source.has_one_history ? Moment{source.backup.state.applied_index()} : options.to;
    // A continuous backup doesn't know the learners that were added after its last full backup.
    if (options.readmits_members) {
        return "The data directory is " + printable(options.data_dir) +
               ". On the other nodes, run cairn restore --join with this one's URL.\n"
               "They become voters. For a learner that must never vote, add --learner.\n";
    }
    if (source.has_all_stores && options.founders.size() == 1) {
        return "Start this node, and let the others join it with empty data directories.\n";
    }
    return fmt::format("On the other nodes, restore the same files {}{}.\n",
                       to ? "with --to " + to->text() : "without --to",
                       options.skipped_stores.empty() ? "" : ", and skip the same stores");
}

// Keeps or removes the tokens, users and roles of all stores. Returns what to tell the operator.
std::string restore_access(RestoreSource& source, bool keeps_tokens) {
    std::ptrdiff_t tokens = 0;
    std::size_t users = 0;
    std::size_t roles = 0;
    const auto restore = [&](fsm::StateMachine& state, const std::string& name) {
        report_access(name, *state.tokens(), keeps_tokens,
                      source.newest_tokens.empty() ? nullptr : &source.newest_tokens[name]);
        source.newest_tokens.erase(name);
        tokens += count_access_tokens(state);
        users += state.tokens()->users().user_count();
        roles += state.tokens()->users().role_count();
        if (!keeps_tokens) {
            fsm::StateEditor(state).remove_tokens();
        }
        if (!keeps_tokens && name != fsm::default_store_name) {
            fsm::StateEditor(state).set_tokens(state.tokens()->for_store(0, 0, 0));
        }
        warn_of_revived_tokens(state);
    };
    if (keeps_tokens) {
        settle_certificate_owners(source);
    }
    for (auto& [id, store] : source.stores) {
        restore(store.state, source.backup.state.catalog()->find(id)->name);
    }
    source.backup.content = content_with_stores(source.backup.content, source.stores);
    restore(source.backup.state, "default");
    for (const auto& [later_store, table] : source.newest_tokens) {
        report_access(later_store, {}, keeps_tokens, &table);
    }
    report_certificate_users(source);
    const bool is_protected = source.backup.state.tokens()->requires_credentials();
    print_refusal(is_protected ? "newer tokens, users and passwords don't work in this cluster"
                               : "anybody can use this cluster, unless it has --admin-token-file");
    std::string text;
    if (tokens > 0) {
        text = keeps_tokens
                   ? fmt::format("Access tokens kept: {}.\n", tokens)
                   : "The access tokens of the backup were not restored: until you create the "
                     "first token, clients need none.\n";
    }
    if (users + roles > 0) {
        text += keeps_tokens
                    ? fmt::format("Users kept: {}. Roles kept: {}. Authentication is {}.\n", users,
                                  roles, is_protected ? "on" : "off")
                    : "The users and roles of the backup were not restored, so clients need no "
                      "password. To keep them, restore with --keep-tokens.\n";
    }
    return text;
}

// Only the catalog has the quotas, and knows which files are those of deleted stores.
std::string left_stores_text(const fsm::Catalog& catalog, const std::string& path,
                             const RestoreOptions& options) {
    std::string commands;
    for (const std::string& name : store_names(catalog)) {
        const std::uint64_t max_bytes = catalog.find(name)->max_bytes;
        const std::string file =
            fmt::format("{}.stores/{}.backup", is_piped(path) ? "FILE" : path, name);
        commands += fmt::format("    cairn store restore {} {}{}{}\n", name, shell_word(file),
                                max_bytes == 0 ? "" : fmt::format(" --max-bytes {}", max_bytes),
                                options.keep_tokens ? " --keep-tokens" : "");
    }
    return commands.empty() ? ""
                            : "This backup has only the default store. Once the cluster runs, "
                              "restore the others, with the paths of their own backups:\n" +
                                  commands;
}

// The settings of a node can name any of these, and the node then checks that its data knows them.
std::vector<raft::NodeId> rejoining_ids(const RestoreOptions& options,
                                        const raft::Configuration& old) {
    std::set<raft::NodeId> ids(options.rejoining.begin(), options.rejoining.end());
    if (options.readmits_members) {
        for (const std::vector<raft::NodeId>& more : {old.members(), old.removed}) {
            for (const raft::NodeId id : more) {
                if (id != options.id && ids.size() < raft::removed_max) {
                    ids.insert(id);
                }
            }
        }
    }
    return {ids.begin(), ids.end()};
}

Expected<int> request_join(const raft::DataDirectory& directory, const Endpoint& member,
                           bool stays_learner) {
    RAFT_RETURN_IF_FAILED(with_path(
        directory.path(),
        raft::write_file_atomically(directory.files(), directory.path(), join_request_name,
                                    join_request_text(member, stays_learner))));
    print_output(fmt::format("When this node starts, it joins the cluster at {}{}.\n", member.url(),
                             stays_learner ? " as a learner" : ""));
    return finish_output(0);
}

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

Expected<Descriptor> lock_for_reading(const std::string& directory) {
    const std::string path = directory + "/lock";
    Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (!file.is_open() && errno != ENOENT) {
        return Error::refused(path + ": " + std::strerror(errno));
    }
    if (file.is_open() && ::flock(file.get(), LOCK_SH | LOCK_NB) != 0) {
        return Error::refused(
            errno == EWOULDBLOCK
                ? directory + ": a running node is using this data directory; stop it first"
                : path + ": " + std::strerror(errno));
    }
    return file;
}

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

Expected<int> run_dump(const DumpOptions& options) {
    const Expected<Descriptor> lock = lock_for_reading(options.data_dir);
    RAFT_RETURN_IF_FAILED(lock);
    const auto is_intact = dump_data_directory(raft::posix_file_system(), options, print_output);
    RAFT_RETURN_IF_FAILED(is_intact);
    return finish_output(*is_intact ? 0 : 1);
}

Expected<int> run_recover(const RecoverOptions& options) {
    raft::FileSystem& files = raft::posix_file_system();
    // This check comes first, because locking the directory creates a file in it.
    RAFT_RETURN_IF_FAILED(require_data_directory(files, options.data_dir));
    std::string error;
    const std::unique_ptr<raft::DataDirectory> directory =
        raft::DataDirectory::open(files, options.data_dir, error);
    if (!directory) {
        return Error::refused(error);
    }
    const RecoverResult result = recover_data_directory(
        files, options, {random_number(), random_number(), random_number(), random_number()});
    print_output(result.text);
    std::fflush(stdout);
    if (!result.reason.empty()) {
        return result.outcome == RecoverOutcome::damaged ? Error::damaged(result.reason)
                                                         : Error::refused(result.reason);
    }
    if (result.outcome == RecoverOutcome::planned) {
        return Error::refused("nothing was changed; to do this, add --yes");
    }
    print_output(
        fmt::format("Done. Start the node with its old options, or with:\n"
                    "    cairn serve --id {} --data-dir {} ...\n"
                    "Then add nodes with new ids, using cairn serve --join, or start empty nodes "
                    "with --rejoin.\n",
                    directory->identity() ? std::to_string(directory->identity()->node_id) : "N",
                    printable(options.data_dir)));
    return 0;
}

Expected<int> run_restore(const RestoreOptions& options) {
    raft::FileSystem& files = raft::posix_file_system();
    const auto directory = open_restore_target(files, options.data_dir);
    RAFT_RETURN_IF_FAILED(directory);
    if (options.join) {
        return request_join(**directory, *options.join, options.stays_learner);
    }
    Expected<RestoreSource> read =
        read_restore_source({options.file, options.to, "", options.skipped_stores, options.prefix,
                             options.keep_tokens});
    RAFT_RETURN_IF_FAILED(read);
    RestoreSource& source = *read;
    LoadedSnapshot& backup = source.backup;
    source.files.reset();
    RAFT_RETURN_IF_FAILED(take_etcd_users(source, options.keep_tokens, options.prefix));
    if (options.keep_tokens && backup.state.tokens()->is_of_store()) {
        return Error::refused(
            "--keep-tokens: this is the backup of a store, whose tokens can't be those of a "
            "cluster; restore without this option, or use cairn store restore");
    }
    std::string text = source.text;
    if (source.is_continuous || options.readmits_members) {
        text += other_nodes_text(options, source);
    }
    std::vector<std::string> differences = cluster_differences(source);
    std::ranges::move(learner_differences(backup.meta.configuration, options.founders),
                      std::back_inserter(differences));
    const std::string access_text = restore_access(source, options.keep_tokens);
    text += fmt::format(
        "Restored as node {} of the new cluster {:016x} ({}). New writes get higher indexes than "
        "any before.\n",
        options.id,
        restored_cluster_id(options.founders, backup.meta, backup.content,
                            !backup.state.tokens()->empty()),
        initial_cluster_text(options.founders));
    std::uint64_t data_bytes = backup.state.usage().bytes;
    for (const auto& [id, store] : source.stores) {
        data_bytes += store.state.usage().bytes;
    }
    text += fmt::format(
        "The data takes {} ({} bytes); it can grow up to the new cluster's --max-data-bytes.\n",
        byte_size_text(data_bytes), data_bytes);
    text += access_text;
    text += source.has_all_stores ? ""
                                  : left_stores_text(*backup.state.catalog(), source.path, options);
    const std::vector<raft::NodeId> rejoining = rejoining_ids(options, backup.meta.configuration);
    const Expected<> filled = fill_restore_target(**directory, [&](const std::string& path) {
        const std::string error =
            restore_backup(files, path, std::move(backup), options.id, options.founders,
                           {random_number(), random_number(), random_number()}, {},
                           std::move(source.stores), rejoining);
        return error.empty() ? Expected<>() : Error::unavailable(error);
    });
    RAFT_RETURN_IF_FAILED(filled);
    for (const std::string& line : differences) {
        print_refusal(line);
    }
    print_output(text);
    return 0;
}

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
    auto summary = save_etcd_snapshot(state, options.output);
    if (!summary) {
        return Error::refused("can't write " + in_quotes(options.output, 1000) + ": " +
                              summary.error().message());
    }
    if (!options.store.empty() && origin.store.empty() && !source.has_all_stores) {
        summary->warnings.emplace_back(
            "the backup has no store name, so Cairn couldn't check --from");
    }
    const bool has_users = state.tokens()->users().is_enabled();
    if (count_access_tokens(state) > 0 || (state.tokens()->is_of_store() && !has_users)) {
        summary->warnings.emplace_back(
            has_users
                ? "etcd can't hold access tokens; give their programs users"
                : "etcd can't hold access tokens; protect it with client certificates or users");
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

Expected<int> run_certs(const CertsOptions& options) {
    std::string text;
    const std::string error = make_certs(options, text);
    if (!error.empty()) {
        return Error::refused(error);
    }
    print_output(text);
    return finish_output(0);
}

}  // namespace cairn::server
