#include "server/client/backup/store_move.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/catalog.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/client/api/reason.h"
#include "server/client/backup/store_restore.h"
#include "server/client/backup/temporary_backup.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/stop_signals.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

// A function that returns false has reported why, and has set the exit status.
class StoreMover {
 public:
    StoreMover(std::string name, Session& source, Session& target, bool is_forced)
        : name_(std::move(name)),
          source_{source, "the source"},
          target_{target, "the target"},
          is_forced_(is_forced) {}

    int run() {
        const bool is_moved = read_side(source_) && read_side(target_) && check_sides() &&
                              (source_.store.suspension.is_for_move() ||
                               (check_target() && check_settings() && check_tokens() &&
                                take_step(source_, Stage::leaving))) &&
                              (source_.stage() == Stage::left ||
                               (copy_unless_stopped() && take_step(source_, Stage::left))) &&
                              (target_.stage() == Stage::arrived ||
                               (copy_quota() && take_step(target_, Stage::arrived)));
        if (is_moved) {
            complain(
                "the store keeps its tokens and users. The tokens, users and certificates of the "
                "source's default store lose access, and the target's administrators gain it. "
                "Certificates of its tokens never again stand for a user of the target");
            return printed(summary());
        }
        cancel();
        complain(whereabouts());
        // The status exit_unavailable promises that nothing was changed.
        return exit_status_ == exit_unavailable && source_.move().id == move_id_ ? exit_unknown
                                                                                 : exit_status_;
    }

 private:
    using Stage = fsm::StoreMove::Stage;

    struct Side {
        Session& session;
        const char* label;
        ClusterView cluster = {};
        bool is_known = false;  // whether `store` is current
        StoreInfo store = {};   // its name is empty if this side has none

        bool has_store() const { return !store.name.empty(); }
        const fsm::StoreMove& move() const { return store.suspension.move; }
        Stage stage() const { return move().stage; }
        std::uint64_t version() const { return number_of(cluster.all, "cluster_version"); }
    };

    bool refuse(const std::string& reason) {
        complain(reason);
        exit_status_ = exit_refused;
        return false;
    }

    bool check(const Side& side, const Asked& asked) {
        if (asked.verdict.exit_status != exit_done && !is_stop_requested()) {
            const std::string node =
                asked.reply.failure.empty() ? "" : asked.endpoint.text() + ": ";
            exit_status_ = fail(side.session, asked,
                                fmt::format("{}: {}{}", side.label, node, asked.verdict.reason));
        }
        return asked.verdict.exit_status == exit_done;
    }

    void show_progress(const std::string& text) const {
        if (!source_.session.json) {
            print(text + "\n");
        }
    }

    std::string command_text(const Side& side, const char* verb, const char* flags = "") const {
        return fmt::format("cairn store {} {}{}{}", verb, name_, side.session.connection.words,
                           flags);
    }

    // Only the cluster's administrators may read a store's status, so this checks the rights too.
    bool read_side(Side& side) {
        const auto store = call(side.session.endpoints, GetStore{name_});
        side.is_known = store || store.status() == exit_not_found;
        side.store = store.result;
        if (!store && (&side == &source_ || !side.is_known)) {
            return check(side, store.asked);
        }
        const auto cluster = call(side.session.endpoints, GetCluster());
        side.cluster = cluster.result;
        return check(side, cluster.asked);
    }

    bool has_copy() const { return target_.move().id == move_id_; }

    bool check_sides() {
        if (name_ == fsm::default_store_name) {
            return refuse(
                "the store default can't be suspended or moved; to copy it, use cairn backup and "
                "cairn store restore");
        }
        if (source_.cluster.founding_id == target_.cluster.founding_id) {
            return refuse("--to-context names the cluster that has the store; choose another");
        }
        if (source_.stage() == Stage::unknown && target_.stage() == Stage::arrived) {
            return adopt_copy();
        }
        if (source_.store.suspension.is_for_move()) {
            if (source_.stage() == Stage::unknown || source_.stage() == Stage::arriving ||
                source_.move().id == 0 ||
                source_.move().other_cluster != target_.cluster.founding_id) {
                can_continue_ = false;
                return refuse(
                    "the store belongs to another move, with " +
                    other_cluster_text(source_.move()) +
                    (source_.stage() == Stage::leaving
                         ? ". Finish that move, or cancel it: " + command_text(source_, "resume")
                         : ", and may serve there; see cairn store list on both sides"));
            }
            move_id_ = source_.move().id;
            show_progress("continuing the move of store " + name_);
        }
        if (source_.stage() == Stage::left && !has_copy()) {
            can_continue_ = false;
            return refuse(
                "the store was moved, but its copy has since been deleted, restored or moved on. "
                "If it is lost, keep the source, and resume that with --force");
        }
        return check_name();
    }

    // The source was restored from a backup that doesn't show how its move ended.
    bool adopt_copy() {
        move_id_ = target_.move().id != 0 ? target_.move().id : move_id_;
        can_continue_ = source_.move().id == move_id_ || is_forced_;
        return can_continue_ ||
               refuse(
                   "the store may have moved, and the target has a store of its name. If that is "
                   "the same store, add --force to record the move as finished");
    }

    bool check_name() {
        if (!target_.has_store() || has_copy()) {
            return true;
        }
        if (const std::uint64_t id = source_.store.cancelled_move_id;
            id != 0 && id == target_.move().id && target_.stage() == Stage::arriving) {
            show_progress("deleting the copy of a cancelled move");
            return check(target_, send_cancellation(target_, id).asked) && read_side(target_);
        }
        if (target_.stage() == Stage::left) {
            return refuse(
                fmt::format("the target still has a suspended store {} from an earlier move. If "
                            "you no longer need it, delete it: {}",
                            name_, command_text(target_, "delete", " --if-moved")));
        }
        return refuse(fmt::format(
            "the target already has another store named {}{}; choose another cluster, or delete "
            "that store",
            name_,
            target_.store.suspension.is_for_move() ? ", from an earlier move that isn't finished"
                                                   : ""));
    }

    bool check_target() {
        show_progress("checking the target");
        const auto needed = std::max<std::uint64_t>(
            source_.version(), source_.store.suspension.is_suspended ? fsm::suspended_move_version
                                                                     : fsm::suspension_version);
        for (const Side* const side : {&source_, &target_}) {
            if (side->version() < needed) {
                return refuse(fmt::format(
                    "{} needs cluster version {}{}; upgrade its members, and run cairn "
                    "upgrade finish",
                    side->label, needed,
                    source_.store.suspension.is_suspended ? " to move a suspended store" : ""));
            }
        }
        if (const std::string error = check_temporary_space(source_.store.backup_bytes);
            !error.empty()) {
            return refuse(error);
        }
        const CreateStore dry_run{.name = name_, .dry_run_bytes = source_.store.bytes};
        return check(target_,
                     call(target_.session.endpoints, dry_run, {.is_harmless = true}).asked);
    }

    // Older nodes don't report their settings.
    bool check_settings() {
        const Json& has = source_.cluster.all;
        const Json& gets = target_.cluster.all;
        if (!has.contains("has_etcd") || !gets.contains("has_etcd")) {
            complain(
                "warning: one side runs an older release, so check yourself that the target has "
                "the source's --etcd, --client-ca, --max-value-bytes and --max-txn-ops. An older "
                "source also stays suspended if the move fails");
            return true;
        }
        std::vector<std::string> missing;
        for (const auto& [key, flag] : {std::pair("has_etcd", "--etcd"),
                                        {"has_client_ca", "--client-ca"},
                                        {"requires_client_cert", "--require-client-cert"},
                                        {"max_value_bytes", "--max-value-bytes"},
                                        {"max_txn_ops", "--max-txn-ops"}}) {
            if (const Json& needed = member_of(has, key);
                needed != false && member_of(gets, key) < needed) {
                missing.push_back(flag + (needed.is_number()
                                              ? fmt::format(" {} (it has {})", needed.dump(),
                                                            number_of(gets, key))
                                              : ""));
            }
        }
        return missing.empty() || is_forced_ ||
               refuse(fmt::format("the target lacks the source's {}; set that on its nodes, or add "
                                  "--force if the store's clients don't need it",
                                  fmt::join(missing, ", ")));
    }

    // Adds a description of each token and certificate of the store to `credentials`.
    bool list_credentials(const Side& side, const std::string& store,
                          std::set<std::string>& credentials) {
        Endpoints endpoints = side.session.endpoints;
        endpoints.client().choose_store(store);
        const auto list = call(endpoints, ListTokens());
        for (const Json& token : list->tokens) {
            credentials.insert("the token " + string_of(token, "id"));
            if (token.contains("certificate")) {
                credentials.insert("the certificate " + string_of(token, "certificate"));
            }
        }
        return problem_reason(list.asked.reply) == Reason::no_such_store || check(side, list.asked);
    }

    // Sets `is_protected` if the cluster's users are enabled.
    bool check_users(const Side& side, bool& is_protected) {
        Endpoints endpoints = side.session.endpoints;
        endpoints.client().choose_store(std::string(fsm::default_store_name));
        const auto users = call(endpoints, ListUsers());
        is_protected = is_protected || users->is_enabled;
        return users.asked.reply.status == 404 || check(side, users.asked);
    }

    // The restore checks the same again, under a reservation.
    bool check_tokens() {
        std::set<std::string> own;
        std::set<std::string> source_administrators;
        std::set<std::string> taken;
        const std::string cluster(fsm::default_store_name);
        if (!list_credentials(source_, name_, own) ||
            !list_credentials(source_, cluster, source_administrators) ||
            !list_credentials(target_, cluster, taken)) {
            return false;
        }
        bool is_source_protected = !source_administrators.empty();
        bool is_target_protected = !taken.empty();
        if (!check_users(source_, is_source_protected) ||
            !check_users(target_, is_target_protected)) {
            return false;
        }
        if (is_source_protected && !is_target_protected) {
            return refuse(
                "the target has no tokens, so anybody could use the store there; create a token "
                "for its administrator first");
        }
        if (own.empty()) {
            return true;
        }
        const auto list = call(target_.session.endpoints, ListStores());
        for (const Json& store : list->stores) {
            taken.clear();
            if (!list_credentials(target_, string_of(store, "name"), taken)) {
                return false;
            }
            const auto shared =
                std::ranges::find_if(own, [&](const auto& each) { return taken.contains(each); });
            if (shared != own.end()) {
                return refuse(server::printable(
                    fmt::format("the target's store {} already has {}; revoke it on one side",
                                string_of(store, "name"), *shared)));
            }
        }
        return check(target_, list.asked);
    }

    fsm::StoreMove step_of(const Side& side, Stage stage) const {
        const Side& other = &side == &source_ ? target_ : source_;
        return {stage, move_id_, other.cluster.founding_id,
                other.session.connection.endpoints.front().text(), source_.move().stays_suspended};
    }

    bool take_step(Side& side, Stage stage) {
        defer_stop_signals();
        if (stage != Stage::left) {
            show_progress(stage == Stage::leaving          ? "suspending the source"
                          : source_.move().stays_suspended ? "finishing the move"
                                                           : "resuming the copy");
        }
        const auto store =
            call(side.session.endpoints, UpdateStore{.name = name_, .move = step_of(side, stage)});
        if (!check(side, store.asked)) {
            side.is_known = !store.asked.verdict.unknown;
            if (!store.asked.verdict.again) {  // somebody else has changed the store
                read_side(side);
            }
            return false;
        }
        side.store.suspension = store->suspension;
        return true;
    }

    // Ctrl-C ends the request that is under way, so that the move can be cancelled at once.
    bool copy_unless_stopped() {
        defer_stop_signals();
        std::stop_source stop;
        const std::jthread watcher([&stop](const std::stop_token& done) {
            while (!done.stop_requested() && !is_stop_requested()) {
                std::this_thread::sleep_for(std::chrono::milliseconds(10));
            }
            stop.request_stop();
        });
        const auto use_token = [this](const std::stop_token& token) {
            for (Endpoints* const each : {&source_.session.endpoints, &target_.session.endpoints}) {
                *each = each->copy(each->timeout(), token);
            }
        };
        use_token(stop.get_token());
        const bool is_copied = copy();
        use_token({});
        return is_copied && !is_stop_requested();
    }

    bool copy() {
        // An operator has resumed the copy by hand, so it may rightly differ by now.
        if (target_.stage() == Stage::arrived) {
            return true;
        }
        return (has_copy() || restore()) && compare() && copy_quota();
    }

    // An operator can change the quota during a move.
    bool copy_quota() {
        const UpdateStore quota{.name = name_, .max_bytes = source_.store.quota_bytes};
        return std::exchange(target_.store.quota_bytes, quota.max_bytes) == quota.max_bytes ||
               check(target_, call(target_.session.endpoints, quota).asked);
    }

    bool compare() {
        show_progress("comparing the copy");
        for (Side* const side : {&source_, &target_}) {
            constexpr std::uint64_t hashed_bytes_per_ms = 20'000;  // on a very busy node
            const auto store = call(
                side->session.endpoints, GetStore{name_, true},
                {.wait = std::chrono::milliseconds(source_.store.bytes / hashed_bytes_per_ms)});
            if (!check(*side, store.asked)) {
                return false;
            }
            side->store = store.result;
            if (store->digest.empty() || side->move().id != move_id_) {
                return refuse(
                    fmt::format("somebody has resumed or restored the store on {}", side->label));
            }
        }
        return source_.store.digest == target_.store.digest ||
               refuse("the copy differs from the source");
    }

    bool restore() {
        show_progress("downloading about " + server::byte_size_text(source_.store.backup_bytes));
        const Response<TemporaryBackup> backup = download_temporary_backup(name_, source_.session);
        if (!backup && backup.asked.reply.status == 0 && backup.asked.reply.failure.empty()) {
            return refuse(backup.asked.verdict.reason);  // this machine has failed, not the source
        }
        if (!check(source_, backup.asked)) {
            return false;
        }
        show_progress("restoring it on the target");
        // An older node refuses a store that is above its quota, so copy_quota() sets the
        // quota later.
        const bool takes_quota = source_.store.bytes <= source_.store.quota_bytes ||
                                 target_.version() >= fsm::suspended_move_version;
        const CreateStore request{.name = name_,
                                  .max_bytes = takes_quota ? source_.store.quota_bytes : 0,
                                  .keep_tokens = true,
                                  .move = step_of(target_, Stage::arriving)};
        const auto store = restore_from_file(request, *backup->file, backup->file_bytes,
                                             target_.session.endpoints);
        if (store.asked.verdict.again) {  // the source must not wait for a second timeout
            return check(target_, store.asked);
        }
        // A lost response, or the request of a killed run, may have created the copy all the same.
        if (!read_side(target_) || !check_name()) {
            return false;
        }
        return has_copy() || (check(target_, store.asked) && refuse("the copy has been deleted"));
    }

    // Takes the suspension back, and deletes the copy. The source refuses if the move is decided.
    void cancel() {
        const bool may_be_leaving = source_.move().id == move_id_
                                        ? source_.stage() == Stage::leaving
                                        : source_.has_store() && !source_.is_known;
        if (!may_be_leaving || (has_copy() && target_.stage() == Stage::arrived)) {
            return;
        }
        show_progress("cancelling the move");
        const auto store = send_cancellation(source_, move_id_);
        if (!store) {
            complain("the move isn't cancelled: " + (store.asked.reply.status == 400
                                                         ? "the source runs an older release"
                                                         : store.asked.verdict.reason));
            source_.is_known = source_.is_known && !store.asked.verdict.unknown;
            if (store.asked.reply.status == 409) {
                const int exit_status = exit_status_;
                read_side(source_);
                exit_status_ = exit_status;
            }
            return;
        }
        source_.store.suspension = store->suspension;
        source_.is_known = true;
        if (has_copy() && !send_cancellation(target_, move_id_)) {
            complain("the target may still have a suspended copy; the next move there deletes it");
        }
    }

    Response<StoreInfo> send_cancellation(const Side& side, std::uint64_t move_id) const {
        fsm::StoreMove step = step_of(side, Stage::cancelled);
        step.id = move_id;
        return call(side.session.endpoints, UpdateStore{.name = name_, .move = step});
    }

    // Says which side has the store after a failure.
    std::string whereabouts() const {
        const std::string again =
            can_continue_ ? "; run this command again to finish the move" : "";
        if (!source_.is_known && move_id_ == source_.move().id) {
            return "the source still has the store, which may be suspended, and the target doesn't "
                   "serve it "
                   "yet" +
                   again;
        }
        if (!source_.is_known) {
            return source_.has_store()
                       ? "the source still has the store, which may be suspended" + again
                       : "nothing was changed; cairn store list on each side shows which one "
                         "serves the store";
        }
        if (!source_.has_store()) {
            return "nothing was changed; the source doesn't have the store. To see whether the "
                   "target serves it, run cairn store list" +
                   target_.session.connection.words;
        }
        if (!can_continue_) {
            return "nothing was changed; the store stays suspended on the source";
        }
        if (source_.store.suspension.is_for_move() && source_.move().id != move_id_ &&
            target_.is_known) {
            return "the store is suspended on the source, because of a move to " +
                   other_cluster_text(source_.move());
        }
        if (source_.stage() == Stage::left) {
            return "the target has the store, but may not serve it yet, and the source stays "
                   "suspended" +
                   again;
        }
        if (source_.stage() == Stage::leaving) {
            const bool may_resume =
                target_.stage() != Stage::arrived && !source_.move().stays_suspended;
            return "the source still has the store, suspended" + again +
                   (may_resume ? ", or cancel it: " + command_text(source_, "resume") : "");
        }
        return source_.store.suspension.is_suspended
                   ? "the source still has the store, suspended"
                   : "the source still has the store, and serves it";
    }

    std::string summary() const {
        std::vector<std::string> endpoints;
        endpoints.reserve(target_.session.connection.endpoints.size());
        for (const server::Endpoint& endpoint : target_.session.connection.endpoints) {
            endpoints.push_back(endpoint.text());
        }
        const std::uint64_t values = target_.store.values;
        if (source_.session.json) {
            return json_line(
                Json{{"name", name_}, {"values", values}, {"endpoints", endpoints}}.dump());
        }
        return fmt::format(
            "moved store {} with {} value{} to the context {}{}\n"
            "Point its clients and backups to {}, and restart them.\n"
            "Clients of the etcd API need the --etcd addresses of these nodes.\n"
            "The store's own tokens stay valid. With TLS, the clients and the target must trust "
            "each other's CA.\n"
            "The source stays suspended. When all clients work, delete it:\n    {}\n",
            name_, values, values == 1 ? "" : "s", target_.session.connection.context,
            target_.store.suspension.is_suspended ? ", where it stays suspended until you resume it"
                                                  : "",
            fmt::join(endpoints, ","), command_text(source_, "delete", " --if-moved"));
    }

    const std::string name_;
    Side source_;
    Side target_;
    const bool is_forced_;
    std::uint64_t move_id_ = server::random_number() | 1U;
    bool can_continue_ = true;  // false: running the command again doesn't help
    int exit_status_ = exit_refused;
};

}  // namespace

int move_store(const std::string& name, Session& source, Session& target, bool is_forced) {
    // Switching to the target's context must not turn a printed deletion against the target.
    if (source.connection.context.empty() &&
        source.connection.words.find(" --endpoint ") == std::string::npos) {
        source.connection.words += " --endpoint " + source.connection.endpoints.front().text();
    }
    return StoreMover(name, source, target, is_forced).run();
}

std::string other_cluster_text(const fsm::StoreMove& move) {
    return move.other_endpoint.empty() ? "another cluster"
                                       : "the cluster at " + server::printable(move.other_endpoint);
}

}  // namespace cairn::client
