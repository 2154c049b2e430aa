#include "server/client/backup/follow_command.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <future>
#include <system_error>
#include <thread>
#include <utility>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "raft/base/descriptor.h"
#include "server/backup/backup_layout.h"
#include "server/backup/copy_scheduler.h"
#include "server/backup/follower.h"
#include "server/base/printable.h"
#include "server/base/progress_line.h"
#include "server/client/api/call.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/backup/confirmation.h"
#include "server/client/backup/http_source.h"
#include "server/client/backup/local_disk.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/tools/directory_lock.h"
#include "server/tools/rclone.h"

namespace cairn::client {

using server::FollowOptions;

namespace {

class CopyThread final : public server::CopyRunner {
 public:
    void start(Job job) override {
        stop_ = {};
        running_ = std::async(std::launch::async, std::move(job), stop_.get_token());
    }
    std::optional<server::CopyResult> poll() override {
        return running_.wait_for(std::chrono::seconds(0)) == std::future_status::ready
                   ? std::optional(running_.get())
                   : std::nullopt;
    }
    void finish(std::chrono::nanoseconds time, const std::stop_token& stop) override {
        const std::stop_callback on_stop(stop, [this] { stop_.request_stop(); });
        running_.wait_for(time);
        stop_.request_stop();
        running_.wait();
    }

 private:
    std::stop_source stop_;
    std::future<server::CopyResult> running_;
};

class PrintedBackupLog final : public server::BackupLog {
 public:
    PrintedBackupLog(const FollowOptions& options, bool is_json)
        : options_(options), is_json_(is_json) {}

    void write(const std::string& line) override { complain(line); }
    void report_base(const std::string& path, fsm::Index index) override {
        const Json summary{{"file", path}, {"index", index}};
        print(is_json_ ? json_line(summary.dump(-1, ' ', false, Json::error_handler_t::replace))
                       : fmt::format("wrote a full backup of index {} to {}\n", index,
                                     server::printable(path)));
    }
    std::optional<std::string> stamp(const SavedTimes& saved) override {
        return write_stamp(saved, options_.stamp_file);
    }

 private:
    const FollowOptions& options_;
    const bool is_json_;
};

// The command may take as long as --keep retains the files, but at least slow_copy_time() and at
// most an hour. Each timeout doubles the limit.
server::CopyRunner::Job after_command_job(const FollowOptions& options) {
    constexpr std::int64_t limit_s_max = 3600;
    static_assert(limit_s_max * server::ns_per_s < server::copy_time_max_ns);
    const std::chrono::seconds limit(
        std::clamp<std::int64_t>(options.keep_ns.value_or(INT64_MAX) / server::ns_per_s,
                                 server::slow_copy_time(options).count(), limit_s_max));
    server::ExternalCommand command{{"/bin/sh", "-c", options.after}, limit};
    return [command](const std::stop_token& stop) mutable {
        const server::ExternalCommand::Result result = command.run(stop);
        if (result.is_timed_out) {  // the command may just be slow
            command.time_limit =
                std::min<std::chrono::seconds>(2 * command.time_limit, std::chrono::days(1));
        }
        return result.outcome
                   ? server::CopyResult()
                   : server::Error::unavailable("the command " + result.outcome.error().text);
    };
}

// Without --store, a backup has all stores, so that it also gets those that are created later. A
// directory with one store, or a token for only one, goes on with that store; the follower refuses
// if that leaves out others. This waits for a node, because only the cluster knows the token.
bool follows_all_stores(const std::string& path, raft::FileSystem& files, Session& session) {
    if (!session.connection.store.empty() || !server::list_generations(files, path).empty()) {
        return false;
    }
    if (server::is_cluster_backup(files, path)) {
        return true;
    }
    // A stop doesn't end a request, because it must still save the last changes.
    constexpr std::chrono::milliseconds timeout_max = std::chrono::seconds(5);
    Endpoints nodes = session.endpoints.copy(std::min(session.connection.timeout, timeout_max), {});
    for (bool has_warned = false;;) {
        const auto list = call(nodes, ListPositions());
        if (list.status() != exit_unavailable || session.endpoints.stop().stop_requested()) {
            return list.status() == exit_done || list.status() == exit_unavailable;
        }
        if (!std::exchange(has_warned, true)) {
            complain("warning: the backup is waiting for a node: " + list.asked.endpoint.text() +
                     ": " + list.asked.verdict.reason);
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(250));
    }
}

server::FollowResult run_real_follower(FollowOptions options, Session& session) {
    const std::string& path = options.directory;
    LocalDisk disk;
    value_or_throw(disk.create_folder(path));
    const Descriptor lock = server::lock_backup_directory(path);
    if (!lock.is_open()) {
        throw Failure(server::printable(
            errno == EWOULDBLOCK ? path + ": another cairn backup --follow uses this directory"
                                 : system_error(path)));
    }
    options.all_stores = options.all_stores || follows_all_stores(path, disk.files(), session);
    HttpSource source(session);
    CopyThread runner;
    PrintedBackupLog log(options, session.json);
    server::Rclone remote(options.copy_to, server::copy_state_path(options.directory),
                          server::slow_copy_time(options));
    server::Expected<server::FollowResult> result =
        server::run_follower(options, {disk, server::system_clock(), source, runner, log, remote,
                                       after_command_job(options), server::show_progress_line,
                                       [&lock] { server::mark_backup_running(lock); }});
    if (!result && options.follows &&
        result.error().text.ends_with(std::generic_category().message(ENOSPC))) {
        result = server::Error::unavailable(
            result.error().text +
            "; give the directory more space, or restart with a shorter --keep");
    }
    return value_or_throw(std::move(result));
}

}  // namespace

int follow_backup(const FollowOptions& options, Session& session) {
    if (options.directory == "-") {
        throw Failure(fmt::format("{}: needs a directory, not standard output",
                                  options.follows ? "--follow" : "--all-stores"),
                      exit_usage);
    }
    sigset_t signals;
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGTERM);
    ::sigaddset(&signals, SIGINT);
    if (std::signal(SIGHUP, SIG_IGN) != SIG_IGN) {  // it stays ignored under nohup
        std::signal(SIGHUP, SIG_DFL);
        ::sigaddset(&signals, SIGHUP);
    }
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
    const server::FollowResult result = run_real_follower(options, session);
    if (!result.failures.empty()) {
        complain(fmt::format("the backup is incomplete: {}", fmt::join(result.failures, "; ")));
        return exit_unavailable;
    }
    return options.follows || session.json
               ? exit_done
               : printed(fmt::format("saved {} store{} in {}\n", result.store_count,
                                     result.store_count == 1 ? "" : "s",
                                     server::printable(options.directory)));
}

}  // namespace cairn::client
