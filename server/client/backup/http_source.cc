#include "server/client/backup/http_source.h"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <condition_variable>
#include <mutex>
#include <ranges>
#include <sstream>

#include <fcntl.h>

#include "raft/base/descriptor.h"
#include "server/base/rfc3339.h"
#include "server/client/api/call.h"
#include "server/client/api/encoding.h"
#include "server/client/backup/backup.h"
#include "server/client/backup/confirmation.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

using server::BackupAttempt;

namespace {

BackupAttempt backup_attempt_of(const server::HttpReply& reply, const Verdict& verdict) {
    using enum BackupAttempt::Kind;
    return {verdict.exit_status == exit_done   ? done
            : reply.status == 410              ? gone
            : verdict.again && !reply.is_final ? unavailable
                                               : refused,
            verdict.reason};
}

}  // namespace

// A follower that has been running gives its token file the timeout to get a new token.
BackupAttempt HttpSource::with_token_patience(BackupAttempt attempt,
                                              const server::HttpReply& reply) {
    const Endpoints::Clock::time_point now = Endpoints::Clock::now();
    if (reply.status == 200) {
        was_accepted_ = true;
        refused_since_.reset();
    } else if (reply.status == 401 && was_accepted_ && endpoints_.client().has_token_source()) {
        refused_since_ = refused_since_.value_or(now);
        if (now < *refused_since_ + endpoints_.timeout()) {
            attempt.kind = BackupAttempt::Kind::unavailable;
        }
    }
    return attempt;
}

void HttpSource::next_node() {
    Asked ignored;
    endpoints_.begin();
    endpoints_.next(ignored);
}

BackupAttempt HttpSource::list_stores(server::ListedPositions& positions) {
    using enum BackupAttempt::Kind;
    const std::int64_t began_ns = server::system_clock().steady_ns();
    auto list = call(endpoints_, ListPositions());
    for (const Json& store : list->stores) {
        server::ListedPosition& position = positions[string_of(store, "name")] = {
            string_of(store, "position"),
            server::parse_rfc3339(string_of(store, "time")).value_or(0), began_ns};
        char separator = 0;
        std::istringstream(position.text) >> std::hex >> position.founding_id >> separator >>
            std::dec >> position.index;
    }
    if (list && (!positions.contains(std::string(fsm::default_store_name)) ||
                 !std::ranges::all_of(positions | std::views::keys, fsm::is_store_name))) {
        mark_malformed(list.asked);
    }
    BackupAttempt attempt;
    if (!list) {
        attempt = {list.status() == exit_unavailable ? unavailable : refused,
                   list.asked.endpoint.text() + ": " + list.asked.verdict.reason};
    }
    return with_token_patience(std::move(attempt), list.asked.reply);
}

HttpSource::Changes HttpSource::read_changes(const fsm::Cursor& after) {
    server::HttpQuestion question{.target = "/v1/cluster/history?after=" + after.format()};
    add_max_version(question);
    add_deadline(server_deadline(endpoints_.attempt()), question);
    server::HttpReply reply = endpoints_.client().ask(endpoints_.current(), question,
                                                      {.timeout = endpoints_.attempt(),
                                                       .silence = endpoints_.attempt(),
                                                       .answer_bytes_max = INT_MAX,
                                                       .stop = endpoints_.stop()});
    BackupAttempt attempt =
        with_token_patience(backup_attempt_of(reply, judge(reply, Repeat::harmless, false)), reply);
    if (reply.status == 400) {  // the index is ahead of the store; a full backup shows why
        attempt.kind = BackupAttempt::Kind::gone;
    }
    return {std::move(attempt), std::move(reply.body), reply.status == 409,
            reply.has_stores && session_.connection.store.empty()};
}

server::Expected<BackupAttempt> HttpSource::download(const std::string& path) {
    ::unlink(path.c_str());
    Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (file.is_open() && raft::give_to_owner_of_parent(path)) {
        const Downloaded got = download_backup({}, file.get(), session_);
        errno = got.write_error;
        if (got.write_error == 0 && ::fsync(file.get()) == 0 && file.close()) {
            return with_token_patience(backup_attempt_of(got.asked.reply, got.asked.verdict),
                                       got.asked.reply);
        }
    }
    return system_failure(path);
}

BackupAttempt HttpSource::read_catalog(std::optional<fsm::Catalog>& catalog) {
    const Downloaded got = download_backup({}, -1, session_);
    catalog = got.catalog;
    return with_token_patience(backup_attempt_of(got.asked.reply, got.asked.verdict),
                               got.asked.reply);
}

std::optional<std::string> HttpSource::confirm(const SavedTimes& saved) {
    return confirm_backups(saved, endpoints_);
}

void HttpSource::allow_last_requests(std::chrono::milliseconds timeout,
                                     std::optional<std::chrono::nanoseconds> time_max) {
    std::stop_source stop;
    endpoints_ = endpoints_.copy(timeout, stop.get_token());
    stop_timer_ = {};
    if (time_max) {
        stop_timer_ =
            std::jthread([stop, time = *time_max](const std::stop_token& is_over) mutable {
                std::mutex mutex;
                std::unique_lock lock(mutex);
                std::condition_variable_any().wait_for(lock, is_over, time, [] { return false; });
                stop.request_stop();
            });
    }
}

}  // namespace cairn::client
