#include "tests/scripts/runner/script_node.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <utility>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>
#include <sys/socket.h>

#include "server/base/duration.h"
#include "server/connections/gateway.h"
#include "server/gateway/http_session.h"
#include "server/program/client_limits.h"
#include "server/program/command_line.h"
#include "server/program/replication_limits.h"
#include "server/program/security.h"
#include "server/service/gateway_port.h"
#include "tests/scripts/runner/script_error.h"
#include "tests/scripts/runner/virtual_time.h"
#include "tests/support/memory_file_system.h"

namespace cairn::scripts {
namespace {

namespace net = boost::asio;
using server::ns_per_ms;

constexpr std::int64_t tick_ns = 10 * ns_per_ms;
// For the election, the cluster version and the limits.
constexpr std::int64_t warm_up_ns = 3000 * ns_per_ms;
// Some work, such as the election in a new store, needs ticks but no time. Their number is fixed,
// so that the log doesn't depend on how fast the machine is.
constexpr int ticks_after_request = 24;
// Real time, for limits that a script must not reach on a busy machine.
constexpr int patience_ms = 600'000;
constexpr const char* unused_raft_address = "127.0.0.1:7080";

// No script restarts its node, so the log needs no file.
struct InstantStorage final : raft::Storage {
    void submit(raft::PersistBatch batch) override {
        unreported.emplace_back(batch.group, batch.sequence);
    }
    void release(raft::GroupId /*group*/, raft::Index /*first_needed*/) override {}
    void reset_log(raft::GroupId /*group*/, raft::Index /*log_start*/) override {}

    std::deque<std::pair<raft::GroupId, raft::Sequence>> unreported;
};

struct NoPeers final : raft::Transport {
    void send(const raft::Message& /*message*/) override {}
    bool send_application(raft::NodeId /*to*/, std::string_view /*bytes*/) override {
        return false;
    }
    bool has_room(raft::NodeId /*to*/, std::size_t /*bytes*/) override { return false; }
    void flush() override {}
    void set_members(std::span<const raft::Member> /*members*/,
                     std::span<const raft::NodeId> /*removed*/,
                     const raft::Standing& /*standing*/) override {}
    void set_cluster_version(raft::ClusterVersion /*version*/) override {}
    std::vector<raft::PeerStatus> peers() const override { return {}; }
};

server::ServeOptions parse_serve_options(std::vector<std::string> arguments,
                                         const std::string& data_directory) {
    arguments.insert(arguments.begin(), "serve");
    server::CommandLineResult parsed = server::parse_command_line(
        arguments, {{"CAIRN_DATA_DIR", data_directory}, {"CAIRN_DEFAULT_TIMEOUT_MS", "60000"}}, 1);
    if (parsed.action != server::CommandLineResult::Action::serve) {
        throw ScriptError("invalid options: " + parsed.err);
    }
    const server::ServeOptions& options = parsed.options;
    if (options.etcd || options.join || options.initial_cluster || !options.tls_cert.empty() ||
        !options.issuers.empty() || !options.access_log.empty()) {
        throw ScriptError(
            "a script's node has no other members, etcd API, TLS, issuers or access log; write a "
            "test in tests/cluster");
    }
    return std::move(parsed.options);
}

}  // namespace

// Puts the node together as server/program/app.cc and raft_thread.cc do.
class ScriptNode::Parts {
 public:
    Parts(server::ServeOptions options, std::uint64_t memory_bytes)
        : options_(std::move(options)), plan_(server::plan_memory(memory_bytes)) {
        if (const server::Expected<> loaded = security_.load(options_); !loaded) {
            throw ScriptError(loaded.error().text);
        }
        start_host();
        start_gateway();
    }
    ~Parts() {
        host_->stop();
        gateway_.reset();
        settle();
        // The audit log posts to the context.
        if (security_.audit_log()) {
            security_.audit_log()->stop();
        }
        settle();
    }

    Descriptor connect() {
        std::array<int, 2> ends{};
        const int type = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
        check_call(::socketpair(AF_UNIX, type, 0, ends.data()) == 0, "socketpair");
        Descriptor own(ends[0]);
        server::Socket plain(context.get_executor());
        plain.assign(net::ip::tcp::v4(), ends[1]);
        plain.non_blocking(true);
        server::ClientSocket socket(std::move(plain), {net::ip::address_v4::loopback(), 1});
        const std::uint64_t key = server::address_key(socket.remote().address());
        if (socket.slot().take(pool_->account_of(key), server::ConnectionSlot::Owner::address, key,
                               false)) {
            throw ScriptError("the node has no capacity for another connection");
        }
        server::HttpSession::start(direct_gateway_, std::move(socket));
        return own;
    }

    // The gateway runs only while the host has nothing to do. So it doesn't matter when the worker
    // thread finishes. This waits for that thread, because a deadline that is set after the time
    // has advanced would never pass.
    void settle() {
        do {
            settle_host();
            while (std::exchange(has_input_, false)) {
                for (int count = 0; count < ticks_after_request; ++count) {
                    tick();
                }
            }
        } while (context.poll() > 0 || (is_worker_busy() && context.run_one() > 0));
    }

    void tick() {
        host_->tick();
        settle_host();
    }

    net::io_context context{1};
    std::string address;

 private:
    bool is_worker_busy() const { return direct_gateway_->service->worker().is_busy(); }

    void settle_host() {
        while (true) {
            if (std::exchange(is_turn_wanted_, false)) {
                host_->turn();
            } else if (!storage_.unreported.empty()) {
                const auto [group, sequence] = storage_.unreported.front();
                storage_.unreported.pop_front();
                host_->on_persisted(group, sequence);
                continue;
            } else if (jobs_.empty()) {
                return;
            }
            // A host that waits for a job may ask for one turn after the other.
            if (!jobs_.empty()) {
                const server::JobRunner::Job job = std::move(jobs_.front());
                jobs_.pop_front();
                job();
            }
        }
    }

    server::StoredData create_data() {
        std::string error;
        directory_ = raft::DataDirectory::open(files_, options_.data_dir, error);
        if (directory_) {
            raft::Identity identity{.cluster_id = 1, .node_id = options_.id, .disk_id = 1};
            identity.founders.emplace_back(options_.id, unused_raft_address);
            identity.members = identity.founders;
            error = directory_->rejoin(identity);
        }
        if (!error.empty()) {
            throw ScriptError(error);
        }
        server::StorageOptions storage;
        storage.wal.segment_bytes = 8192;
        storage.log_reading = std::launch::deferred;
        server::StoredData data;
        if (const auto failure = server::open_stored_data(*directory_, storage, data)) {
            throw ScriptError(failure->text);
        }
        return data;
    }

    void start_host() {
        server::StoredData data = create_data();
        const server::JobRunner runner{[this](auto work, auto done) {
            jobs_.push_back(std::move(work));
            jobs_.push_back(std::move(done));
            return true;
        }};
        server::RaftThreadOptions raft;
        raft.core.id = options_.id;
        raft.core.heartbeat_ticks = 2;
        raft.core.election_timeout_ticks = 10;
        raft.core.hastens_first_election = true;
        server::NodeOptions& node = raft.replica;
        raft.core.disk_id = node.records.disk_id = node.disk_history.archive.file.disk_id = 1;
        node.cluster_id = node.lineage.founding_id = 1;
        node.raft_address = node.records.raft_address = unused_raft_address;
        node.operator_token = security_.operator_token();
        node.needs_tokens = node.operator_token.has_value();
        node.accepts_plain_peers = true;
        node.disk.directory = directory_.get();
        node.disk.on_lost = raft::DiskThread::end_process;
        node.disk_history.archive.file.files = &files_;
        node.disk_history.runner = node.long_jobs.runner = runner;
        node.before_input = [this] { has_input_ = true; };
        server::set_client_limits(limits_, node.reads);
        server::set_replication_limits(options_, plan_, raft);
        host_ = std::make_unique<server::NodeHost>(
            raft.core, std::move(data), node,
            server::NodeSurroundings{storage_, transport_, runner, view_, server::system_clock(),
                                     [this] { is_turn_wanted_ = true; }});
    }

    void start_gateway() {
        server::ServiceOptions service;
        service.max_value_bytes = options_.max_value_bytes;
        service.default_timeout_ms = options_.default_timeout_ms;
        service.pool = pool_;
        service.audit_log = security_.audit_log();
        service.may_run_open = !security_.operator_token();
        server::set_client_limits(options_, service);
        server::GatewayOptions gateway;
        gateway.api.cluster_name = options_.cluster_name;
        gateway.api.client_settings = server::client_settings_json(options_);
        gateway.api.allowed_hosts = options_.allowed_hosts;
        gateway.api.origins = {options_.allowed_origins, &view_.http_addresses};
        server::set_client_limits(options_, limits_, gateway);
        gateway.sweep_interval_ms = patience_ms;
        port_ = std::make_unique<server::GatewayPort>(context, context, *host_, view_, pool_);
        host_->add_channel(*port_);
        const auto started = server::Service::start(context.get_executor(), *port_, service);
        direct_gateway_ = std::make_shared<server::GatewayState>(started, gateway);
        gateway_ = std::make_unique<server::Gateway>(started, gateway);
        const server::Expected<> listens =
            gateway_->listen("127.0.0.1", 0, {.start = server::HttpSession::start});
        if (!listens) {
            throw ScriptError(listens.error().text);
        }
        address = "127.0.0.1:" + std::to_string(gateway_->port());
        host_->set_http_address(address);
        gateway_->start();
    }

    const server::ServeOptions options_;
    const server::MemoryPlan plan_;
    const server::ClientLimits limits_ = server::plan_client_limits(options_, plan_);
    const std::shared_ptr<server::Pool> pool_ = std::make_shared<server::Pool>(limits_.pool);
    server::NodeSecurity security_;
    server::NodeView view_;
    raft::test::MemoryFileSystem files_;
    std::unique_ptr<raft::DataDirectory> directory_;
    InstantStorage storage_;
    NoPeers transport_;
    std::deque<server::JobRunner::Job> jobs_;  // of the snapshot, history and long job threads
    bool is_turn_wanted_ = true;
    bool has_input_ = false;
    std::unique_ptr<server::NodeHost> host_;
    std::unique_ptr<server::GatewayPort> port_;
    std::shared_ptr<server::GatewayState> direct_gateway_;  // for connect()
    std::unique_ptr<server::Gateway> gateway_;
    // Without work, the context would stop for good.
    const net::executor_work_guard<net::io_context::executor_type> work_{context.get_executor()};
};

ScriptNode::ScriptNode(std::vector<std::string> arguments, std::uint64_t memory_bytes,
                       const std::string& data_directory) {
    reset_time(warm_up_ns);
    parts_ = std::make_unique<Parts>(parse_serve_options(std::move(arguments), data_directory),
                                     memory_bytes);
    advance(warm_up_ns);
}

ScriptNode::~ScriptNode() = default;

const std::string& ScriptNode::address() const {
    return parts_->address;
}

Descriptor ScriptNode::connect() {
    return parts_->connect();
}

void ScriptNode::settle() {
    parts_->settle();
}

bool ScriptNode::run_until(const std::function<bool()>& is_done) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
    for (settle(); !is_done(); settle()) {
        if (std::chrono::steady_clock::now() >= deadline) {
            return false;
        }
        parts_->context.run_one_until(deadline);
    }
    return true;
}

void ScriptNode::wake() {
    net::post(parts_->context, [] {});
}

void ScriptNode::advance(std::int64_t duration_ns) {
    // The node takes longer steps for pauses of its process, in which all deadlines count.
    constexpr std::int64_t steps_max = 300;
    const std::int64_t step_ns = std::max(tick_ns, duration_ns / steps_max);
    settle();
    for (std::int64_t left_ns = duration_ns; left_ns > 0; left_ns -= step_ns) {
        pass_time(std::min(step_ns, left_ns));
        parts_->tick();
        settle();
    }
}

}  // namespace cairn::scripts
