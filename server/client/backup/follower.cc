#include "server/client/backup/follower.h"

#include <chrono>
#include <climits>
#include <csignal>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/base/duration.h"
#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/client/api/encoding.h"
#include "server/client/backup/backup.h"
#include "server/client/backup/backup_store.h"
#include "server/client/files/descriptor.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/tools/restore.h"

namespace cairn::client {
namespace {

// What came of asking one node, or all of them.
struct BackupAttempt {
    enum class Kind : std::uint8_t {
        done,
        unavailable,  // it may work later
        gone,         // the history doesn't have the place
        refused,      // it won't work until somebody changes something
    };
    Kind kind = Kind::done;
    std::string reason;
};

BackupAttempt backup_attempt_of(const server::HttpReply& reply, const Verdict& verdict) {
    using enum BackupAttempt::Kind;
    return {verdict.exit_status == exit_done   ? done
            : reply.status == 410              ? gone
            : verdict.again && !reply.is_final ? unavailable
                                               : refused,
            verdict.reason};
}

class BackupFollower {
 public:
    BackupFollower(const FollowOptions& options, Session& session)
        : options_(options),
          session_(session),
          endpoints_(session.endpoints),
          store_(options.directory, options.keep_ns) {}

    // Returns an empty string after a stop, or the error that has ended it.
    std::string run();

 private:
    using Kind = BackupAttempt::Kind;
    using Clock = Endpoints::Clock;

    bool step();
    void finish();
    template <class Ask>
    BackupAttempt ask_each_node(const Ask& ask);
    BackupAttempt fetch_changes(const server::BackupRange& range);
    BackupAttempt fetch_base();
    BackupAttempt check_cluster(std::uint64_t founding_id) const;
    BackupAttempt start_range(const std::optional<server::BackupRange>& before);
    void renew_base();
    void warn_of_stores(const Downloaded& got);
    void save_changes();
    void save_base();
    void note(const BackupAttempt& attempt);
    void fail_unless_empty(const std::string& error) { error_ = error_.empty() ? error : error_; }

    const FollowOptions& options_;
    Session& session_;
    Endpoints& endpoints_;
    BackupStore store_;
    std::string error_;
    bool is_behind_ = false;       // the last part wasn't the newest
    bool is_failing_ = false;      // and that has been reported
    bool has_stores_ = false;      // according to the last response with changes
    bool has_new_stores_ = false;  // the one before it showed none
    bool has_warned_ = false;      // that stores are left out
    std::optional<Clock::time_point> gone_since_;
    Clock::time_point next_base_at_;
    std::optional<server::v1::HistoryPart> unsaved_changes_;
    std::optional<server::BackupFile> unsaved_base_;  // at BackupStore::download_path()
};

std::string BackupFollower::run() {
    constexpr std::chrono::seconds poll_interval{1};
    error_ = store_.open();
    if (const std::optional<server::BackupRange> range = store_.newest_range()) {
        complain(fmt::format("the backup resumes after {} (index {})",
                             server::local_time_text(range->last_ns), range->last_index()));
    }
    while (error_.empty() && !endpoints_.stop().stop_requested()) {
        if (!step() && error_.empty()) {
            endpoints_.pause(poll_interval);
        }
    }
    if (error_.empty()) {
        finish();
    }
    return error_;
}

// Returns whether there is more to do at once.
bool BackupFollower::step() {
    const std::optional<server::BackupRange> range = store_.newest_range();
    BackupAttempt attempt{Kind::gone, ""};
    if (range) {
        attempt = ask_each_node([&] { return fetch_changes(*range); });
    }
    if (attempt.kind != Kind::done) {
        save_changes();
    }
    if (attempt.kind == Kind::gone) {
        attempt = start_range(range);
        is_behind_ = true;
    }
    note(attempt);
    if (attempt.kind == Kind::done && error_.empty()) {
        renew_base();
    }
    if (std::exchange(has_new_stores_, false) && !has_warned_ &&
        session_.connection.store.empty()) {
        warn_of_stores(download_backup({}, -1, session_));
    }
    return attempt.kind == Kind::done && is_behind_;
}

// Fetches the last changes, so that a planned stop loses none.
void BackupFollower::finish() {
    constexpr std::chrono::seconds time_max{3};
    const Clock::time_point end_at = Clock::now() + time_max;
    endpoints_ = endpoints_.copy(time_max, {});
    for (bool has_more = true; has_more && error_.empty() && Clock::now() < end_at;) {
        const std::optional<server::BackupRange> range = store_.newest_range();
        has_more = range &&
                   ask_each_node([&] { return fetch_changes(*range); }).kind == Kind::done &&
                   is_behind_;
    }
    save_changes();
}

// Stays with the first node that succeeds. The result is `refused` only if all nodes refuse. It is
// `gone` if no other node can help, or none has for --timeout.
template <class Ask>
BackupAttempt BackupFollower::ask_each_node(const Ask& ask) {
    BackupAttempt all{Kind::refused, ""};
    bool is_gone = false;
    for (std::size_t tried = 0; tried < endpoints_.size(); ++tried) {
        const BackupAttempt one = ask();
        if (one.kind == Kind::done || !error_.empty() || endpoints_.stop().stop_requested()) {
            gone_since_.reset();
            return {one.kind == Kind::done ? Kind::done : Kind::unavailable, ""};
        }
        is_gone = is_gone || one.kind == Kind::gone;
        all.kind = one.kind == Kind::unavailable ? one.kind : all.kind;
        all.reason += (tried == 0 ? "" : "; ") + endpoints_.current().text() + ": " + one.reason;
        Asked ignored;
        endpoints_.begin();
        endpoints_.next(ignored);
    }
    // After an outage of all nodes, the one with the history gets its whole time again.
    const Clock::time_point since = gone_since_.value_or(Clock::now());
    gone_since_ = is_gone ? std::optional(since) : std::nullopt;
    if (is_gone &&
        (all.kind == Kind::refused || Clock::now() - since >= session_.connection.timeout)) {
        all.kind = Kind::gone;
    }
    return all;
}

BackupAttempt BackupFollower::fetch_changes(const server::BackupRange& range) {
    constexpr std::int64_t idle_file_interval_ns = 5 * server::ns_per_s;
    server::HttpQuestion question{.target = "/v1/cluster/history?after=" + range.end.format()};
    add_deadline(server_deadline(endpoints_.attempt()), question);
    const server::HttpReply reply = endpoints_.client().ask(endpoints_.current(), question,
                                                            {.timeout = endpoints_.attempt(),
                                                             .silence = endpoints_.attempt(),
                                                             .answer_bytes_max = INT_MAX,
                                                             .stop = endpoints_.stop()});
    BackupAttempt attempt = backup_attempt_of(reply, judge(reply, Repeat::harmless, false));
    if (attempt.kind != Kind::done) {
        return attempt;
    }
    has_new_stores_ = !std::exchange(has_stores_, reply.has_stores) && has_stores_;
    server::v1::HistoryPart part;
    if (!part.ParseFromString(reply.body) || !server::is_valid_part(part) ||
        server::BackupFile::of(part).after != range.end) {
        return {Kind::unavailable, "the response is damaged, or not from a Cairn node"};
    }
    attempt = check_cluster(part.founding_id());
    if (attempt.kind != Kind::done) {
        return attempt;
    }
    const server::BackupFile file = server::BackupFile::of(part);
    is_behind_ = !part.is_newest() && file.last > range.end;
    if (file.last > range.end || file.time_ns > range.last_ns) {
        unsaved_changes_ = std::move(part);
    }
    if (file.last > range.end || file.time_ns - range.last_ns >= idle_file_interval_ns) {
        save_changes();
    }
    return {};
}

BackupAttempt BackupFollower::fetch_base() {
    unsaved_base_.reset();
    const std::string path = store_.download_path();
    ::unlink(path.c_str());
    Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file.is_open() || !raft::give_to_owner_of_parent(path)) {
        fail_unless_empty(system_error(path));
        return {Kind::refused, ""};
    }
    const Downloaded got = download_backup({}, file.get(), session_);
    errno = got.write_error;
    if (got.write_error != 0 || ::fsync(file.get()) != 0 || !file.close()) {
        fail_unless_empty(system_error(path));
        return {Kind::refused, ""};
    }
    if (got.asked.verdict.exit_status != exit_done) {
        return backup_attempt_of(got.asked.reply, got.asked.verdict);
    }
    if (!has_warned_ && session_.connection.store.empty()) {
        warn_of_stores(got);
    }
    std::string error;
    const std::optional<server::LoadedSnapshot> backup =
        server::read_backup(raft::posix_file_system(), path, error);
    if (!backup) {
        return {Kind::refused, server::printable(error)};
    }
    const server::BackupFile base = server::BackupFile::of(*backup);
    const std::optional<server::BackupRange> range = store_.newest_range();
    BackupAttempt attempt = check_cluster(base.time_ns > 0 ? base.founding_id : 0);
    if (attempt.kind == Kind::done && range && base.last < range->end) {
        return {Kind::refused,
                fmt::format("the cluster has gone back from index {} to {}; use a new directory",
                            range->end.index, base.last.index)};
    }
    if (attempt.kind == Kind::done) {
        unsaved_base_ = base;
    }
    return attempt;
}

BackupAttempt BackupFollower::check_cluster(std::uint64_t founding_id) const {
    const std::uint64_t known = store_.directory().founding_id();
    if (founding_id == 0) {
        return {Kind::unavailable, "the cluster is still starting"};
    }
    if (known != 0 && known != founding_id) {
        return {
            Kind::refused,
            server::in_quotes(options_.directory, 1000) +
                " has the backup of another cluster or store; check --endpoint and --store, or use "
                "a new directory after a restore or recovery"};
    }
    return {};
}

BackupAttempt BackupFollower::start_range(const std::optional<server::BackupRange>& before) {
    BackupAttempt attempt = ask_each_node([this] { return fetch_base(); });
    if (!unsaved_base_ || attempt.kind != Kind::done) {
        return attempt;
    }
    if (before && unsaved_base_->last == before->end) {
        return {Kind::unavailable, "no node has the history after index " + before->end.format()};
    }
    if (before) {
        complain(fmt::format(
            "warning: the backup has a hole after {} (index {}), because no node has those changes "
            "any more; it continues at {} (index {})",
            server::local_time_text(before->last_ns), before->last_index(),
            server::local_time_text(unsaved_base_->time_ns), unsaved_base_->last.index));
    }
    save_base();
    return attempt;
}

// The changes go on if this fails.
void BackupFollower::renew_base() {
    constexpr std::chrono::minutes retry_interval{1};
    if (!unsaved_base_ && !is_behind_ && Clock::now() >= next_base_at_ && store_.is_base_due()) {
        const BackupAttempt attempt = ask_each_node([this] { return fetch_base(); });
        if (!attempt.reason.empty()) {
            complain("warning: can't download a new full backup: " + attempt.reason);
            next_base_at_ = Clock::now() + retry_interval;
        }
    }
    // It waits until the changes have reached it, or a crash would leave a hole before it.
    const std::optional<server::BackupRange> range = store_.newest_range();
    if (unsaved_base_ && range && unsaved_base_->last <= range->end) {
        save_base();
    }
}

void BackupFollower::warn_of_stores(const Downloaded& got) {
    const bool is_known = got.asked.verdict.exit_status == exit_done && got.stores;
    if (is_known && got.stores->empty()) {
        return;
    }
    has_warned_ = true;
    complain(fmt::format(
        "warning: this backup has only one store and leaves out {}; run cairn backup --follow "
        "--store NAME for each store, with a directory of its own",
        is_known ? fmt::format("{} and all that are created later", fmt::join(*got.stores, ", "))
                 : "all others"));
}

void BackupFollower::save_changes() {
    if (unsaved_changes_) {
        fail_unless_empty(store_.add_changes(*unsaved_changes_));
        unsaved_changes_.reset();
    }
}

void BackupFollower::save_base() {
    const std::optional<server::BackupFile> base = std::exchange(unsaved_base_, std::nullopt);
    if (!base) {
        return;
    }
    fail_unless_empty(store_.add_base(*base));
    if (error_.empty()) {
        const std::string path = store_.directory().path_of(*base);
        const Json summary{{"file", path}, {"index", base->last.index}};
        print(session_.json
                  ? json_line(summary.dump(-1, ' ', false, Json::error_handler_t::replace))
                  : fmt::format("wrote a full backup of index {} to {}\n", base->last.index,
                                server::printable(path)));
    }
}

// An outage gets one line when it begins, and one when it ends.
void BackupFollower::note(const BackupAttempt& attempt) {
    if (attempt.kind == Kind::refused) {
        fail_unless_empty(attempt.reason);
    } else if (attempt.kind == Kind::done) {
        if (std::exchange(is_failing_, false)) {
            complain("the backup continues");
        }
    } else if (!attempt.reason.empty() && !std::exchange(is_failing_, true)) {
        complain("warning: the backup is waiting for a node: " + attempt.reason);
    }
}

}  // namespace

int follow_backup(const FollowOptions& options, Session& session) {
    if (options.directory == "-") {
        complain("--follow: needs a directory, not standard output");
        return exit_usage;
    }
    sigset_t signals;
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGTERM);
    ::sigaddset(&signals, SIGINT);
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    std::signal(SIGPIPE, SIG_IGN);  // the backup outlives the reader of its messages
    std::signal(SIGXFSZ, SIG_IGN);  // a limit on the size of files then gets an error message
    std::stop_source stop;
    const std::jthread waiting([&](const std::stop_token& is_over) {
        const timespec interval{.tv_sec = 0, .tv_nsec = 200 * server::ns_per_ms};
        while (!is_over.stop_requested() && !stop.stop_requested()) {
            if (::sigtimedwait(&signals, nullptr, &interval) > 0) {
                stop.request_stop();
            }
        }
    });
    session.endpoints = session.endpoints.copy(session.connection.timeout, stop.get_token());
    const std::string error = BackupFollower(options, session).run();
    if (!error.empty()) {
        complain(server::printable(error));
    }
    return error.empty() ? exit_done : exit_refused;
}

}  // namespace cairn::client
