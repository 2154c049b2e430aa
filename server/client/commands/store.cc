// The subcommands of `cairn store`.
#include <cstdint>

#include "server/base/byte_size.h"
#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/reason.h"
#include "server/client/backup/store_move.h"
#include "server/client/backup/store_restore.h"
#include "server/client/commands/command.h"
#include "server/client/commands/connection_flags.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/settings/options.h"
#include "server/tools/restore_source.h"

namespace cairn::client {
namespace {

void add_store_quota(CLI::App& app, CreateStore& request) {
    add_option(app, "--max-bytes", "SIZE", request.max_bytes, parse_quota,
               "Quota for the data of the store, such as 50MB, or none\n[default only the limit "
               "of the cluster]");
}

// Changes the store that its first operand names.
class StoreCommand : public ClusterCommand {
 protected:
    void add_store_name(CLI::App& app, std::string& name) {
        store_ = &name;
        add_option(app, "STORE-NAME", "", name, parse_store_name, "Name of the store").required();
    }

 private:
    Traits traits() const override { return {.chooses_store = false}; }
    bool writes() const override { return true; }
    std::string written_store(Session& /*session*/) const override { return *store_; }

    const std::string* store_ = nullptr;
};

class CreateStoreCommand final : public RequestCommand<CreateStore, StoreCommand> {
    void add_flags(CLI::App& app) override {
        add_store_name(app, request_.name);
        add_store_quota(app, request_);
    }

    int run(Session& session) override {
        const auto store = call(session.endpoints, request_);
        return report_response(session, store.asked, "created store " + request_.name + "\n");
    }
};

class ListStoresCommand final : public RequestCommand<ListStores> {
    Traits traits() const override { return {.chooses_store = false}; }

    int run(Session& session) override {
        const auto list = call_or_throw(session, request_);
        return printed(session.json ? json_lines(list->stores) : stores_text(list->stores));
    }
};

class UpdateStoreCommand final : public RequestCommand<UpdateStore, StoreCommand> {
    void add_flags(CLI::App& app) override {
        add_store_name(app, request_.name);
        add_option(app, "--max-bytes", "SIZE", request_.max_bytes, parse_quota,
                   "Quota for the data of the store, such as 50MB, or none")
            .required();
    }

    int run(Session& session) override {
        const auto store = call(session.endpoints, request_);
        return report_response(session, store.asked, "updated store " + request_.name + "\n");
    }
};

class SuspendStoreCommand final : public RequestCommand<UpdateStore, StoreCommand> {
    void add_flags(CLI::App& app) override {
        request_.suspends = true;
        add_store_name(app, request_.name);
    }

    int run(Session& session) override {
        const auto store = call(session.endpoints, request_);
        return report_response(session, store.asked, "suspended store " + request_.name + "\n");
    }
};

class ResumeStoreCommand final : public RequestCommand<UpdateStore, StoreCommand> {
    void add_flags(CLI::App& app) override {
        request_.suspends = false;
        add_store_name(app, request_.name);
        app.add_flag("--force", request_.force,
                     "Resume it even if it may serve in another cluster");
    }

    int run(Session& session) override {
        const auto before = call_or_throw(session, GetStore{request_.name});
        const fsm::Suspension& suspension = before->suspension;
        if (suspension.may_serve_elsewhere()) {
            warn_of_move(suspension.move);
            if (!request_.force) {
                throw Failure(
                    "it stays suspended. If neither side serves it, run cairn store move again. "
                    "Add --force only if the other side is gone for good");
            }
        }
        const auto store = call(session.endpoints, request_);
        if (store && suspension.move.stage == fsm::StoreMove::Stage::leaving) {
            if (store->may_serve_elsewhere) {
                warn_of_move(suspension.move);
            } else {
                complain("its move is cancelled; if " + other_cluster_text(suspension.move) +
                         " has a copy, that stays suspended");
            }
        }
        return report_response(session, store.asked, "resumed store " + request_.name + "\n");
    }

    void warn_of_move(const fsm::StoreMove& move) const {
        complain("warning: the store " + request_.name +
                 (move.stage == fsm::StoreMove::Stage::arriving
                      ? " is the copy of an unfinished move from "
                  : move.stage == fsm::StoreMove::Stage::unknown ? " may have been moved to "
                                                                 : " was moved to ") +
                 other_cluster_text(move) +
                 ". If it serves there too, the two get different writes, and a lock can be held "
                 "on both");
    }
};

class MoveStoreCommand final : public StoreCommand {
    Traits traits() const override {
        return {.chooses_store = false,
                .timeout = std::chrono::seconds(30),
                .timeout_help = "Time for each request, including retries\n[default 30s]"};
    }

    void add_flags(CLI::App& app) override {
        add_store_name(app, name_);
        add_option(app, "--to-context", "CONTEXT", context_, parse_context_name,
                   "Context of the cluster that gets the store, with the token of "
                   "an\nadministrator; see cairn context")
            .required();
        app.add_flag("--force", is_forced_,
                     "Move it even if the target lacks a setting that the source has");
    }

    void read_environment(const server::Environment& environment) override {
        target_ = connection_of_context(context_, environment);
    }

    int run(Session& session) override {
        server::Expected<server::HttpAccess> access = target_.access();
        if (!access) {
            throw Failure("--to-context: " + access.error().text, exit_usage);
        }
        target_.timeout = connection().timeout;
        target_.has_timeout = connection().has_timeout;
        Session target{
            target_, {target_.endpoints, target_.timeout, *std::move(access)}, session.json};
        return move_store(name_, session, target, is_forced_);
    }

    std::string name_;
    std::string context_;
    Connection target_;
    bool is_forced_ = false;
};

class DeleteStoreCommand final : public StoreCommand {
    void add_flags(CLI::App& app) override {
        add_store_name(app, request_.name);
        CLI::Option* const force = app.add_flag(
            "--force", request_.force, "Delete it even if it has values, and hasn't moved away");
        app.add_flag("--if-moved", is_only_if_moved_,
                     "Delete it only if it has moved to another cluster")
            ->excludes(force);
    }

    std::optional<CurlRequest> curl_request() const override {
        return is_only_if_moved_ ? std::nullopt : std::optional(CurlRequest{request_.http()});
    }

    int run(Session& session) override {
        if (is_only_if_moved_) {
            const auto store = call_or_throw(session, GetStore{request_.name});
            if (!has_left(store.result)) {
                throw Failure("the store " + request_.name +
                              " hasn't moved away from this cluster; nothing was deleted");
            }
        }
        Asked asked = call(session.endpoints, request_).asked;
        if (problem_reason(asked.reply) == Reason::store_not_empty) {
            const StoreInfo store = call(session.endpoints, GetStore{request_.name}).result;
            const bool has_arrived = store.suspension.move.stage == fsm::StoreMove::Stage::arrived;
            asked.verdict.reason = "the store " + request_.name +
                                   (has_arrived ? " has moved to this cluster, and" : "") +
                                   " has values; to delete it with them, add --force";
        }
        return report_response(session, asked, "deleted store " + request_.name + "\n");
    }

    static bool has_left(const StoreInfo& store) {
        return store.suspension.move.stage == fsm::StoreMove::Stage::left;
    }

    DeleteStore request_;
    bool is_only_if_moved_ = false;
};

class RestoreStoreCommand final : public StoreCommand {
    Traits traits() const override {
        return {
            .chooses_store = false,
            .timeout_help = "Time for each part of the upload, including retries\n[default 10s]"};
    }

    void add_flags(CLI::App& app) override {
        add_store_name(app, options_.request.name);
        add_store_quota(app, options_.request);
        CLI::Option& file = add_option(
            app, "FILE", "", options_.backup_file, server::parse_path,
            "Backup file of any store or cluster, or directory of cairn "
            "backup\n--follow or --all-stores, or snapshot of etcd; - is standard input,\n"
            "and REMOTE:PATH is read with rclone");
        add_option(app, "--prefix", "TEXT", options_.prefix, server::parse_key_prefix,
                   "For a snapshot of etcd: only the keys that start with this, and\ntheir leases")
            .needs(&file);
        add_option(
            app, "--from", "STORE-NAME", options_.from_store, parse_store_name,
            "Store to take from the backup, also a deleted one\n[default the one to restore]")
            .needs(&file);
        CLI::Option& to =
            add_moment(app, "--to", moment_,
                       "For a directory: an index, a time such as 14:05, or a duration "
                       "ago\nsuch as 10m\n[default the newest]");
        app.add_flag("--replace", options_.request.replace,
                     "Replace the store if it exists. It keeps its tokens and its quota");
        app.add_flag("--yes", options_.is_confirmed,
                     "Replace it even with a stale backup, or that of another store,\n"
                     "another cluster or etcd. Without this, a terminal asks, and a\n"
                     "script is refused")
            ->needs("--replace");
        CLI::Option* const keep =
            app.add_flag("--keep-tokens", options_.request.keep_tokens,
                         "Give the store the access tokens, users and roles of the backup.\n"
                         "With --replace, it loses its own");
        app.add_flag("--allow-open", options_.allows_open,
                     "Restore data that tokens or users have protected, although\n"
                     "this cluster serves everybody")
            ->excludes(keep);
        add_option(app, "--from-etcd", "URL", options_.from_etcd, server::parse_endpoint,
                   "Copy the keys and leases of this etcd instead. Uses --ca,\n"
                   "--client-cert, --client-key and ETCDCTL_USER=NAME:PASSWORD")
            .excludes(&file)
            ->excludes(&to)
            ->excludes(keep);
    }

    void check(const CLI::App& /*app*/) override {
        reject_if(options_.backup_file.empty() && !options_.from_etcd,
                  "FILE: is missing; name a backup, or use --from-etcd");
    }

    bool needs_time() const override { return server::is_duration_moment(moment_); }

    int run(Session& session) override {
        options_.at = server::parse_moment(moment_, now_ns());
        return restore_store(options_, session);
    }

    std::string moment_;
    StoreRestoreOptions options_;
};

}  // namespace

void add_store_commands(CommandSet& commands) {
    CLI::App& store = commands.add_parent("Cluster", "store",
                                          "Create, list, change, move, delete or restore stores");
    commands.add<CreateStoreCommand>(store, "create", "Create an empty store");
    commands.add<ListStoresCommand>(store, "list", "List the stores with their leaders and sizes");
    commands.add<UpdateStoreCommand>(store, "update", "Change the quota of a store");
    commands.add<SuspendStoreCommand>(store, "suspend", "Stop serving the clients of a store");
    commands.add<ResumeStoreCommand>(store, "resume", "Serve a suspended store again");
    commands.add<MoveStoreCommand>(store, "move", "Move a store to another cluster");
    commands.add<DeleteStoreCommand>(store, "delete", "Delete a store with its values and tokens");
    commands.add<RestoreStoreCommand>(store, "restore", "Create or replace a store from a backup");
}

}  // namespace cairn::client
