#include "server/program/raft_thread.h"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include <boost/asio/post.hpp>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/resource.h>

#include "server/base/duration.h"
#include "server/connections/http/request_trace.h"
#include "server/observe/recent_metrics.h"
#include "server/program/allocator.h"

namespace cairn::server {
namespace {

// A write that another node forwarded to this leader.
void log_peers_write(AccessLog& log, raft::NodeId node, const WriteQueue::Answered& write) {
    const std::string remote = "node " + std::to_string(write.origin);
    AccessLine line;
    line.time = std::chrono::system_clock::now();
    line.remote = remote;
    line.method = "FORWARD";
    line.status = write.failure == Failure::none ? 200 : 503;
    line.duration_ns = write.duration_ns;
    line.node = node;
    line.index = write.index;
    // These ids are validated even though they come from another node.
    line.request_id = is_request_id(write.request_id) ? write.request_id : std::string_view();
    line.trace_id = is_request_id(write.trace_id) ? write.trace_id : std::string_view();
    line.route = "forward";
    log.write(line);
}

void prepare_snapshot_thread() {
    constexpr int niceness = 5;
    // Only this thread, on Linux. Requests go first; a failure costs nothing else.
    ::setpriority(PRIO_PROCESS, 0, niceness);
    share_main_arena();  // the Raft thread later replaces the values that this one loads
}

}  // namespace

// `submit` passes a job to the other thread, and returns whether that has taken it.
JobRunner RaftThread::runner_of(std::function<bool(JobRunner::Job)> submit) {
    return {[this, submit = std::move(submit)](JobRunner::Job work, JobRunner::Job done) {
        return submit([this, work = std::move(work), done = std::move(done)] {
            work();
            boost::asio::post(context_, done);
        });
    }};
}

RaftThread::RaftThread(const RaftThreadOptions& options, StoredData data,
                       raft::DataDirectory& directory, NodeView& view)
    : options_(options), directory_(directory) {
    options_.transport.is_empty = [this] { return node_->metadata().core().is_blank(); };
    transport_ = std::make_unique<raft::TcpTransport>(context_, options_.transport);
    disk_ = std::make_unique<raft::DiskThread>(
        std::move(data.wal), [this](const std::vector<raft::Persisted>& persisted) {
            boost::asio::post(context_, [this, persisted] {
                for (const auto& [group, sequence] : persisted) {
                    node_->on_persisted(group, sequence);
                }
            });
        });
    snapshot_thread_.submit(prepare_snapshot_thread);
    options_.replica.release_free_memory = purge_heap;
    // The saved list is only a hint for a start without a log, so saving it can fail or be late.
    options_.replica.records.on_members = [this, &directory](
                                              const MemberRecordOptions::Members& members) {
        runner_.run(
            [&directory, members] {
                if (const std::string error = directory.note_members(members); !error.empty()) {
                    spdlog::warn("can't save the list of members in the data directory: {}", error);
                }
            },
            [] {});
    };
    start_history(options_.replica.disk_history);
    options_.replica.long_jobs.runner =
        runner_of(std::bind_front(&RaftThread::submit_long_job, this));
    options_.replica.disk.directory = &directory;
    options_.replica.disk.was_damaged_at_start = data.was_damaged;
    options_.replica.disk.on_lost = raft::DiskThread::end_process;
    options_.replica.request_turn_in = [this](std::int64_t delay_ns) {
        request_turn_in(std::chrono::nanoseconds(delay_ns));
    };
    options_.replica.before_input = [this] { run_postponed_ticks(); };
    options_.replica.on_metrics = [this](AskedPointer<GetMetrics> asked) {
        make_metrics(std::move(asked));
    };
    if (options_.access_log) {
        options_.replica.on_peers_write = [log = options_.access_log, node = options_.core.id](
                                              const WriteQueue::Answered& write) {
            log_peers_write(*log, node, write);
        };
    }
    node_ =
        std::make_unique<NodeHost>(options_.core, std::move(data), options_.replica,
                                   NodeSurroundings{*disk_, *transport_, runner_, view,
                                                    system_clock(), [this] { request_turn(); }});
}

RaftThread::~RaftThread() {
    stop();
    metrics_thread_.stop();
    history_thread_.stop();
    history_thread_.join();
    long_job_threads_.stop();
    long_job_threads_.join();
    snapshot_thread_.stop();
    disk_->stop();
    node_->commits().save_now();
    node_->clocks().save_now();
}

void RaftThread::start_history(DiskHistoryOptions& history) {
    history.archive.file.files = &directory_.files();
    history.archive.file.disk_id = options_.core.disk_id;
    boost::asio::post(history_thread_, [] { pthread_setname_np(pthread_self(), "cairn-history"); });
    history.runner = runner_of([this](JobRunner::Job job) {
        boost::asio::post(history_thread_, std::move(job));
        return true;
    });
}

bool RaftThread::submit_long_job(JobRunner::Job job) {
    boost::asio::post(long_job_threads_, [job = std::move(job)] {
        pthread_setname_np(pthread_self(), "cairn-long");
        share_main_arena();  // the Raft thread later replaces the values that it allocates
        job();
    });
    return true;
}

Expected<> RaftThread::start(const std::string& http_address, const std::string& etcd_url) {
    transport_->set_http_address(http_address);
    transport_->set_etcd_url(etcd_url);
    node_->set_http_address(http_address);
    node_->set_etcd_url(etcd_url);
    if (const std::string error = transport_->start(*node_); !error.empty()) {
        return Error::unavailable(error);
    }
    ticks_.take_due(std::chrono::steady_clock::now());  // the first interval begins
    schedule_tick();
    request_turn();
    return {};
}

void RaftThread::make_metrics(AskedPointer<GetMetrics> asked) {
    if (asked->query.is_recent) {
        return make_recent_metrics(std::move(asked));
    }
    MetricsBuilder metrics;
    if (asked->query.scope == GetMetrics::Scope::store) {
        add_store_metrics(*node_, asked->store, metrics);
        asked->answer = metrics.text();
        return answer(asked);
    }
    add_node_metrics(*node_, store_totals_, disk_->statistics(), transport_->peers(), metrics);
    if (asked->query.scope == GetMetrics::Scope::all) {
        add_store_metrics(*node_, std::nullopt, metrics);
    }
    metrics.histogram("cairn_raft_thread_delay_seconds",
                      "How late the Raft thread reacts because it is busy, sampled every 10 ms.",
                      delays_.figures());
    metrics.counter("cairn_log_dropped_total",
                    "Log lines that were lost because stderr was slow or failed.",
                    dropped_log_lines());
    const AccessLog* log = options_.access_log.get();
    metrics.counter("cairn_access_log_lines_total", "Lines written to the access log.",
                    log == nullptr ? 0 : log->lines());
    metrics.counter("cairn_access_log_dropped_total",
                    "Access log lines that were lost because the file or pipe was slow or failed.",
                    log == nullptr ? 0 : log->dropped_lines());
    render_metrics(std::move(asked), [this, all = std::move(metrics)]() mutable {
        add_gateway_metrics(gateways_, *options_.pool, all);
        add_process_metrics(all);
        add_certificate_metrics({options_.client_tls.get(), options_.transport.tls.get()}, all);
        return all.text();
    });
}

void RaftThread::make_recent_metrics(AskedPointer<GetMetrics> asked) {
    const GetMetrics::Scope scope = asked->query.scope;
    auto samples = metrics_history_.samples(asked->store);
    RecentEvents events = recent_events_of(*node_, asked->store);
    render_metrics(
        std::move(asked), [scope, samples = std::move(samples), events = std::move(events)] {
            return recent_metrics_json(samples, events, scope, system_clock().steady_ns());
        });
}

// `render` runs on the metrics thread.
void RaftThread::render_metrics(AskedPointer<GetMetrics> asked,
                                std::function<std::string()> render) {
    const bool taken = metrics_thread_.submit([this, asked, render = std::move(render)] {
        boost::asio::post(context_, [this, request = asked, text = render()]() mutable {
            request->answer = std::move(text);
            answer(request);
            request_turn();
        });
    });
    if (!taken) {
        answer(asked, Failure::overloaded);
    }
}

void RaftThread::sample_metrics() {
    if (const std::int64_t now_ns = system_clock().steady_ns(); metrics_history_.is_due(now_ns)) {
        metrics_history_.add(read_for_history(*node_, disk_->statistics(), gateways_, now_ns));
    }
}

// Setting a timer costs more than a turn that comes too early and asks again.
void RaftThread::request_turn_in(std::chrono::nanoseconds delay) {
    const auto at = std::chrono::steady_clock::now() + delay;
    if (delay.count() == 0) {
        request_turn();
    } else if (!std::exchange(is_turn_timed_, true) || at < turn_timer_.expiry()) {
        turn_timer_.expires_at(at);
        turn_timer_.async_wait([this](const boost::system::error_code& error) {
            if (!error) {
                is_turn_timed_ = false;
                request_turn();
            }
        });
    }
}

void RaftThread::request_turn() {
    if (turn_requested_ || stopped_) {
        return;
    }
    turn_requested_ = true;
    boost::asio::post(context_, [this] {
        turn_requested_ = false;
        if (!stopped_) {
            turn();
        }
    });
}

void RaftThread::run_postponed_ticks() {
    if (ticks_.postponed() > 0) {
        run_due_ticks();
    }
}

void RaftThread::turn() {
    run_postponed_ticks();
    is_in_node_ = true;
    node_->turn();
    is_in_node_ = false;
    if (ticks_.postponed() == 0) {
        return;
    }
    if (const int ticks = postponable_ticks(); ticks < ticks_.postponed()) {
        ticks_.postpone(ticks);
        schedule_tick();
    }
}

// It replaces the wait in progress.
void RaftThread::schedule_tick() {
    tick_timer_.expires_at(ticks_.wake_at());
    tick_timer_.async_wait([this](const boost::system::error_code& error) {
        if (error || stopped_) {
            return;
        }
        run_due_ticks();
        ticks_.postpone(postponable_ticks());
        schedule_tick();
        check_hand_over();
        check_repair();
    });
}

void RaftThread::run_due_ticks() {
    if (is_in_node_ || stopped_) {
        return;
    }
    const auto now = std::chrono::steady_clock::now();
    const std::chrono::nanoseconds late = now - ticks_.wake_at();
    const int due = ticks_.take_due(now);
    if (due == 0) {
        return;
    }
    observe_delay(late);
    for (int postponed = 1; postponed < due; ++postponed) {
        delays_.observe(0);
    }
    is_in_node_ = true;
    for (int tick = 0; tick < due; ++tick) {
        node_->tick();
    }
    is_in_node_ = false;
    sample_metrics();
}

int RaftThread::postponable_ticks() {
    // The node's periodic checks have no deadlines. This bounds how late they can be.
    constexpr int postponed_ticks_max = 4;
    return node_->postponable_ticks(postponed_ticks_max, options_.tick_ms * ns_per_ms);
}

// A late tick shows how long the thread didn't look at its sockets. Only time in which it computed
// counts: if the whole machine is busy or paused, that isn't the program's fault.
void RaftThread::observe_delay(std::chrono::nanoseconds late) {
    timespec used{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    const std::int64_t cpu_ns = std::int64_t{used.tv_sec} * 1'000'000'000 + used.tv_nsec;
    delays_.observe(std::clamp<std::int64_t>(late.count(), 0, cpu_ns - cpu_ns_));
    cpu_ns_ = cpu_ns;
}

void RaftThread::after_repair(std::function<void()> done) {
    on_repaired_ = std::move(done);
    check_repair();
}

void RaftThread::check_repair() {
    if (on_repaired_ && node_->may_stop()) {
        std::exchange(on_repaired_, nullptr)();
    }
}

void RaftThread::hand_over(std::function<void()> done) {
    handed_over_ = std::move(done);
    hand_over_ticks_ = 0;
    request_turn();  // it ends the postponing of ticks
    node_->hand_over_leadership();
    check_hand_over();
}

void RaftThread::check_hand_over() {
    if (!handed_over_) {
        return;
    }
    const bool settled = !node_->is_handing_over();
    if (settled || ++hand_over_ticks_ > options_.core.election_timeout_ticks) {
        std::exchange(handed_over_, nullptr)();
    }
}

void RaftThread::stop() {
    if (stopped_) {
        return;
    }
    node_->stop();
    stopped_ = true;
    tick_timer_.cancel();
    turn_timer_.cancel();
    transport_->stop();
}

}  // namespace cairn::server
