#include "server/tools/tools.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <memory>
#include <optional>
#include <utility>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <unistd.h>

#include "fsm/state_editor.h"
#include "raft/base/crc32c.h"
#include "raft/disk/data_directory.h"
#include "raft/disk/shared_lock.h"
#include "server/backup/backup_report.h"
#include "server/backup/point_in_time.h"
#include "server/backup/stores.h"
#include "server/base/byte_size.h"
#include "server/base/clock.h"
#include "server/base/printable.h"
#include "server/base/progress_line.h"
#include "server/base/random_number.h"
#include "server/base/shell_word.h"
#include "server/tools/piped_file.h"
#include "server/tools/remote_backup.h"
#include "server/tools/restore.h"
#include "server/tools/restore_target.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

int print_refusal(const std::string& reason, int status = 2) {
    std::fprintf(stderr, "cairn: %s\n", printable(reason).c_str());
    return status;
}

void print(const std::string& text) {
    std::fwrite(text.data(), 1, text.size(), stdout);
}

// Flushes standard output. Returns `status`, or a failure if the output couldn't be written.
int finish(int status) {
    if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) {
        return print_refusal(std::string("can't write to standard output: ") +
                             std::strerror(errno));
    }
    return status;
}

// Returns why the file can't be read, or an empty string. The content isn't checked.
std::string unreadable(const std::string& file) {
    if (::access(file.c_str(), R_OK) == 0) {
        return {};
    }
    return in_quotes(file, 1000) + ": " + (errno == ENOENT ? "no such file" : std::strerror(errno));
}

std::string backup_name(const std::string& file) {
    return file == "-" ? "standard input" : file;
}

std::string backup_line(const std::string& file, const LoadedSnapshot& backup) {
    const raft::SnapshotMeta& meta = backup.meta;
    const std::string store = BackupOrigin::of(backup).store;
    return fmt::format(
        "{}: intact, {} bytes, {} value{}, index {}, term {}, cluster {:016x}, digest {:016x}{}\n",
        printable(backup_name(file)), backup.file_bytes, backup.state.size(),
        backup.state.size() == 1 ? "" : "s", meta.last_included_index, meta.last_included_term,
        meta.cluster_id, backup.state.digest(), store.empty() ? "" : ", store " + store);
}

void read_etcd_file(raft::FileSystem& files, const std::string& name, const std::string& prefix,
                    RestoreSource& source) {
    ReadEtcdSnapshot read = read_etcd_snapshot(files, name, prefix);
    if (!read.error.empty()) {
        source.error = printable(name + ": etcd snapshot: " + read.error);
        source.is_damaged = read.is_damaged;
        return;
    }
    if (!prefix.empty() && read.summary.keys == 0) {
        source.error = "--prefix: no key in " + name + " starts with " + in_quotes(prefix);
        return;
    }
    for (const std::string& warning : read.summary.warnings) {
        print_refusal("warning: " + warning);
    }
    const std::uint64_t digest = read.state.digest();
    source.text = fmt::format("{}: intact, etcd snapshot, {}, digest {:016x}\n", printable(name),
                              read.summary.text(), digest);
    if (!read.summary.has_checksum) {
        source.text += "The file has no checksum, so only its structure was checked.\n";
    }
    raft::SnapshotMeta meta;
    // The file has no cluster id. With this one, nodes that restored different keys refuse each
    // other.
    meta.cluster_id = std::max<std::uint64_t>(digest, 1);
    meta.last_included_index = read.state.applied_index();
    meta.last_included_term = 1;
    meta.last_included_stamp_ns = read.state.time_ns();
    source.backup =
        LoadedSnapshot{std::move(meta), {}, read.summary.file_bytes, std::move(read.state)};
    source.etcd = std::move(read.summary);
    source.etcd_users = std::move(read.users);
}

std::string prefix_refusal(const std::string& file) {
    return "--prefix: needs a snapshot of etcd, but " + backup_name(file) + " is not one";
}

// Returns null for a local path.
std::shared_ptr<RemoteBackup> open_if_remote(const std::string& path) {
    if (!is_remote_path(path)) {
        return nullptr;
    }
    std::fprintf(stderr, "listing %s\n", printable(path).c_str());
    return std::make_shared<RemoteBackup>(path);
}

RestoreSource read_single_file(const std::string& file, const std::string& prefix,
                               const std::shared_ptr<RemoteBackup>& remote) {
    RestoreSource source;
    source.error = file == "-" || remote ? "" : unreadable(file);
    if (!source.error.empty()) {
        return source;
    }
    const std::string name = backup_name(file);
    if (remote) {
        source.files = {remote, &remote->files()};
        if (const auto opened = source.files->open(file, raft::FileSystem::OpenMode::read);
            !opened) {
            source.error =
                remote->error().empty() ? name + ": " + opened.error().message() : remote->error();
            return source;
        }
    } else if (is_piped(file)) {
        source.files = read_piped_file(file, source.error);
        if (!source.files) {
            source.error = name + ": " + source.error;
            return source;
        }
    }
    raft::FileSystem& files = source.files ? *source.files : raft::posix_file_system();
    if (is_etcd_snapshot(files, name)) {
        read_etcd_file(files, name, prefix, source);
    } else if (!prefix.empty()) {
        source.error = prefix_refusal(file);
    } else {
        source.backup = read_backup(files, name, source.error);
        source.is_damaged = !source.backup;
        source.text = source.backup ? backup_line(file, *source.backup) : "";
    }
    return source;
}

int verify_backup(const VerifyOptions& options, const std::shared_ptr<RemoteBackup>& remote) {
    const RestoreSource source = read_single_file(options.file, "", remote);
    const auto& [backup, error, is_damaged] = static_cast<const ReadBackup&>(source);
    if (!backup && !is_damaged) {
        return print_refusal(error);
    }
    const std::vector<std::string> others =
        backup ? store_names(*backup->state.catalog()) : std::vector<std::string>();
    const EtcdUsers& etcd_users = source.etcd_users;
    if (!etcd_users.fault.empty()) {
        print_refusal("warning: --keep-tokens can't restore its users: " + etcd_users.fault);
    }
    const std::size_t users =
        etcd_users.user_names.size() + (backup ? backup->state.tokens()->users().user_count() : 0);
    if (!options.json) {
        print(source.text);
        if (users > 0) {
            print(fmt::format("It has {} user{}, which a restore keeps only with --keep-tokens.\n",
                              users, users == 1 ? "" : "s"));
        }
        if (!others.empty()) {
            print(fmt::format("It has only the default store; also verify the backups of {}.\n",
                              fmt::join(others, ", ")));
        }
        return backup ? finish(0) : print_refusal(error, 1);
    }
    nlohmann::ordered_json report{{"file", options.file}, {"sound", backup.has_value()}};
    if (backup) {
        report["bytes"] = backup->file_bytes;
        if (source.etcd) {
            report["format"] = "etcd";
            report["has_checksum"] = source.etcd->has_checksum;
            report["keys"] = source.etcd->keys;
            report["leases"] = source.etcd->leases;
        } else {
            report["cluster_id"] = fmt::format("{:016x}", backup->meta.cluster_id);
            report["store"] = BackupOrigin::of(*backup).store;
        }
        report["index"] = backup->meta.last_included_index;
        describe_usage(backup->state, report);
        if (users > 0) {
            report["users"] = users;
        }
        if (!others.empty()) {
            report["other_stores"] = others;
        }
    } else {
        report["problem"] = error;
    }
    print(json_text(report) + "\n");
    return finish(backup ? 0 : 1);
}

int verify_continuous_backup(const std::string& path, bool json, RemoteBackup* remote) {
    std::vector<std::string> warnings;
    if (remote != nullptr) {
        remote->files().fetch_all();
    }
    BackupReader reader(remote != nullptr ? remote->files() : raft::posix_file_system(),
                        show_progress_line);
    if (const std::string error = reader.open(path); !error.empty()) {
        return print_refusal(error);
    }
    std::string text;
    nlohmann::ordered_json report =
        verify_backups(reader, text, remote != nullptr ? &warnings : nullptr);
    if (remote != nullptr && !remote->error().empty()) {
        return print_refusal(remote->error());
    }
    for (const std::string& warning : warnings) {
        report["warnings"].push_back(warning);
        print(json ? "" : "warning: " + printable(warning) + "\n");
    }
    print(json ? json_text(report) + "\n" : text);
    return finish(report["sound"] == true ? 0 : 1);
}

std::string restored_state_line(const std::string& label, const fsm::StateMachine& state) {
    return fmt::format("{}: {} value{}, index {} of {}, digest {:016x}\n", printable(label),
                       state.size(), state.size() == 1 ? "" : "s", state.applied_index(),
                       local_time_text(state.utc_ns()), state.digest());
}

void read_continuous_backup(const std::string& path, const std::optional<Moment>& to,
                            const std::string& store, RemoteBackup* remote, RestoreSource& source) {
    BackupReader reader = remote != nullptr
                              ? BackupReader::for_restore(remote->files(), show_progress_line)
                              : BackupReader(raft::posix_file_system(), show_progress_line);
    source.error = reader.open(path);
    if (!source.error.empty()) {
        return;
    }
    source.has_all_stores = reader.has_all_stores();
    source.has_one_history = list_generations(reader.files(), path).size() == 1;
    const bool reads_all = source.has_all_stores && store.empty();
    static_cast<RestoredCluster&>(source) =
        reads_all ? reader.read_cluster(to) : RestoredCluster{reader.read_store(store, to), {}};
    if (reads_all && source.is_damaged) {
        source.error += "; cairn store restore can still restore each intact store";
    }
    if (remote != nullptr && !remote->error().empty()) {
        static_cast<RestoredCluster&>(source) = {{.error = remote->error()}, {}};
    }
    if (!source.backup) {
        return;
    }
    for (const std::string& warning : reader.warnings()) {
        print_refusal("warning: " + warning);
    }
    if (to && to->utc_ns) {
        source.text = "--to is " + local_time_text(*to->utc_ns) + ".\n";
    }
    const fsm::StateMachine& state = source.backup->state;
    source.text += restored_state_line(reads_all ? "store default" : path, state);
    for (const auto& [id, other] : source.stores) {
        source.text += restored_state_line("store " + state.catalog()->find(id)->name, other.state);
    }
}

// An index is only unambiguous within one generation of one store.
std::string other_nodes_text(const RestoreOptions& options, const RestoreSource& source) {
    const std::optional<Moment> to =
        source.has_one_history ? Moment{source.backup->state.applied_index()} : options.to;
    if (source.has_all_stores && options.founders.size() == 1) {
        return "Start this node, and let the others join it with empty data directories.\n";
    }
    return fmt::format("On the other nodes, restore the same files {}.\n",
                       to ? "with --to " + to->text() : "without --to");
}

// Keeps or removes the tokens, users and roles of all stores. Returns what to tell the operator.
std::string restore_access(RestoreSource& source, bool keeps_tokens) {
    std::ptrdiff_t tokens = 0;
    std::size_t users = 0;
    std::size_t roles = 0;
    const auto restore = [&](fsm::StateMachine& state, bool is_store) {
        tokens += count_access_tokens(state);
        users += state.tokens()->users().user_count();
        roles += state.tokens()->users().role_count();
        if (!keeps_tokens) {
            fsm::StateEditor(state).remove_tokens();
        }
        if (!keeps_tokens && is_store) {
            fsm::StateEditor(state).set_tokens(state.tokens()->for_store(0, 0, 0));
        }
        warn_of_revived_tokens(state);
    };
    for (auto& [id, store] : source.stores) {
        restore(store.state, true);
    }
    source.backup->content = content_with_stores(source.backup->content, source.stores);
    restore(source.backup->state, false);
    std::string text;
    if (tokens > 0) {
        text = keeps_tokens
                   ? fmt::format("Access tokens kept: {}.\n", tokens)
                   : "The access tokens of the backup were not restored: until you create the "
                     "first token, clients need none.\n";
    }
    if (users + roles > 0) {
        const bool is_protected = source.backup->state.tokens()->requires_credentials();
        text += keeps_tokens
                    ? fmt::format("Users kept: {}. Roles kept: {}. Authentication is {}.\n", users,
                                  roles, is_protected ? "on" : "off")
                    : "The users and roles of the backup were not restored, so clients need no "
                      "password. To keep them, restore with --keep-tokens.\n";
    }
    return text;
}

// Only the catalog has the quotas, and knows which files are those of deleted stores.
std::string left_stores_text(const fsm::Catalog& catalog, const RestoreOptions& options) {
    std::string commands;
    for (const std::string& name : store_names(catalog)) {
        const std::uint64_t max_bytes = catalog.find(name)->max_bytes;
        const std::string file = fmt::format("{}.stores/{}.backup",
                                             is_piped(options.file) ? "FILE" : options.file, name);
        commands += fmt::format("    cairn store restore {} {}{}{}\n", name, shell_word(file),
                                max_bytes == 0 ? "" : fmt::format(" --max-bytes {}", max_bytes),
                                options.keep_tokens ? " --keep-tokens" : "");
    }
    return commands.empty() ? ""
                            : "This backup has only the default store. Once the cluster runs, "
                              "restore the others, with the paths of their own backups:\n" +
                                  commands;
}

// Returns why the output must not be written, or an empty string.
std::string refuse_convert_output(const ConvertOptions& options) {
    std::error_code unknown;  // the conversion reports a path that it can't use
    const auto status = std::filesystem::symlink_status(options.output, unknown);
    if (options.output == "-" ||
        (std::filesystem::exists(status) && !std::filesystem::is_regular_file(status))) {
        return "OUT: " + in_quotes(options.output, 1000) + " is not a regular file";
    }
    return std::filesystem::equivalent(options.backup, options.output, unknown)
               ? "OUT: this is the backup itself; choose another file"
               : "";
}

// After a failure, the caller removes `temporary`.
raft::IoResult<EtcdSnapshotSummary> save_etcd_snapshot(const fsm::StateMachine& state,
                                                       const std::string& temporary,
                                                       const std::string& path) {
    raft::FileSystem& files = raft::posix_file_system();
    const auto file = files.open(temporary, raft::FileSystem::OpenMode::create_new);
    RAFT_RETURN_IF_FAILED(file);
    raft::IoResult<EtcdSnapshotSummary> summary = write_etcd_snapshot(state, **file);
    RAFT_RETURN_IF_FAILED(summary);
    RAFT_RETURN_IF_FAILED((*file)->sync());
    RAFT_RETURN_IF_FAILED(files.rename(temporary, path));
    RAFT_RETURN_IF_FAILED(files.sync_directory(std::filesystem::path(path).parent_path() / "."));
    return summary;
}

}  // namespace

ParseResult<std::string> parse_key_prefix(const std::string& text) {
    if (text.empty()) {
        return parse_error("the prefix is empty; leave out the option to restore all keys");
    }
    return text;
}

std::string take_etcd_users(RestoreSource& source, bool keeps_tokens, const std::string& prefix) {
    const EtcdUsers& users = source.etcd_users;
    if (users.user_names.empty() && users.table.empty() && users.fault.empty()) {
        return {};
    }
    if (!keeps_tokens || !prefix.empty()) {
        print_refusal("warning: " +
                      lost_users_warning(users.user_names, prefix.empty()
                                                               ? "add --keep-tokens to restore them"
                                                               : "--prefix can't carry them"));
        return {};
    }
    if (!users.fault.empty()) {
        return "--keep-tokens: " + users.fault;
    }
    fsm::TokenTable tokens;
    tokens.set_users(users.table);
    // Nodes that have restored different users must get different cluster ids.
    source.backup->content.crc = raft::crc32c(tokens.encode());
    fsm::StateEditor(source.backup->state).raise_to_latest_version();
    fsm::StateEditor(source.backup->state).set_tokens(std::move(tokens));
    return {};
}

void warn_of_revived_tokens(const fsm::StateMachine& state) {
    for (const fsm::Token* const token : state.tokens()->tokens()) {
        if (token->kind == fsm::Token::Kind::token && token->deadline_ns != 0 &&
            fsm::utc_of(token->deadline_ns, state.utc_offset_ns()) <= system_clock().utc_ns()) {
            print_refusal(
                fmt::format("warning: the token {} has expired since the backup, but gets back the "
                            "time it had left; run cairn token revoke {:016x}{}",
                            in_quotes(token->name), token->id,
                            state.store_name().empty() ? "" : " --store " + state.store_name()));
        }
    }
}

RestoreSource read_restore_source(const std::string& file, const std::optional<Moment>& to,
                                  const std::string& store, const std::string& prefix) {
    RestoreSource source;
    const std::shared_ptr<RemoteBackup> remote = open_if_remote(file);
    if (remote && !remote->error().empty()) {
        source.error = remote->error();
        return source;
    }
    std::error_code unknown;  // read_single_file() reports a path that it can't use
    source.is_continuous = remote ? !remote->is_single_file()
                                  : file != "-" && std::filesystem::is_directory(file, unknown);
    if (source.is_continuous && !prefix.empty()) {
        source.error = prefix_refusal(file);
    } else if (source.is_continuous) {
        read_continuous_backup(file, to, store, remote.get(), source);
    } else if (to) {
        source.error = "--to: needs the directory of cairn backup --follow, but " +
                       in_quotes(file, 1000) + " is not a directory";
    } else {
        source = read_single_file(file, prefix, remote);
    }
    return source;
}

int run_verify(const VerifyOptions& options) {
    if (const std::shared_ptr<RemoteBackup> remote = open_if_remote(options.file)) {
        if (!remote->error().empty()) {
            return print_refusal(remote->error());
        }
        return remote->is_single_file()
                   ? verify_backup(options, remote)
                   : verify_continuous_backup(options.file, options.json, remote.get());
    }
    std::error_code unknown;  // verify_backup() reports a path that it can't use
    if (!options.file.empty() && !std::filesystem::is_directory(options.file, unknown)) {
        return verify_backup(options, nullptr);
    }
    const std::string& directory = options.file.empty() ? options.data_dir : options.file;
    if (!refuse_directory(raft::posix_file_system(), directory).empty() &&
        (is_cluster_backup(raft::posix_file_system(), directory) ||
         !list_generations(raft::posix_file_system(), directory).empty())) {
        return verify_continuous_backup(directory, options.json, nullptr);
    }
    std::string refusal;
    const std::unique_ptr<raft::SharedLock> lock = raft::SharedLock::acquire(directory, refusal);
    if (!lock) {
        return print_refusal(refusal);
    }
    std::optional<VerifyResult> result =
        verify_data_directory(raft::posix_file_system(), directory, refusal);
    if (!result) {
        return print_refusal(refusal);
    }
    verify_history(raft::posix_file_system(), directory, result->report);
    print(options.json ? json_text(result->report) + "\n" : verify_text(result->report));
    return finish(result->is_sound() ? 0 : 1);
}

int run_dump(const DumpOptions& options) {
    std::string refusal;
    const std::unique_ptr<raft::SharedLock> lock =
        raft::SharedLock::acquire(options.data_dir, refusal);
    if (!lock) {
        return print_refusal(refusal);
    }
    const DumpOutcome outcome =
        dump_data_directory(raft::posix_file_system(), options, print, refusal);
    return outcome == DumpOutcome::refused ? print_refusal(refusal)
                                           : finish(outcome == DumpOutcome::whole ? 0 : 1);
}

int run_recover(const RecoverOptions& options) {
    raft::FileSystem& files = raft::posix_file_system();
    // This check comes first, because locking the directory creates a file in it.
    std::string error = refuse_directory(files, options.data_dir);
    if (!error.empty()) {
        return print_refusal(error);
    }
    const std::unique_ptr<raft::DataDirectory> directory =
        raft::DataDirectory::open(files, options.data_dir, error);
    if (!directory) {
        return print_refusal(error);
    }
    const RecoverResult result = recover_data_directory(
        files, options, {random_number(), random_number(), random_number(), random_number()});
    print(result.text);
    std::fflush(stdout);
    if (!result.reason.empty()) {
        return print_refusal(result.reason, result.outcome == RecoverOutcome::damaged ? 1 : 2);
    }
    if (result.outcome == RecoverOutcome::planned) {
        return print_refusal("nothing was changed; to do this, add --yes");
    }
    print(
        fmt::format("Done. Start the node with its old options, or with:\n"
                    "    cairn serve --id {} --data-dir {} ...\n"
                    "Then add nodes with new ids, using cairn serve --join, or start empty nodes "
                    "with --rejoin.\n",
                    directory->identity() ? std::to_string(directory->identity()->node_id) : "N",
                    printable(options.data_dir)));
    return 0;
}

int run_restore(const RestoreOptions& options) {
    raft::FileSystem& files = raft::posix_file_system();
    std::string error;
    const auto directory = open_restore_target(files, options.data_dir, error);
    if (!directory) {
        return print_refusal(error);
    }
    RestoreSource source = read_restore_source(options.file, options.to, "", options.prefix);
    source.files.reset();
    std::optional<LoadedSnapshot>& backup = source.backup;
    if (!backup) {
        return print_refusal(source.error, source.is_damaged ? 1 : 2);
    }
    if (error = take_etcd_users(source, options.keep_tokens, options.prefix); !error.empty()) {
        return print_refusal(error);
    }
    if (options.keep_tokens && backup->state.tokens()->is_of_store()) {
        return print_refusal(
            "--keep-tokens: this is the backup of a store, whose tokens can't be those of a "
            "cluster; restore without this option, or use cairn store restore");
    }
    std::string text = source.text;
    if (source.is_continuous) {
        text += other_nodes_text(options, source);
    }
    const std::string access_text = restore_access(source, options.keep_tokens);
    text += fmt::format(
        "Restored as node {} of the new cluster {:016x} ({}). New writes get higher indexes than "
        "any before.\n",
        options.id,
        restored_cluster_id(options.founders, backup->meta, backup->content,
                            !backup->state.tokens()->empty()),
        initial_cluster_text(options.founders));
    std::uint64_t data_bytes = backup->state.usage().bytes;
    for (const auto& [id, store] : source.stores) {
        data_bytes += store.state.usage().bytes;
    }
    text += fmt::format(
        "The data takes {} ({} bytes); it can grow up to the new cluster's --max-data-bytes.\n",
        byte_size_text(data_bytes), data_bytes);
    text += access_text;
    text += source.has_all_stores ? "" : left_stores_text(*backup->state.catalog(), options);
    error = fill_restore_target(*directory, [&](const std::string& path) {
        return restore_backup(files, path, *std::move(backup), options.id, options.founders,
                              {random_number(), random_number(), random_number()}, {},
                              std::move(source.stores), options.rejoining);
    });
    if (!error.empty()) {
        return print_refusal(error + "; the restore is incomplete, so run it again");
    }
    print(text);
    return 0;
}

int run_convert(const ConvertOptions& options) {
    if (const std::string refusal = refuse_convert_output(options); !refusal.empty()) {
        return print_refusal(refusal);
    }
    const RestoreSource source = read_restore_source(
        options.backup, options.to,
        options.store.empty() ? std::string(fsm::default_store_name) : options.store);
    if (!source.backup) {
        return print_refusal(source.error, source.is_damaged ? 1 : 2);
    }
    if (source.etcd) {
        return print_refusal(backup_name(options.backup) + " is already a snapshot of etcd");
    }
    const BackupOrigin origin = BackupOrigin::of(*source.backup);
    if (!options.store.empty() && !origin.store.empty() && origin.store != options.store) {
        return print_refusal("--from: the backup has only " + origin.text());
    }
    const fsm::StateMachine& state = source.backup->state;
    const std::string temporary = fmt::format("{}.{:08x}", options.output, random_number() >> 32U);
    auto summary = save_etcd_snapshot(state, temporary, options.output);
    if (!summary) {
        ::unlink(temporary.c_str());
        return print_refusal("can't write " + in_quotes(options.output, 1000) + ": " +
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
        print_refusal("warning: " + warning);
    }
    print(fmt::format("{}Wrote {}: {}.\nIt has no history, and no times or authors of writes.\n",
                      source.text, printable(options.output), summary->text()));
    return finish(0);
}

int run_certs(const CertsOptions& options) {
    std::string text;
    const std::string error = make_certs(options, text);
    if (!error.empty()) {
        return print_refusal(error);
    }
    print(text);
    return finish(0);
}

}  // namespace cairn::server
