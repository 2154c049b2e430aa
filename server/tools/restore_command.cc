#include "server/tools/restore_command.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/state_editor.h"
#include "raft/disk/data_directory.h"
#include "server/backup/stores.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/base/shell_word.h"
#include "server/settings/join_request.h"
#include "server/tools/piped_file.h"
#include "server/tools/restore.h"
#include "server/tools/restore_certificates.h"
#include "server/tools/restore_differences.h"
#include "server/tools/restore_source.h"
#include "server/tools/restore_target.h"
#include "server/tools/tool_output.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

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
    return fmt::format("On the other nodes, restore the same files {}{}{}.\n",
                       to ? "with --to " + to->text() : "without --to",
                       options.in_doubt == InDoubt::refuse ? "" : " and the same --in-doubt",
                       options.skipped_stores.empty() ? "" : ", and skip the same stores");
}

// Dropping the tokens opens the cluster, and keeping them revives those that were revoked since.
// Neither may happen unless the operator has chosen it.
Expected<> check_token_choice(const RestoreOptions& options, const RestoreSource& source) {
    if (options.drop_tokens) {
        return {};
    }
    const auto refuse = [](const std::string& text) {
        return Error::refused(text +
                              " --drop-tokens: anybody can then use the cluster, unless its nodes "
                              "have --admin-token-file");
    };
    const fsm::TokenTable& tokens = *source.backup.state.tokens();
    if (tokens.is_of_store()) {
        return refuse(
            "this is the backup of a store, whose tokens can't protect a cluster. Use cairn store "
            "restore, or add");
    }
    if (!source.etcd_users.empty() && !options.prefix.empty()) {
        return refuse(
            "--prefix can't carry etcd's users. Restore all keys with --keep-tokens, or add");
    }
    const auto has_tokens = [](const auto& each) { return !each.second.state.tokens()->empty(); };
    if (!options.keep_tokens && (!tokens.empty() || !source.etcd_users.empty() ||
                                 std::ranges::any_of(source.stores, has_tokens))) {
        return refuse(
            "the backup has tokens or users. Add --keep-tokens to restore them, including any "
            "that were revoked later. Or add");
    }
    if (source.may_be_closed_later) {
        return refuse(
            "the cluster got its first token only after that moment, or the end of the backup "
            "can't be read to rule that out. Choose a later moment, or add");
    }
    return {};
}

// Keeps or removes the tokens, users and roles of all stores. Returns what to tell the operator.
std::string restore_access(RestoreSource& source, bool keeps_tokens) {
    std::ptrdiff_t tokens = 0;
    std::size_t users = 0;
    std::size_t roles = 0;
    const auto restore = [&](LoadedSnapshot& backup, const std::string& name) {
        fsm::StateMachine& state = backup.state;
        if (keeps_tokens) {
            drop_tokens_expired_since(backup, name);
        }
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
    };
    if (keeps_tokens) {
        settle_certificate_owners(source);
    }
    for (auto& [id, store] : source.stores) {
        restore(store, source.backup.state.catalog()->find(id)->name);
    }
    source.backup.content = content_with_stores(source.backup.content, source.stores);
    restore(source.backup, "default");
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
                             bool is_protected) {
    std::string commands;
    for (const std::string& name : store_names(catalog)) {
        const std::uint64_t max_bytes = catalog.find(name)->max_bytes;
        const std::string file =
            fmt::format("{}.stores/{}.backup", is_piped(path) ? "FILE" : path, name);
        commands += fmt::format("    cairn store restore {} {}{}{}\n", name, shell_word(file),
                                max_bytes == 0 ? "" : fmt::format(" --max-bytes {}", max_bytes),
                                is_protected ? " --keep-tokens" : "");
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

}  // namespace

Expected<int> run_restore(const RestoreOptions& options) {
    raft::FileSystem& files = raft::posix_file_system();
    const auto directory = open_restore_target(files, options.data_dir);
    RAFT_RETURN_IF_FAILED(directory);
    if (options.join) {
        return request_join(**directory, *options.join, options.stays_learner);
    }
    Expected<RestoreSource> read =
        read_restore_source({options.file, options.to, "", options.skipped_stores, options.prefix,
                             !options.drop_tokens, options.in_doubt});
    RAFT_RETURN_IF_FAILED(read);
    RestoreSource& source = *read;
    LoadedSnapshot& backup = source.backup;
    source.files.reset();
    RAFT_RETURN_IF_FAILED(check_token_choice(options, source));
    RAFT_RETURN_IF_FAILED(take_etcd_users(source, options.keep_tokens, options.prefix));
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
    if (!source.has_all_stores) {
        text += left_stores_text(*backup.state.catalog(), source.path,
                                 backup.state.tokens()->requires_credentials());
    }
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

}  // namespace cairn::server
