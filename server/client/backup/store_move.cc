#include "server/client/backup/store_move.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/stores/catalog.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/client/backup/move_checks.h"
#include "server/client/backup/move_watchdog.h"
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
        const bool is_ready = read_side(source_) && read_side(target_) && check_sides() &&
                              (source_.store.suspension.is_for_move() || check_target());
        const bool is_decided = is_ready && (source_.stage() == Stage::left || decide());
        if (is_decided) {
            hold_stop_signals();  // the store serves nowhere until the last step
        }
        const bool is_moved = is_decided ? target_.stage() == Stage::arrived ||
                                               (copy_quota() && take_step(target_, Stage::arrived))
                                         : !is_cancelled_ && is_finished_by_another_run();
        defer_stop_signals();
        if (is_moved) {
            complain(
                "the store keeps its tokens and users. The tokens, users and certificates of the "
                "source's default store lose access, and the target's administrators gain it. "
                "The target reserves the certificate names of its tokens");
            return printed(summary());
        }
        complain(whereabouts());
        // The status exit_unavailable promises that nothing was changed.
        return exit_status_ == exit_unavailable && source_.move().id == move_id_ ? exit_unknown
                                                                                 : exit_status_;
    }

 private:
    using Stage = fsm::StoreMove::Stage;

    using Side = MoveSide;

    bool refuse(const std::string& reason) {
        complain(reason);
        exit_status_ = exit_refused;
        return false;
    }

    bool is_interrupted() const {
        return is_stop_requested() || (watchdog_ && watchdog_->has_stalled());
    }

    bool check(const Side& side, const Asked& asked) {
        if (asked.verdict.exit_status == exit_done) {
            record_progress();
        } else if (!is_interrupted()) {
            exit_status_ = side.report(asked);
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
    // A failed request leaves what is known of the side, because cancel() needs it.
    bool read_side(Side& side) {
        const auto store = call(side.session.endpoints, GetStore{name_});
        side.is_known = store || store.status() == exit_not_found;
        side.store = side.is_known ? store.result : side.store;
        if (!store && (&side == &source_ || !side.is_known)) {
            return check(side, store.asked);
        }
        const auto cluster = call(side.session.endpoints, GetCluster());
        side.cluster = cluster ? cluster.result : side.cluster;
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
        const int status = report_failures(source_.session, [this] {
            check_move_target(source_, target_, is_forced_);
            return exit_done;
        });
        exit_status_ = status == exit_done ? exit_status_ : status;
        return status == exit_done;
    }

    fsm::StoreMove step_of(const Side& side, Stage stage) const {
        const Side& other = &side == &source_ ? target_ : source_;
        return {stage, move_id_, other.cluster.founding_id,
                other.session.connection.endpoints.front().text(), source_.move().stays_suspended};
    }

    bool take_step(Side& side, Stage stage) {
        const auto store =
            call(side.session.endpoints, UpdateStore{.name = name_, .move = step_of(side, stage)});
        if (!check(side, store.asked)) {
            side.is_known = !store.asked.verdict.unknown;
            if (!store.asked.verdict.again) {  // somebody else has changed the store
                const int step_status = exit_status_;
                read_side(side);
                exit_status_ = step_status;
            }
            return false;
        }
        side.store.suspension = store->suspension;
        return true;
    }

    // Takes the steps up to the decision, or cancels them. The store serves nowhere meanwhile.
    bool decide() {
        const bool is_suspended = source_.store.suspension.is_for_move();
        if (!is_suspended) {
            show_progress("suspending the source");
        }
        // The nodes show no progress while they write, load or hash the whole store.
        constexpr std::uint64_t silent_bytes_per_ms = 10'000;
        const std::chrono::milliseconds patience =
            source_.session.endpoints.timeout() +
            std::chrono::milliseconds(1000 + source_.store.backup_bytes / silent_bytes_per_ms);
        const UpdateStore cancellation{.name = name_, .move = step_of(source_, Stage::cancelled)};
        watchdog_.emplace(patience, [this, cancellation, nodes = source_.session.endpoints](
                                        const std::stop_token& stop) {
            Endpoints own = nodes.copy(nodes.timeout(), stop);
            if (!is_copy_serving_) {
                call(own, cancellation);  // cancel() repeats it, and reports the result
            }
        });
        const bool is_decided = (is_suspended || take_step(source_, Stage::leaving)) &&
                                copy_unless_stopped() && take_step(source_, Stage::left);
        if (!is_decided) {
            if (watchdog_->has_stalled()) {
                complain(
                    fmt::format("the move has made no progress for {}s; if it is only slow, "
                                "raise --timeout",
                                patience.count() / 1000));
                exit_status_ = exit_unavailable;
            }
            cancel();
        }
        watchdog_.reset();
        return is_decided;
    }

    // A signal or a stall ends the request that is under way, so that the move is cancelled at
    // once.
    bool copy_unless_stopped() {
        const auto use_token = [this](const std::stop_token& token) {
            for (Endpoints* const each : {&source_.session.endpoints, &target_.session.endpoints}) {
                *each = each->copy(each->timeout(), token);
            }
        };
        use_token(watchdog_->token());
        const bool is_copied = copy();
        use_token({});
        if (is_copied) {
            show_progress("finishing the move");
        }
        return is_copied && !is_interrupted();
    }

    void record_progress() {
        is_copy_serving_ = has_copy() && target_.stage() == Stage::arrived;
        if (watchdog_) {
            watchdog_->record_progress();
        }
    }

    bool copy() {
        record_progress();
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
        const auto on_progress = [this] { record_progress(); };
        const auto backup = download_temporary_backup(name_, source_.session, on_progress);
        if (!backup && backup.asked.reply.status == 0 && backup.asked.reply.failure.empty()) {
            return refuse(backup.asked.verdict.reason);  // this machine has failed, not the source
        }
        if (!check(source_, backup.asked)) {
            return false;
        }
        show_progress("restoring it on the target");
        CreateStore request{
            .name = name_, .keep_tokens = true, .move = step_of(target_, Stage::arriving)};
        if (source_.store.quota_bytes != 0) {
            request.max_bytes = source_.store.quota_bytes;
        }
        const auto store = restore_from_file(request, *backup->file, backup->file_bytes,
                                             target_.session.endpoints, on_progress);
        is_restore_unknown_ = store.asked.verdict.unknown;
        target_.store = store ? store.result : target_.store;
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
        const auto store = send_cancellation(source_, move_id_);
        show_progress("cancelling the move");  // only now, because the output can block
        if (!store) {
            complain("the move isn't cancelled: " + store.asked.verdict.reason);
            return;
        }
        source_.store.suspension = store->suspension;
        source_.is_known = is_cancelled_ = true;
        if (has_copy() ? !send_cancellation(target_, move_id_) : is_restore_unknown_) {
            complain("the target may still have a suspended copy; the next move there deletes it");
        }
    }

    Response<StoreInfo> send_cancellation(const Side& side, std::uint64_t move_id) const {
        fsm::StoreMove step = step_of(side, Stage::cancelled);
        step.id = move_id;
        return call(side.session.endpoints, UpdateStore{.name = name_, .move = step});
    }

    // Reads both sides again after a failure, because this run may have been stalled for long.
    bool is_finished_by_another_run() {
        const auto refresh = [this](Side& side) {
            const auto time =
                std::min(side.session.endpoints.timeout(), std::chrono::milliseconds(3000));
            Endpoints impatient = side.session.endpoints.copy(time, {});
            const auto store = call(impatient, GetStore{name_});
            side.is_known = store || store.status() == exit_not_found;
            side.store = side.is_known ? store.result : side.store;
        };
        if (!source_.has_store() || !can_continue_) {
            return false;
        }
        refresh(source_);
        if (source_.is_known && source_.has_store() && source_.stage() != Stage::left) {
            return false;
        }
        if (source_.stage() == Stage::left &&
            source_.move().other_cluster == target_.cluster.founding_id) {
            move_id_ = source_.move().id;
        }
        refresh(target_);
        const bool is_finished =
            target_.stage() == Stage::arrived &&
            (has_copy() ||
             (!source_.has_store() && target_.move().other_cluster == source_.cluster.founding_id));
        if (is_finished && source_.is_known) {
            complain("another run of this command has finished the move");
        }
        return is_finished && source_.is_known;
    }

    // Says which side has the store after a failure.
    std::string whereabouts() const {
        const std::string again =
            can_continue_ ? "; run this command again to finish the move" : "";
        if (!source_.is_known && has_copy() && target_.stage() == Stage::arrived) {
            return "the target has the store, and the source doesn't respond" + again;
        }
        if (!source_.is_known) {
            return source_.has_store()
                       ? "the source doesn't respond; unless another run has finished the move, "
                         "the source still has the store, which may be suspended" +
                             again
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
    bool is_cancelled_ = false;
    bool is_restore_unknown_ = false;  // the target may have created the copy without a response
    // An operator has resumed the copy by hand, so the source must stay suspended.
    std::atomic<bool> is_copy_serving_ = false;
    int exit_status_ = exit_refused;
    std::optional<MoveWatchdog> watchdog_;  // exists during decide()
};

}  // namespace

int move_store(const std::string& name, Session& source, Session& target, bool is_forced) {
    // Switching to the target's context must not turn a printed deletion against the target.
    if (source.connection.context.empty() && !source.connection.words.contains(" --endpoint ")) {
        source.connection.words += " --endpoint " + source.connection.endpoints.front().text();
    }
    return StoreMover(name, source, target, is_forced).run();
}

std::string other_cluster_text(const fsm::StoreMove& move) {
    return move.other_endpoint.empty() ? "another cluster"
                                       : "the cluster at " + server::printable(move.other_endpoint);
}

}  // namespace cairn::client
