#include "server/connections/connection.h"

#include <utility>

#include <boost/endian/conversion.hpp>

#include "server/base/address.h"
#include "server/connections/http/request_trace.h"

namespace cairn::server {
namespace {

// Counts a socket for the context's account. Returns why not, with static storage.
std::optional<std::string_view> take_slot_for(const Context& context, const GatewayOptions& options,
                                              ClientSocket& socket) {
    using Owner = ConnectionSlot::Owner;
    const Caller::State state = context.caller.state();
    const Owner owner = state == Caller::State::anyone  ? Owner::address
                        : state == Caller::State::known ? Owner::token
                                                        : Owner::strangers;
    return socket.slot().take(context.account, owner, context.address_key, options.tls != nullptr);
}

}  // namespace

std::uint64_t address_key(const net::ip::address& address) {
    // Not the start of any IPv6 address in use.
    constexpr std::uint64_t ipv4_prefix = std::uint64_t{0xffff'ffff} << 32U;
    if (address.is_v4()) {
        return ipv4_prefix | address.to_v4().to_uint();
    }
    const net::ip::address_v6 ipv6 = address.to_v6();
    if (ipv6.is_v4_mapped()) {
        return address_key(net::ip::make_address_v4(net::ip::v4_mapped, ipv6));
    }
    return boost::endian::load_big_u64(ipv6.to_bytes().data());
}

Problem too_many_connections(std::string_view detail) {
    Problem problem = passing(Reason::too_many_connections, detail);
    problem.outcome = Outcome::not_applied;
    return problem;
}

Connection::Connection(std::shared_ptr<GatewayState> gateway, ClientSocket socket)
    : gateway_(std::move(gateway)),
      socket_(std::move(socket)),
      account_(socket_.slot().account()),
      place_(gateway_->connections.size()) {
    gateway_->connections.push_back({this});
    socket_.set_listener(this);
    gateway_->statistics->connections.set(gateway_->connections.size());
    if (!socket_.slot().is_taken()) {
        gateway_->excess.enter(excess_place_, ExcessConnections::Purpose::unknown);
    }
}

Connection::~Connection() {
    ConnectionTable& all = gateway_->connections;
    all[place_] = all.back();
    all[place_].connection->place_ = place_;
    all.pop_back();
    gateway_->statistics->connections.set(all.size());
    if (all.empty() && gateway_->on_empty) {
        gateway_->on_empty();
    }
}

std::optional<Problem> Connection::take_slot(Context& context, ExcessConnections::Purpose purpose) {
    const bool was_taken = socket_.slot().is_taken();
    if (gateway_->service->open_account(context) == account_ && was_taken) {
        return std::nullopt;
    }
    account_ = context.account;
    if (const auto refusal = take_slot_for(context, gateway_->options, socket_); !refusal) {
        excess_place_.unlink();
    } else if (!gateway_->excess.enter(excess_place_, purpose)) {
        count_refusal();
        return too_many_connections(*refusal);
    }
    gateway_->statistics->connections_accepted.add(was_taken ? 0 : 1);
    return std::nullopt;
}

void Connection::count_refusal() {
    gateway_->statistics->connections_refused.add();
    account_->count_rejection(socket_.slot().exceeded_limit());
}

void Connection::reject(ClientLimit limit) {
    account_->count_rejection(limit);
    account_->activity.refused.add(1, current_period());
    socket_.discard_on_close();
    close();
    socket_.slot().release();
}

void Connection::review_memory(bool is_measured) {
    constexpr std::uint32_t sweeps_before_trim = 4;
    // Large buffers drain without a call, and a stale charge could get others closed.
    const auto is_large = [this] {
        return socket_.slot().buffer_bytes() > 2 * small_buffer_bytes_max;
    };
    const std::uint32_t sweeps_per_review = is_large() ? 2 : sweeps_per_measurement;
    idle_sweeps_ = socket_.take_activity() ? 0 : idle_sweeps_ + 1;
    if (idle_sweeps_ == sweeps_before_trim) {
        trim();
    }
    // The kernel also receives for a connection that the node doesn't read. Measuring after
    // each small message would add a tenth to the cost of a broadcast.
    if (!is_measured || is_closed_) {
        socket_.slot().set_buffer_bytes(0);
    } else if (socket_.may_have_filled() || (gateway_->sweeps + place_) % sweeps_per_review == 0) {
        socket_.slot().set_buffer_bytes(socket_.buffer_bytes() + buffer_bytes());
    }
    row().is_busy = idle_sweeps_ < sweeps_before_trim || is_large();
}

void take_first_slot(GatewayState& gateway, ClientSocket& socket) {
    Context context{.address_key = address_key(socket.remote().address())};
    context.caller.set_certificate(socket.common_name());
    context.caller.refresh(gateway.service->view().tokens);
    gateway.service->open_account(context);
    const bool was_taken = socket.slot().is_taken();
    if (!take_slot_for(context, gateway.options, socket) && !was_taken) {
        gateway.statistics->connections_accepted.add();
    }
}

void log_request(Connection& connection, const Context& context, AccessLine line,
                 std::optional<Code> problem) {
    GatewayState& gateway = connection.gateway();
    const std::int64_t waited_ns = context.receipt.timing ? context.receipt.timing->waited_ns : 0;
    gateway.statistics->count_request(context.route, context.method, line.status,
                                      line.duration_ns - std::min(line.duration_ns, waited_ns));
    if (problem) {
        gateway.statistics->count_problem(*problem);
    }
    if (!gateway.options.access_log) {
        return;
    }
    const NodeView& view = gateway.service->view();
    const std::string remote = connection.remote_text();
    const std::string id =
        line.request_id.empty() ? gateway.request_id_of(context) : std::string(line.request_id);
    const fsm::Index index = context.receipt.served ? context.receipt.served->index : 0;
    const std::string target = logged_target(context.route, line.target);
    line.target = target;
    line.time = std::chrono::system_clock::now();
    line.remote = remote;
    line.method = context.method;
    line.route = context.route;
    line.request_id = id;
    line.trace_id = context.trace_id;
    line.store = context.caller.store_name();
    if (const fsm::Token* const token = context.caller.owner()) {
        line.token = token->id;
        line.token_name = token->name;
    }
    line.node = view.node;
    line.index = index != 0 ? index : view.applied_index.load(std::memory_order_relaxed);
    gateway.options.access_log->write(line);
}

std::string Connection::remote_text() const {
    return Address{remote().address().to_string(), remote().port()}.text();
}

}  // namespace cairn::server
