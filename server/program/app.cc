#include "server/program/app.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <spdlog/spdlog.h>
#include <sys/resource.h>

#include "fsm/types.h"
#include "raft/core/read_lease.h"
#include "raft/disk/file_system.h"
#include "server/base/duration.h"
#include "server/base/expected.h"
#include "server/base/machine.h"
#include "server/base/random_number.h"
#include "server/connections/gateway.h"
#include "server/connections/streams/send_ring.h"
#include "server/etcd/transport/json_session.h"
#include "server/gateway/http_session.h"
#include "server/observe/access_log.h"
#include "server/observe/logging.h"
#include "server/program/client_limits.h"
#include "server/program/cluster_search.h"
#include "server/program/heap_compactor.h"
#include "server/program/memory_plan.h"
#include "server/program/node_data.h"
#include "server/program/own_address.h"
#include "server/program/page_retention.h"
#include "server/program/raft_thread.h"
#include "server/program/replication_limits.h"
#include "server/program/security.h"
#include "server/program/service_manager.h"
#include "server/service/gateway_port.h"

namespace cairn::server {

namespace {

// Before and after App::run(), a node has nothing to finish.
void exit_when_told_to_stop() {
    const auto exit = [](int /*signal*/) { std::_Exit(0); };
    std::signal(SIGTERM, exit);
    std::signal(SIGINT, exit);
}

LogFormat log_format(const ServeOptions& options) {
    return options.log_format == "json" ? LogFormat::json : LogFormat::text;
}

// Raises the limit of open files as far as the system allows, and returns it.
std::uint64_t raise_file_limit() {
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return 1024;  // the usual default
    }
    if (limit.rlim_cur < limit.rlim_max) {
        const rlim_t present = std::exchange(limit.rlim_cur, limit.rlim_max);
        if (::setrlimit(RLIMIT_NOFILE, &limit) != 0) {
            spdlog::warn("can't raise the limit of open files above {}", present);
            return present;
        }
    }
    return limit.rlim_cur;
}

// Set by a SIGHUP before or after App::run().
std::atomic<bool>& is_reload_pending() {
    static std::atomic<bool> is_pending = false;
    return is_pending;
}

// The parts of a node, in the order in which they depend on each other.
class App {
 public:
    explicit App(const ServeOptions& options) : options_(options) {}
    ~App();

    // An error of the kind `invalid` means that a restart with these options can't succeed.
    Expected<> start(const std::optional<Retirement>& earlier);
    void run();
    // How the run ended, if --rejoin keeps the process alive.
    std::optional<Retirement> retirement() const {
        return is_told_to_stop_ ? std::nullopt : retirement_;
    }

 private:
    struct GatewayThread {
        std::unique_ptr<net::io_context> context = std::make_unique<net::io_context>(1);
        std::thread thread;
    };

    Expected<> open_data(const std::optional<Retirement>& earlier);
    Expected<> find_addresses(const Address& raft);
    RaftThreadOptions raft_options();
    ServiceOptions service_options() const;
    std::vector<std::string> allowed_hosts(const Address& advertised_raft) const;
    GatewayOptions gateway_options() const;
    void build_gateways();
    Expected<> listen();
    void wait_for_signal();
    void feed_watchdog();
    bool may_rejoin() const { return options_.rejoin && !options_.rejoins_only_at_start; }
    void end_as_removed(const Retirement& retirement);
    bool reloads() const;
    void defer_reloads() const;
    void reload();
    Expected<> wait_for_cluster(const Address& raft);
    void begin_drain();
    void drain_gateways();
    void gateway_drained();

    const ServeOptions& options_;
    const MemoryPlan plan_ = plan_memory(usable_memory_bytes());
    PageRetention page_retention_{plan_};
    ClientLimits limits_ = plan_client_limits(options_, plan_);
    NodeSecurity security_;
    NodeData node_data_;
    std::string http_ip_;  // the address to listen on
    std::string etcd_ip_;
    std::string raft_ip_;
    std::shared_ptr<Pool> pool_;
    NodeView view_;
    std::shared_ptr<AccessLog> access_log_;
    std::unique_ptr<RaftThread> raft_;
    std::vector<GatewayThread> threads_;
    std::vector<std::unique_ptr<GatewayPort>> ports_;
    std::vector<std::unique_ptr<Gateway>> gateways_;
    std::unique_ptr<net::signal_set> signals_;
    std::unique_ptr<net::steady_timer> watchdog_;  // sends the service manager's keep-alives
    bool is_told_to_stop_ = false;                 // a stop signal has arrived
    std::optional<Retirement> retirement_;
    std::size_t draining_gateways_ = 0;
};

// Briefly listens on each address, so that an unusable one stops the node before
// it writes anything.
Expected<> App::find_addresses(const Address& raft) {
    OwnAddress for_clients;
    OwnAddress for_etcd;
    OwnAddress for_members;
    RAFT_RETURN_IF_FAILED(for_clients.find("http", options_.http));
    if (options_.etcd) {
        RAFT_RETURN_IF_FAILED(for_etcd.find("etcd", *options_.etcd));
    }
    RAFT_RETURN_IF_FAILED(for_members.find("raft", raft));
    http_ip_ = for_clients.ip();
    etcd_ip_ = for_etcd.ip();
    raft_ip_ = for_members.ip();
    return {};
}

RaftThreadOptions App::raft_options() {
    const raft::Identity& identity = node_data_.identity();
    RaftThreadOptions raft;
    raft.tick_ms = std::clamp(options_.heartbeat_ms / 5, 1, 10);
    raft.core.id = options_.id;
    raft.core.disk_id = identity.disk_id;
    raft.core.joined = identity.joined;
    raft.core.heartbeat_ticks = std::max(1, options_.heartbeat_ms / raft.tick_ms);
    raft.core.election_timeout_ticks =
        std::max(2 * raft.core.heartbeat_ticks, options_.election_timeout_ms / raft.tick_ms);
    raft.core.random_seed = random_number();
    if (options_.lease_reads) {
        raft.core.vote_promise_ns = raft::duration_of_ticks_ns(
            raft.core.election_timeout_ticks, std::int64_t{raft.tick_ms} * 1'000'000);
    }
    raft.core.refuse_votes_at_start = true;
    raft.core.hastens_first_election = true;
    raft.transport.cluster_id = identity.cluster_id;
    raft.transport.node_id = options_.id;
    raft.transport.random_seed = random_number();
    raft.transport.peers = node_data_.peers();
    raft.transport.disk_id = identity.disk_id;
    raft.transport.replaced_disk_id = identity.replaced_disk_id;
    raft.transport.rejoins = raft.replica.records.rejoins = identity.rejoins;
    raft.transport.may_rejoin = may_rejoin();
    raft.transport.is_founded_empty =
        identity.cluster_id == cluster_id_of(members_of(identity.founders));
    raft.transport.supported_version = fsm::latest_version;
    raft.replica.upgrade_delay_ns = options_.upgrade_delay_ns;
    raft.transport.raft_address = node_data_.advertised_address(options_).text();
    raft.replica.records.disk_id = identity.disk_id;
    raft.replica.records.raft_address = raft.transport.raft_address;
    raft.replica.membership.hear_ns =
        std::max(raft.replica.membership.hear_ns, 2 * options_.election_timeout_ms * ns_per_ms);
    raft.replica.membership.first_request_id = random_number() >> 1U;
    raft.replica.lineage.founding_id = random_number();
    raft.replica.records.on_retired = std::bind_front(&App::end_as_removed, this);
    raft.replica.on_unsupported = [](const std::string& why) {
        spdlog::critical("{}; stopping", why);
        spdlog::default_logger_raw()->flush();
        std::_Exit(1);
    };
    const Address address = node_data_.listen_address(options_);
    // Raft can't elect a leader with longer round trips.
    raft.transport.round_trip_ms = std::min(options_.election_timeout_ms, 3000);
    raft.transport.listen_host = raft_ip_;
    raft.transport.listen_port = address.port;
    raft.transport.tls = security_.members();
    raft.transport.accepts_plaintext = options_.insecure;
    raft.pool = pool_;
    raft.access_log = access_log_;
    raft.client_tls = security_.clients();
    raft.replica.cluster_id = identity.cluster_id;
    raft.replica.raft_address = address.text();
    raft.replica.process_problems = [this] { return security_.problems(); };
    raft.replica.operator_token = security_.operator_token();
    raft.replica.needs_tokens =
        !options_.insecure && (options_.is_exposed() || security_.operator_token());
    raft.replica.accepts_plain_peers = options_.insecure || !security_.members();
    raft.replica.random_seed = random_number();
    raft.replica.snapshot_files.sync = !options_.unsafe_no_fsync;
    raft.replica.disk.stall_ns =
        std::max(raft.replica.disk.stall_ns, 2 * options_.election_timeout_ms * ns_per_ms);
    set_client_limits(limits_, raft.replica.reads);
    set_replication_limits(options_, plan_, raft);
    return raft;
}

ServiceOptions App::service_options() const {
    ServiceOptions service;
    service.max_value_bytes = options_.max_value_bytes;
    service.default_timeout_ms = options_.default_timeout_ms;
    service.lease_reads = options_.lease_reads;
    service.pool = pool_;
    service.audit_log = security_.audit_log();
    service.issuers = security_.issuers();
    service.may_run_open =
        !security_.operator_token() && (options_.insecure || !options_.is_exposed());
    set_client_limits(options_, service);
    return service;
}

std::vector<std::string> App::allowed_hosts(const Address& advertised_raft) const {
    std::vector<std::string> hosts = options_.allowed_hosts;
    hosts.push_back(options_.http.host);
    hosts.push_back(advertised_raft.host);
    for (const auto& address : {options_.advertise_http, options_.etcd, options_.advertise_etcd}) {
        if (address) {
            hosts.push_back(address->host);
        }
    }
    return hosts;
}

GatewayOptions App::gateway_options() const {
    GatewayOptions gateway;
    gateway.access_log = access_log_;
    gateway.tls = security_.clients();
    gateway.api.cluster_name = options_.cluster_name;
    gateway.api.has_client_ca = !options_.client_ca.empty();
    gateway.api.requires_client_cert = options_.require_client_cert;
    gateway.api.has_etcd = options_.etcd.has_value();
    gateway.api.client_settings = client_settings_json(options_);
    gateway.api.allowed_hosts = allowed_hosts(node_data_.advertised_address(options_));
    gateway.api.origins = {options_.allowed_origins, &view_.http_addresses};
    if (security_.issuers()) {
        gateway.gate.fields_bytes_max = 16'384;  // for a JWT with many groups
    }
    set_client_limits(options_, limits_, gateway);
    return gateway;
}

void App::build_gateways() {
    const GatewayOptions options = gateway_options();
    const ServiceOptions service = service_options();
    threads_.resize(limits_.gateway_threads);
    std::vector<net::io_context*> contexts;
    contexts.reserve(threads_.size());
    for (GatewayThread& thread : threads_) {
        contexts.push_back(thread.context.get());
    }
    if (contexts.empty()) {
        contexts.push_back(&raft_->context());
    }
    for (net::io_context* context : contexts) {
        ports_.push_back(std::make_unique<GatewayPort>(*context, raft_->context(), raft_->node(),
                                                       view_, service.pool));
        raft_->node().add_channel(*ports_.back());
        gateways_.push_back(std::make_unique<Gateway>(
            Service::start(context->get_executor(), *ports_.back(), service), options));
        raft_->add_to_metrics(gateways_.back()->statistics());
    }
}

Expected<> App::open_data(const std::optional<Retirement>& earlier) {
    RAFT_RETURN_IF_FAILED(security_.load(options_));
    defer_reloads();
    RAFT_RETURN_IF_FAILED(node_data_.claim(options_, earlier));
    if (options_.is_raft_port_picked && !node_data_.is_new() && !node_data_.peers().empty()) {
        return Error::invalid(
            "--raft: port 0 is only for a single node, but this one has other members; choose a "
            "port");
    }
    const Address raft = node_data_.listen_address(options_);
    RAFT_RETURN_IF_FAILED(check_exposure(options_, raft, !node_data_.is_new()));
    RAFT_RETURN_IF_FAILED(find_addresses(raft));
    RAFT_RETURN_IF_FAILED(wait_for_cluster(raft));
    return node_data_.open(options_);
}

Expected<> App::wait_for_cluster(const Address& raft) {
    LifeStep& step = node_data_.step();
    if (step.action == LifeStep::Action::run) {
        return {};
    }
    const Expected<Address> own =
        parse_address(node_data_.lifecycle().settings().raft_address, PortZero::refused);
    security_.start(options_.advertised_http(own ? *own : raft, options_.http.port).address.host,
                    own ? own->host : raft.host);
    const StandbyOptions standby{.http = {http_ip_, options_.http.port},
                                 .raft = {raft_ip_, raft.port},
                                 .clients = security_.clients(),
                                 .members = security_.members(),
                                 .accepts_plaintext = options_.insecure,
                                 .allowed_hosts = allowed_hosts(own ? *own : raft),
                                 .allowed_origins = options_.allowed_origins};
    step = search_cluster(options_, standby, node_data_.lifecycle(), step, [this] {
        if (is_reload_pending().exchange(false)) {
            reload();
        }
    });
    return security_.load_token(options_);
}

Expected<> App::start(const std::optional<Retirement>& earlier) {
    RAFT_RETURN_IF_FAILED(open_data(earlier));
    if (options_.unsafe_no_fsync) {
        spdlog::warn(
            "--unsafe-no-fsync is on: a crash can lose acknowledged writes; use it only for "
            "measurements");
    }
    if (!options_.access_log.empty()) {
        access_log_ = AccessLog::open(options_.access_log, log_format(options_));
        if (!access_log_) {
            return Error::unavailable("--access-log: can't open " + options_.access_log + ": " +
                                      std::strerror(errno));
        }
    }
    if (const auto warning = fit_to_files(options_, raise_file_limit(), limits_)) {
        spdlog::warn("{}", *warning);
    }
    pool_ = std::make_shared<Pool>(limits_.pool);
    spdlog::info("{}", memory_summary(options_, plan_, limits_.pool));
    for (const std::string& warning : memory_warnings(options_, plan_)) {
        spdlog::warn("{}", warning);
    }
    raft_ = std::make_unique<RaftThread>(raft_options(), node_data_.take_data(),
                                         node_data_.directory(), view_);
    RAFT_RETURN_IF_FAILED(check_exposure(options_, node_data_.listen_address(options_),
                                         raft_->node().metadata().tokens().may_exist()));
    build_gateways();
    return listen();
}

Expected<> App::listen() {
    Gateway& first = *gateways_.front();
    const Address own = node_data_.advertised_address(options_);
    RAFT_RETURN_IF_FAILED(
        first.listen(http_ip_, options_.http.port, {.start = HttpSession::start}));
    const std::uint16_t port = first.port();
    std::string etcd_url;
    std::string etcd_text;  // for the log
    if (options_.etcd) {
        RAFT_RETURN_IF_FAILED(
            first.listen(etcd_ip_, options_.etcd->port,
                         {etcd::JsonSession::protocols, etcd::JsonSession::start}));
        etcd_url = options_.advertised_etcd(own, first.port()).url();
        etcd_text = ", etcd API on " + Address{options_.etcd->host, first.port()}.text();
    }
    RAFT_RETURN_IF_FAILED(raft_->start(options_.advertised_http(own, port).text(), etcd_url));
    security_.start(options_.advertised_http(own, port).address.host, own.host);
    std::vector<Gateway*> others;
    for (std::size_t i = 1; i < gateways_.size(); ++i) {
        gateways_[i]->start();
        others.push_back(gateways_[i].get());
    }
    first.start(others);
    spdlog::info("started node {} of cluster {:016x}: HTTP on {}, Raft on {}{}, data in {}",
                 options_.id, node_data_.identity().cluster_id,
                 Address{options_.http.host, port}.text(),
                 node_data_.listen_address(options_).text(), etcd_text, options_.data_dir);
    return {};
}

void App::run() {
    signals_ = std::make_unique<net::signal_set>(raft_->context(), SIGTERM, SIGINT);
    if (reloads()) {
        signals_->add(SIGHUP);
    }
    if (is_reload_pending().exchange(false)) {
        reload();
    }
    wait_for_signal();
    for (GatewayThread& thread : threads_) {
        thread.thread = std::thread([context = thread.context.get()] {
            const auto work = net::make_work_guard(*context);
            context->run();
        });
    }
    net::post(raft_->context(), [] { notify_service_manager("READY=1"); });
    if (watchdog_interval().count() > 0) {
        watchdog_ = std::make_unique<net::steady_timer>(raft_->context());
        feed_watchdog();
    }
    start_heap_compactor(raft_->context(), raft_->node(), page_retention_, plan_.holes_bytes);
    raft_->context().run();
    watchdog_.reset();
    signals_.reset();
    exit_when_told_to_stop();
    defer_reloads();
}

// `systemctl reload` must not end a service that has nothing to reload.
bool App::reloads() const {
    return !options_.access_log.empty() || security_.can_reload() || has_service_manager();
}

void App::defer_reloads() const {
    if (reloads()) {
        std::signal(SIGHUP, [](int /*signal*/) { is_reload_pending() = true; });
    }
}

void App::reload() {
    if (access_log_) {
        access_log_->reopen();
    }
    security_.reload();
}

void App::wait_for_signal() {
    signals_->async_wait([this](const boost::system::error_code& error, int signal) {
        if (error) {
            return;
        }
        wait_for_signal();
        if (signal == SIGHUP) {
            reload();
        } else if (std::exchange(is_told_to_stop_, true)) {
            std::_Exit(1);
        } else if (!view_.draining) {
            raft_->after_repair([this] { begin_drain(); });
        }
    });
}

// This runs on the Raft thread, so that the service manager restarts the node if that thread hangs.
void App::feed_watchdog() {
    notify_service_manager("WATCHDOG=1");
    watchdog_->expires_after(watchdog_interval());
    watchdog_->async_wait([this](const boost::system::error_code& error) {
        if (!error) {
            feed_watchdog();
        }
    });
}

// After its removal this node can't serve current data.
void App::end_as_removed(const Retirement& retirement) {
    if (may_rejoin()) {
        retirement_ = retirement;
    } else {
        spdlog::warn("node {} was removed from the cluster: shutting down; its data stays in {}",
                     options_.id, options_.data_dir);
    }
    net::post(raft_->context(), [this] { begin_drain(); });
}

void App::begin_drain() {
    if (view_.draining.exchange(true)) {
        return;
    }
    if (!retirement()) {
        spdlog::info("shutting down");
        notify_service_manager("STOPPING=1");
    }
    raft_->hand_over([this] { drain_gateways(); });
}

void App::drain_gateways() {
    draining_gateways_ = gateways_.size();
    for (const std::unique_ptr<Gateway>& gateway : gateways_) {
        net::post(gateway->executor(), [this, &gateway] {
            gateway->drain([this] { net::post(raft_->context(), [this] { gateway_drained(); }); });
        });
    }
}

void App::gateway_drained() {
    if (--draining_gateways_ > 0) {
        return;
    }
    raft_->after_repair([this] {  // damage may have been found during the drain
        raft_->stop();
        if (retirement_) {  // not earlier: the node can still vote and append while it drains
            retirement_->is_blank = raft_->node().metadata().core().is_blank();
        }
        signals_->cancel();
        raft_->context().stop();
    });
}

App::~App() {
    for (GatewayThread& thread : threads_) {
        thread.context->stop();
        if (thread.thread.joinable()) {
            thread.thread.join();
        }
    }
    // The audit log posts its last responses to the gateway threads, so it must stop first.
    if (security_.audit_log()) {
        security_.audit_log()->stop();
    }
    // The Raft thread's last responses go to the gateway ports, which must still exist.
    if (raft_) {
        raft_->stop();
    }
    gateways_.clear();
}

// Returns the exit status.
int report_failed_start(const Error& error) {
    spdlog::default_logger()->flush();
    std::fprintf(stderr, "cairn: %s\n", error.text.c_str());
    return error.kind == Error::Kind::invalid ? 2 : 1;
}

}  // namespace

int serve(ServeOptions options) {
    exit_when_told_to_stop();
    setup_logging(options.log_level, log_format(options));
    for (const std::string& warning : options.warnings) {
        spdlog::warn("{}", warning);
    }
    (void)SendRing::is_safe();  // it may fork, which is cheap before the data is loaded
    // The node records its Raft address before it listens there.
    std::optional<OwnAddress> reserved;
    if (options.raft.port == 0) {
        if (const Expected<> found = reserved.emplace().reserve_port("raft", options.raft);
            !found) {
            return report_failed_start(found.error());
        }
        options.is_raft_port_picked = true;
    }
    std::optional<Retirement> retirement;
    for (bool runs = true; runs; runs = retirement.has_value()) {
        App app(options);
        if (const Expected<> started = app.start(retirement); !started) {
            return report_failed_start(started.error());
        }
        app.run();
        retirement = app.retirement();
    }
    spdlog::info("stopped");
    return 0;
}

}  // namespace cairn::server
