#include "server/client/backup/store_restore.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <unistd.h>

#include "fsm/state_editor.h"
#include "fsm/state_machine.h"
#include "server/backup/stores.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/client/api/call.h"
#include "server/client/api/reason.h"
#include "server/client/backup/backup.h"
#include "server/client/backup/etcd_source.h"
#include "server/client/session/connection.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/tools/restore_differences.h"
#include "server/tools/restore_source.h"

namespace cairn::client {
namespace {

// A backup without a trailer, which is the first `bytes` of `file`.
struct PlainBackup {
    std::shared_ptr<raft::FileSystem> files;  // `file` may refer to it
    std::unique_ptr<raft::File> file;
    std::uint64_t bytes = 0;
    std::optional<server::BackupOrigin> origin;  // none for etcd
    server::SavedStore saved;                    // empty for etcd
    fsm::TokenTable tokens;
    bool has_etcd_users = false;                    // they were enabled, even if they are left out
    bool is_stale = false;                          // as in RestoreSource
    std::map<std::string, fsm::TokenTable> newest;  // as in RestoreSource; at most one
};

std::unique_ptr<raft::File> open_backup(const StoreRestoreOptions& options,
                                        const Connection& connection, bool may_drop_users,
                                        PlainBackup& backup) {
    if (options.from_etcd) {
        EtcdState state = read_etcd(*options.from_etcd, connection, may_drop_users);
        return make_backup(state.machine, state.cluster_id, "");
    }
    server::RestoreSource source = value_or_throw(server::read_restore_source(
        {.file = options.backup_file,
         .to = options.at,
         .store = options.from_store.empty() ? options.request.name : options.from_store,
         .prefix = options.prefix,
         .compares_access = options.request.keep_tokens}));
    if (source.etcd) {
        if (!options.from_store.empty()) {
            throw Failure("--from: a snapshot of etcd has no stores; use --prefix");
        }
        backup.has_etcd_users = source.etcd_users.table.is_enabled() || source.etcd_users.fault;
        value_or_throw(
            server::take_etcd_users(source, options.request.keep_tokens, options.prefix));
        backup.tokens = *source.backup.state.tokens();
        std::fputs(source.text.c_str(), stderr);
        return make_backup(source.backup.state, source.backup.meta.cluster_id, "");
    }
    server::BackupOrigin& origin = backup.origin.emplace(server::BackupOrigin::of(source.backup));
    if (!options.from_store.empty() && !origin.store.empty() &&
        origin.store != options.from_store) {
        throw Failure("--from: the backup has only " + server::printable(origin.text()));
    }
    if (origin.store.empty() && source.has_all_stores) {  // its folder has the name
        origin.store = options.from_store.empty() ? options.request.name : options.from_store;
    }
    if (origin.store.empty() && !options.from_store.empty()) {
        complain("warning: the backup has no store name, so Cairn couldn't check that it is from " +
                 options.from_store);
    }
    const bool has_dropped_tokens =
        options.request.keep_tokens &&
        server::drop_tokens_expired_since(source.backup, options.request.name);
    fsm::StateMachine& state = source.backup.state;
    backup.tokens = *state.tokens();
    backup.saved = server::SavedStore::of(source);
    backup.newest = std::move(source.newest_tokens);
    backup.is_stale = source.is_stale;
    if (const auto names = server::store_names(*state.catalog());
        !names.empty() && !source.has_all_stores) {
        complain(
            fmt::format("this is a backup of the default store; it doesn't contain the stores {}",
                        fmt::join(names, ", ")));
    }
    if (source.is_continuous || has_dropped_tokens) {
        std::fputs(source.text.c_str(), stderr);
        fsm::StateEditor(state).forget_history();
        return make_backup(state, source.backup.meta.cluster_id, "");
    }
    backup.files = std::move(source.files);
    auto file = (backup.files ? *backup.files : raft::posix_file_system())
                    .open(source.path, raft::FileSystem::OpenMode::read);
    if (!file) {
        throw Failure(server::printable(source.path + ": " + file.error().message()));
    }
    return *std::move(file);
}

PlainBackup read_plain_backup(const StoreRestoreOptions& options, const Connection& connection,
                              bool may_drop_users) {
    PlainBackup backup;
    backup.file = open_backup(options, connection, may_drop_users, backup);
    const raft::IoResult<std::uint64_t> size = backup.file->size();
    if (!size) {
        throw Failure("can't read the backup: " + size.error().message());
    }
    backup.bytes = server::bytes_before_trailer(*backup.file).value_or(*size);
    return backup;
}

// A load balancer chooses a node for each request, but only one node has the upload. The others
// refuse without effect, so a request is repeated until it reaches that one.
class UploadNode {
 public:
    bool is_missed_by(const server::HttpReply& reply) {
        constexpr int misses_max = 100;
        if (reply.status == 204) {
            id_ = reply.node;
            misses_ = 0;
        }
        return (reply.status == 400 || reply.status == 409) && !id_.empty() && reply.node != id_ &&
               ++misses_ <= misses_max;
    }

 private:
    std::string id_;
    int misses_ = 0;  // in a row
};

// Returns the request that failed, if any.
std::optional<Asked> upload_backup(raft::File& file, std::uint64_t file_bytes,
                                   const std::string& id, Endpoints& node, UploadNode& holder,
                                   const std::function<void()>& on_progress) {
    constexpr std::uint64_t piece_bytes_min = 256;
    const bool shows_progress = ::isatty(STDERR_FILENO) != 0;
    std::uint64_t piece_bytes = std::uint64_t{512} << 10U;
    server::HttpQuestion question{.method = "PUT",
                                  .headers = {{"Content-Type", "application/octet-stream"}}};
    for (std::uint64_t offset = 0; offset < file_bytes;) {
        const std::uint64_t bytes = std::min(piece_bytes, file_bytes - offset);
        if (const auto read = file.read_at(offset, bytes, question.body); !read) {
            return Asked{.verdict = {.exit_status = exit_refused,
                                     .reason = "can't read the backup: " + read.error().message()}};
        }
        question.target = fmt::format("/v1/uploads/{}?offset={}", id, offset);
        Asked asked = node.ask(question, Repeat::harmless);
        if (holder.is_missed_by(asked.reply)) {
            continue;
        }
        if (asked.reply.status == 204) {
            offset += bytes;
            on_progress();
        } else if (asked.reply.status == 413 && bytes > piece_bytes_min) {
            piece_bytes = bytes / 2;
        } else {
            return asked;
        }
        if (shows_progress && offset >> 20U != 0) {
            std::fputs(
                fmt::format("\r{} MiB{}", offset >> 20U, offset == file_bytes ? "\n" : "").c_str(),
                stderr);
        }
    }
    return std::nullopt;
}

Response<StoreInfo> restore_on_node(CreateStore request, raft::File& file, std::uint64_t bytes,
                                    Endpoints node, const std::function<void()>& on_progress) {
    request.upload = server::hexadecimal(server::random_number());
    UploadNode holder;
    if (std::optional<Asked> failed =
            upload_backup(file, bytes, request.upload, node, holder, on_progress)) {
        if (problem_reason(failed->reply) == Reason::wrong_state) {
            failed->verdict.reason +=
                " All parts of a backup must reach the same node; name one with --endpoint.";
        }
        request.explain(*failed);
        return {*std::move(failed)};
    }
    // The request consumes the upload, so it is repeated only if it has reached another node.
    constexpr std::chrono::minutes restore_time_max{10};
    Response<StoreInfo> store;
    do {
        store = call(
            node, request,
            {.wait = restore_time_max, .is_last = [](const Asked& /*asked*/) { return true; }});
    } while (holder.is_missed_by(store.asked.reply));
    return store;
}

// Whether the cluster serves clients without a token.
bool is_open_cluster(Session session) {
    session.endpoints.client().choose_store(std::string(fsm::default_store_name));
    return call_or_throw(session, ListTokens())->tokens.empty() &&
           !call_or_throw(session, ListUsers())->is_enabled;
}

// Returns why the user may not have meant to replace the store with this backup; empty: no doubt.
std::string doubt_of_replacement(const StoreRestoreOptions& options, const PlainBackup& backup,
                                 Session& session) {
    const std::string& name = options.request.name;
    if (!backup.origin) {
        return "the keys of etcd would replace the store " + name;
    }
    const std::string cluster_id =
        string_of(call_or_throw(session, GetCluster())->all, "cluster_id");
    if ((options.from_store.empty() && backup.origin->store != name) ||
        cluster_id != server::hexadecimal(backup.origin->cluster_id)) {
        return fmt::format("the backup has {}, but would replace the store {} of cluster {}",
                           backup.origin->text(), name, server::printable(cluster_id));
    }
    return backup.is_stale ? "the backup may lack the last changes of the store " + name : "";
}

// Throws unless the user confirms.
void confirm_replacement(const std::string& doubt) {
    if (!can_prompt()) {
        throw Failure(doubt + "; nothing was changed. If you mean that, add --yes");
    }
    complain("warning: " + doubt);
    if (!confirm_at_terminal("Replace it?")) {
        throw Failure::reported(exit_refused);
    }
}

std::string restored_text(const Response<StoreInfo>& store) {
    return fmt::format("{} store {} with {} value{}{}{}\n",
                       store.asked.reply.status == 201 ? "restored" : "replaced",
                       server::printable(store->name), store->values, store->values == 1 ? "" : "s",
                       store->has_lost_tokens ? "; its tokens were lost, so create new ones" : "",
                       store->suspension.is_suspended ? "; it stays suspended" : "");
}

void report_store_access(const CreateStore& request, const PlainBackup& backup, bool keeps_own) {
    const auto* const newest = backup.newest.empty() ? nullptr : &backup.newest.begin()->second;
    server::report_access(request.name, backup.tokens, request.keep_tokens, newest);
    complain(fmt::format(
        "store {}: {}. The cluster's administrators have access, or anybody if it is open",
        request.name,
        request.keep_tokens ? "tokens, users and passwords that aren't in the backup don't work"
        : keeps_own         ? "it keeps its present tokens and users"
                            : "tokens, users and roles are left out without --keep-tokens"));
    if (request.keep_tokens && backup.tokens.users().is_enabled() &&
        (!backup.origin || backup.origin->store != request.name)) {
        complain(
            "its users must now name this store to sign in; etcdctl and users with only a "
            "certificate can't, and need a token");
    }
}

void report_store_differences(const CreateStore& request, const server::SavedStore& saved,
                              const Response<StoreInfo>& store) {
    std::ranges::for_each(saved.differences(request.name, store->suspension.is_suspended),
                          complain);
    if (!request.max_bytes) {
        const std::uint64_t bytes_max =
            number_of(Json::parse(store.asked.reply.body, nullptr, false), "max_bytes");
        std::ranges::for_each(
            saved.limit_differences(request.name, bytes_max == 0 ? fsm::Limits::none : bytes_max,
                                    store.asked.reply.status != 201),
            complain);
    }
}

}  // namespace

int restore_store(const StoreRestoreOptions& options, Session& session) {
    const CreateStore& request = options.request;
    // This finds a working node, and most mistakes, before the long steps.
    const auto list = call_or_throw(session, ListStores());
    const bool exists =
        std::any_of(list->stores.begin(), list->stores.end(),
                    [&](const Json& store) { return string_of(store, "name") == request.name; });
    if (exists && !request.replace) {
        throw Failure("the store " + request.name +
                      " exists; choose another name, or add --replace");
    }
    const bool would_expose = !options.allows_open && is_open_cluster(session);
    const PlainBackup backup = read_plain_backup(options, session.connection, !would_expose);
    if (would_expose && (backup.tokens.requires_credentials() || backup.has_etcd_users)) {
        throw Failure(
            "the backup has tokens or users, but this cluster needs no token, so anybody could use "
            "the store. Create a token for an administrator first, or add --allow-open");
    }
    if (exists && !options.is_confirmed) {
        if (const auto doubt = doubt_of_replacement(options, backup, session); !doubt.empty()) {
            confirm_replacement(doubt);
        }
    }
    const auto store = restore_from_file(request, *backup.file, backup.bytes, session.endpoints);
    if (store) {
        report_store_access(request, backup, exists && !store->has_lost_tokens);
        report_store_differences(request, backup.saved, store);
    }
    return report_response(session, store.asked, restored_text(store));
}

Response<StoreInfo> restore_from_file(const CreateStore& request, raft::File& file,
                                      std::uint64_t bytes, Endpoints& endpoints,
                                      const std::function<void()>& on_progress) {
    for (std::size_t tried = 1;; ++tried) {
        auto store = restore_on_node(request, file, bytes, endpoints.only_current(), on_progress);
        endpoints.begin();
        if (!store.asked.verdict.again || tried == endpoints.size() ||
            !endpoints.next(store.asked)) {
            return store;
        }
    }
}

}  // namespace cairn::client
