// The Raft thread's io_context with everything that it runs: the replica, the connections to other
// nodes, the disk thread, the snapshot thread and the tick.
//
// Everything belongs to the thread that constructs and runs it. Decisions are in NodeHost.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "raft/base/job_thread.h"
#include "raft/disk/data_directory.h"
#include "raft/disk/disk_thread.h"
#include "raft/peers/tcp_transport.h"
#include "raft/peers/tls.h"
#include "server/base/expected.h"
#include "server/node/node_host.h"
#include "server/node/stored_data.h"
#include "server/observe/access_log.h"
#include "server/observe/metrics.h"
#include "server/observe/metrics_history.h"
#include "server/program/tick_schedule.h"
#include "server/store/backend.h"

namespace cairn::server {

struct RaftThreadOptions {
    raft::CoreOptions core;
    raft::TcpTransportOptions transport;
    NodeOptions replica;
    int tick_ms = 10;
    std::shared_ptr<const Pool> pool;               // of the clients, for the metrics
    std::shared_ptr<AccessLog> access_log;          // null: none
    std::shared_ptr<raft::TlsIdentity> client_tls;  // for the metrics; null: no TLS
};

class RaftThread {
 public:
    RaftThread(const RaftThreadOptions& options, StoredData data, raft::DataDirectory& directory,
               NodeView& view);
    ~RaftThread();
    RaftThread(const RaftThread&) = delete;
    RaftThread& operator=(const RaftThread&) = delete;

    // Starts to listen and to tick. Other nodes are told the two addresses; `etcd_url` may be
    // empty.
    Expected<> start(const std::string& http_address, const std::string& etcd_url);
    // Calls `done` once DiskMonitor::may_stop() allows it. It replaces an earlier call that waits.
    void after_repair(std::function<void()> done);
    // Hands over leadership if this node leads, then calls `done`, also if nobody takes it.
    void hand_over(std::function<void()> done);
    // Fails all pending requests, closes the connections to other nodes and ends the tick.
    void stop();

    boost::asio::io_context& context() { return context_; }
    NodeHost& node() { return *node_; }
    // Before start().
    void add_to_metrics(std::shared_ptr<const GatewayStatistics> gateway) {
        gateways_.push_back(std::move(gateway));
    }

 private:
    void start_history(DiskHistoryOptions& history);
    JobRunner runner_of(std::function<bool(JobRunner::Job)> submit);
    bool submit_long_job(JobRunner::Job job);
    void make_metrics(AskedPointer<GetMetrics> asked);
    void make_recent_metrics(AskedPointer<GetMetrics> asked);
    void render_metrics(AskedPointer<GetMetrics> asked, std::function<std::string()> render);
    void sample_metrics();
    void request_turn();
    void request_turn_in(std::chrono::nanoseconds delay);
    void turn();
    void schedule_tick();
    void run_due_ticks();
    void run_postponed_ticks();
    int postponable_ticks();
    void observe_delay(std::chrono::nanoseconds late);
    void check_repair();
    void check_hand_over();

    RaftThreadOptions options_;
    raft::DataDirectory& directory_;
    boost::asio::io_context context_{1};
    TickSchedule ticks_{std::chrono::milliseconds(options_.tick_ms)};
    boost::asio::steady_timer tick_timer_{context_};
    boost::asio::steady_timer turn_timer_{context_};
    bool is_turn_timed_ = false;
    std::unique_ptr<raft::TcpTransport> transport_;
    std::unique_ptr<raft::DiskThread> disk_;
    raft::JobThread snapshot_thread_{"cairn-snap", 1 + 1024};
    const JobRunner runner_ =
        runner_of(std::bind_front(&raft::JobThread::submit, &snapshot_thread_));
    boost::asio::thread_pool history_thread_{1};
    // With several, a store's long job rarely waits for that of another.
    boost::asio::thread_pool long_job_threads_{4};
    GatewayStatisticsList gateways_;
    // Adds the metrics of the gateways and the process, and renders the text.
    raft::JobThread metrics_thread_{"cairn-metrics", 16};
    std::unique_ptr<NodeHost> node_;
    // How late the ticks were because the thread was busy.
    raft::DurationHistogram delays_;
    StoreTotals store_totals_;
    MetricsHistory metrics_history_;
    std::int64_t cpu_ns_ = 0;  // that the thread had used at the last tick
    bool turn_requested_ = false;
    bool is_in_node_ = false;  // a tick or a turn is running
    bool stopped_ = false;
    std::function<void()> on_repaired_;
    std::function<void()> handed_over_;
    int hand_over_ticks_ = 0;
};

}  // namespace cairn::server
