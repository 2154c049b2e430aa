#include "server/tools/restore_source.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <utility>

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "fsm/state_editor.h"
#include "raft/base/crc32c.h"
#include "server/base/clock.h"
#include "server/base/printable.h"
#include "server/base/progress_line.h"
#include "server/tools/directory_lock.h"
#include "server/tools/piped_file.h"
#include "server/tools/tool_output.h"

namespace cairn::server {
namespace {

std::string backup_line(const std::string& file, const LoadedSnapshot& backup) {
    const raft::SnapshotMeta& meta = backup.meta;
    const std::string store = BackupOrigin::of(backup).store;
    return fmt::format(
        "{}: intact, {} bytes, {} value{}, index {}, term {}, cluster {:016x}, digest {:016x}{}\n",
        printable(backup_name(file)), backup.file_bytes, backup.state.size(),
        backup.state.size() == 1 ? "" : "s", meta.last_included_index, meta.last_included_term,
        meta.cluster_id, backup.state.digest(), store.empty() ? "" : ", store " + store);
}

Expected<> read_etcd_file(raft::FileSystem& files, const std::string& name,
                          const std::string& prefix, RestoreSource& source) {
    Expected<ReadEtcdSnapshot> result = read_etcd_snapshot(files, name, prefix);
    if (!result) {
        const Error error = result.error();
        return Error(error.kind, printable(name + ": etcd snapshot: " + error.text));
    }
    ReadEtcdSnapshot& read = *result;
    if (!prefix.empty() && read.summary.keys == 0) {
        return Error::invalid("--prefix: no key in " + name + " starts with " + in_quotes(prefix));
    }
    for (const std::string& warning : read.summary.warnings) {
        print_warning(warning);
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
    return {};
}

Error prefix_refusal(const std::string& file) {
    return Error::invalid("--prefix: needs a snapshot of etcd, but " + backup_name(file) +
                          " is not one");
}

std::string restored_state_line(const std::string& label, const fsm::StateMachine& state) {
    return fmt::format("{}: {} value{}, index {} of {}, digest {:016x}\n", printable(label),
                       state.size(), state.size() == 1 ? "" : "s", state.applied_index(),
                       local_time_text(state.utc_ns()), state.digest());
}

// Describes each token, enabled user and granted role. The values change with passwords and rights.
std::map<std::string, std::string> describe_access(const fsm::TokenTable& table) {
    std::map<std::string, std::string> list;
    for (const fsm::Token* const token : table.tokens()) {
        if (token->kind == fsm::Token::Kind::token) {
            list[fmt::format("token \"{}\" ({:016x})", token->name, token->id)] =
                std::to_string(token->revision);
        } else if (token->kind == fsm::Token::Kind::user) {
            std::string& state = list["user \"" + token->user->name + '"'];
            state = fmt::format("{} {}", token->user->password_hash, token->rights->is_admin());
            for (const auto& [names, access] : token->rights->merged_grants()) {
                state += names.first + '\0' + names.end + static_cast<char>(access);
            }
            for (const std::string& role : token->user->roles) {
                list[fmt::format(R"(user "{}" in role "{}")", token->user->name, role)];
            }
        }
    }
    return list;
}

Error skip_refusal(const std::string& file) {
    return Error::invalid("--skip-store: needs the directory of a backup of all stores, but " +
                          backup_name(file) + " is not one");
}

bool may_be_closed_at_end(const RestoreSource& source, BackupListing listing) {
    if (const auto known = source.newest_tokens.find(saved_default_store);
        known != source.newest_tokens.end()) {
        return known->second.requires_credentials();
    }
    const Expected<LoadedSnapshot> end = BackupReader(listing).read_store(saved_default_store, {});
    return !end || end->state.tokens()->requires_credentials();
}

Expected<RestoreSource> read_continuous_backup(const SourceOptions& options, RemoteBackup* remote) {
    const auto& [path, to, store, skipped, prefix, compares_access, in_doubt] = options;
    BackupListing listing = remote != nullptr ? BackupListing(remote->files())
                                              : BackupListing(raft::posix_file_system());
    listing.set_running(remote == nullptr && has_running_backup(path));
    RAFT_RETURN_IF_FAILED(listing.open(path, {skipped.begin(), skipped.end()}));
    if (!skipped.empty() && !listing.has_all_stores()) {
        return skip_refusal(path);
    }
    const bool reads_all = listing.has_all_stores() && store.empty();
    const auto read = [&](BackupReader& from,
                          const std::optional<Moment>& at) -> Expected<RestoredCluster> {
        if (reads_all) {
            return from.read_cluster(at);
        }
        Expected<LoadedSnapshot> one = from.read_store(options.store, at);
        RAFT_RETURN_IF_FAILED(one);
        return RestoredCluster{*std::move(one), {}};
    };
    RestoreSource source;
    // Damage at the end must not affect the restore, and a remote would need more downloads.
    if (compares_access && to && remote == nullptr) {
        BackupListing copy = listing;
        BackupReader other(copy);
        if (const Expected<RestoredCluster> end = read(other, {})) {
            const fsm::StateMachine& last = end->backup.state;
            source.newest_tokens[store.empty() ? "default" : store] = *last.tokens();
            for (const auto& [id, each] : end->stores) {
                source.newest_tokens[last.catalog()->find(id)->name] = *each.state.tokens();
            }
        }
    }
    BackupReader reader(listing, show_progress_line, in_doubt);
    Expected<RestoredCluster> cluster = read(reader, to);
    RAFT_RETURN_IF_FAILED(cluster);
    static_cast<RestoredCluster&>(source) = *std::move(cluster);
    if (compares_access && to && store.empty() &&
        !source.backup.state.tokens()->requires_credentials()) {
        source.may_be_closed_later = may_be_closed_at_end(source, listing);
    }
    source.is_stale = reader.has_stale_store();
    source.is_continuous = true;
    source.has_all_stores = listing.has_all_stores();
    source.has_one_history = list_generations(listing.files(), path).size() == 1;
    source.path = path;
    std::ranges::for_each(reader.warnings(), print_warning);
    if (const std::optional<std::string> text = listing.missing_stop_text(); text && !to) {
        print_warning(*text);
    }
    if (to && to->utc_ns) {
        source.text = "--to is " + local_time_text(*to->utc_ns) + ".\n";
    }
    const fsm::StateMachine& state = source.backup.state;
    source.text += restored_state_line(reads_all ? "store default" : path, state);
    for (const auto& [id, other] : source.stores) {
        source.text += restored_state_line("store " + state.catalog()->find(id)->name, other.state);
    }
    return source;
}

}  // namespace

std::string backup_name(const std::string& file) {
    return file == "-" ? "standard input" : file;
}

Expected<std::shared_ptr<RemoteBackup>> open_if_remote(std::string& path) {
    if (!is_remote_path(path)) {
        return std::shared_ptr<RemoteBackup>();
    }
    const std::string with_secrets = std::exchange(path, shown_remote(path));
    std::fprintf(stderr, "listing %s\n", printable(path).c_str());
    auto remote = std::make_shared<RemoteBackup>(with_secrets);
    RAFT_RETURN_IF_FAILED(remote->status());
    return remote;
}

Expected<RestoreSource> read_single_file(const std::string& file, const std::string& prefix,
                                         const std::shared_ptr<RemoteBackup>& remote) {
    if (file != "-" && !remote && ::access(file.c_str(), R_OK) != 0) {
        const char* const cause = errno == ENOENT ? "no such file" : std::strerror(errno);
        return Error::invalid(in_quotes(file, 1000) + ": " + cause);
    }
    RestoreSource source;
    source.path = file;
    const std::string name = backup_name(file);
    if (remote) {
        source.files = {remote, &remote->files()};
        const auto opened = source.files->open(file, raft::FileSystem::OpenMode::read);
        RAFT_RETURN_IF_FAILED(remote->status());
        if (!opened) {
            return Error::at(name, opened.error());
        }
    } else if (is_piped(file)) {
        auto piped = read_piped_file(file);
        if (!piped) {
            return Error(piped.error().kind, name + ": " + piped.error().text);
        }
        source.files = *std::move(piped);
    }
    raft::FileSystem& files = source.files ? *source.files : raft::posix_file_system();
    if (is_etcd_snapshot(files, name)) {
        RAFT_RETURN_IF_FAILED(read_etcd_file(files, name, prefix, source));
        return source;
    }
    if (!prefix.empty()) {
        return prefix_refusal(file);
    }
    Expected<LoadedSnapshot> backup = read_backup(files, name);
    RAFT_RETURN_IF_FAILED(backup);
    source.backup = *std::move(backup);
    source.text = backup_line(file, source.backup);
    return source;
}

Expected<std::string> parse_key_prefix(const std::string& text) {
    if (text.empty()) {
        return parse_error("the prefix is empty; leave out the option to restore all keys");
    }
    return text;
}

Expected<> take_etcd_users(RestoreSource& source, bool keeps_tokens, const std::string& prefix) {
    const EtcdUsers& users = source.etcd_users;
    if (users.empty()) {
        return {};
    }
    if (!keeps_tokens || !prefix.empty()) {
        print_warning(lost_users_warning(users.user_names, prefix.empty()
                                                               ? "add --keep-tokens to restore them"
                                                               : "--prefix can't carry them"));
        return {};
    }
    if (users.fault) {
        return Error::refused("--keep-tokens: " + *users.fault);
    }
    fsm::TokenTable tokens;
    tokens.set_users(users.table);
    // Nodes that have restored different users must get different cluster ids.
    source.backup.content.crc = raft::crc32c(tokens.encode());
    fsm::StateEditor(source.backup.state).raise_to_latest_version();
    fsm::StateEditor(source.backup.state).set_tokens(std::move(tokens));
    return {};
}

void report_access(const std::string& store, const fsm::TokenTable& tokens, bool is_kept,
                   const fsm::TokenTable* newest) {
    std::map<std::string, std::string> lines;
    auto later = describe_access(newest != nullptr ? *newest : tokens);
    for (const auto& [who, state] : describe_access(tokens)) {
        const auto found = later.extract(who);
        lines[!is_kept ? "these aren't restored from the backup"
              : !found ? "these were removed later, and regain access"
              : found.mapped() != state
                  ? "these get back an old password or old rights"
                  : "these have access as in the backup, even if you changed it since"] +=
            ", " + who;
    }
    for (const auto& [who, state] : later) {
        lines["these were added later, and lose access"] += ", " + who;
    }
    if (is_kept) {
        tokens.for_each_certificate([&lines](const auto& each) {
            lines["these certificates belong to its tokens, and stand for no user"] +=
                ", " + in_quotes(each.first);
        });
    }
    for (const auto& [heading, names] : lines) {
        print_refusal(fmt::format("store {}: {}: {}", store, heading, names.substr(2)));
    }
}

bool drop_tokens_expired_since(LoadedSnapshot& backup, const std::string& store) {
    const std::int64_t now_ns = system_clock().utc_ns();
    fsm::TokenTable kept = *backup.state.tokens();
    std::string names;
    // Sessions stay, so that nodes which are restored a minute apart still get the same state.
    for (const fsm::Token* const token : backup.state.tokens()->tokens()) {
        if (token->kind == fsm::Token::Kind::token && token->deadline_ns != 0 &&
            fsm::utc_of(token->deadline_ns, backup.state.utc_offset_ns()) <= now_ns) {
            names += fmt::format(", token {} ({:016x})", in_quotes(token->name), token->id);
            kept.remove(token->id);
        }
    }
    if (names.empty()) {
        return false;
    }
    // Nodes that have kept different tokens must get different cluster ids.
    backup.content.crc = raft::crc32c(kept.encode(), backup.content.crc);
    fsm::StateEditor(backup.state).set_tokens(std::move(kept));
    print_refusal(fmt::format("store {}: these have expired since the backup, and are left out: {}",
                              store, names.substr(2)));
    return true;
}

Expected<RestoreSource> read_restore_source(SourceOptions options) {
    const std::string& file = options.file;
    const Expected<std::shared_ptr<RemoteBackup>> opened = open_if_remote(options.file);
    RAFT_RETURN_IF_FAILED(opened);
    RemoteBackup* const remote = opened->get();
    std::error_code unknown;  // read_single_file() reports a path that it can't use
    if (remote != nullptr ? remote->is_single_file()
                          : file == "-" || !std::filesystem::is_directory(file, unknown)) {
        if (options.to) {
            return Error::invalid("--to: needs the directory of cairn backup --follow, but " +
                                  in_quotes(file, 1000) + " is not a directory");
        }
        return options.skipped_stores.empty() ? read_single_file(file, options.prefix, *opened)
                                              : skip_refusal(file);
    }
    if (!options.prefix.empty()) {
        return prefix_refusal(file);
    }
    Expected<RestoreSource> source = read_continuous_backup(options, remote);
    RAFT_RETURN_IF_FAILED(remote != nullptr ? remote->status() : Expected<>());
    return source;
}

}  // namespace cairn::server
