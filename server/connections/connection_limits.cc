#include "server/connections/connection_limits.h"

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/base/byte_size.h"

namespace cairn::server {
namespace {

// In one sweep, so that the other clients of the thread don't wait for long.
constexpr std::size_t rejections_per_sweep_max = 1024;

std::string advice_for(ClientLimit limit, const Pool& pool) {
    const PoolLimits& limits = pool.limits();
    const std::string connections =
        std::to_string(limits.connections_max) + " connections; raise " +
        (limits.lacks_files ? "the limit of open files (ulimit -n, LimitNOFILE)"
                            : "--max-connections");
    switch (limit) {
        case ClientLimit::connections:
            return "the node has reached its limit of " + connections;
        case ClientLimit::connection_share:
            return "a store or user has reached its share of the node's " + connections +
                   ", or find that user with cairn top";
        case ClientLimit::connections_per_address:
            return "an address has too many connections; raise --max-connections-per-address";
        case ClientLimit::connection_memory:
            return "the data leaves only " + byte_size_text(pool.lasting_bytes_max()) +
                   " for connections and watches; add memory, delete data, or find the largest "
                   "user with cairn top";
        case ClientLimit::handshakes:
            return "too many TLS handshakes have stalled; check the clients and the network";
        case ClientLimit::unauthenticated:
            return "clients without a valid token held some of the node's " + connections +
                   ", or give them tokens";
        case ClientLimit::watch_memory:
            return "a store or user has reached its share of the memory for watches and long "
                   "polls; add memory, or find that user with cairn top";
        case ClientLimit::subscriptions:
            return "a WebSocket has too many subscriptions; its client must open another";
        case ClientLimit::slow_client:
            return "slow clients held memory that others needed; add memory, or find them with "
                   "cairn top";
    }
    return {};
}

std::string rejected_client_text(fsm::StoreId id, const AccessState& access) {
    for (const std::shared_ptr<const VisibleStore>& store : access.stores) {
        if (store->view->id == id) {
            return "store " + store->name;
        }
    }
    return id == 0 ? "an unauthenticated client" : "a deleted store";
}

}  // namespace

void ConnectionLimits::sweep() {
    const NodeView& view = gateway_.service->view();
    pool_.set_store_count(view.tokens.state()->stores.size());
    // Events and snapshots keep deleted values for a while.
    pool_.set_data_bytes(view.all_data_bytes + view.freed_bytes);
    review_memory();
    close_largest();
    close_unauthenticated();
    for (std::size_t limit = 0; limit < client_limit_names.size(); ++limit) {
        report(static_cast<ClientLimit>(limit));
    }
}

void ConnectionLimits::review_memory() {
    const bool is_measured = pool_.connections() > pool_.limits().busy_connections_max;
    const bool concerns_all = std::exchange(was_measured_, is_measured) != is_measured;
    std::size_t phase = ++gateway_.sweeps;
    for (const ConnectionRow& row : gateway_.connections) {
        const bool is_due = phase++ % Connection::sweeps_per_measurement == 0;
        if (row.is_busy || concerns_all || (is_measured && is_due)) {
            row.connection->review_memory(is_measured);
        }
    }
}

void ConnectionLimits::close_largest() {
    std::map<SharedAccount, std::size_t> levels = pool_.connection_levels();
    if (levels.empty()) {
        return;
    }
    std::vector<Connection*> candidates;
    for (const ConnectionRow& row : gateway_.connections) {
        if (!row.connection->is_closed() && levels.contains(row.connection->account())) {
            candidates.push_back(row.connection);
        }
    }
    // Among equals the newest go first, which leaves the allocator whole pages to return.
    std::ranges::sort(candidates, std::greater(), [](Connection* each) {
        return std::pair(each->socket().slot().buffer_bytes() / small_buffer_bytes_max,
                         each->opened_at());
    });
    std::size_t closed = 0;
    for (Connection* connection : candidates) {
        const Account& account = *connection->account();
        std::size_t& level = levels.at(connection->account());
        if (connected_bytes(account.balance) > level && connection->socket().slot().is_taken() &&
            closed++ < rejections_per_sweep_max) {
            // Its watches end only in a later turn.
            level += account.balance.of(Use::watch) / account.connections;
            connection->reject(ClientLimit::connection_memory);
        }
    }
}

// Health checks need no token, so they can keep a connection from ever being idle.
void ConnectionLimits::close_unauthenticated() {
    std::uint64_t refusals = 0;
    for (const ClientLimit limit :
         {ClientLimit::connections, ClientLimit::connection_share,
          ClientLimit::connections_per_address, ClientLimit::connection_memory}) {
        refusals += pool_.rejections(limit).count;
    }
    if (std::exchange(seen_refusals_, refusals) == refusals) {
        return;
    }
    const TimePoint opened_before =
        gateway_.now - std::chrono::milliseconds(gateway_.options.idle_timeout_ms);
    std::size_t closed = 0;
    for (const ConnectionRow& row : gateway_.connections) {
        Connection* const connection = row.connection;
        if (connection->account()->user == unauthenticated_user && !connection->is_closed() &&
            connection->opened_at() < opened_before && closed++ < rejections_per_sweep_max) {
            connection->reject(ClientLimit::unauthenticated);
        }
    }
}

void ConnectionLimits::report(ClientLimit limit) {
    const auto number = static_cast<std::size_t>(limit);
    Rejections& rejections = pool_.rejections(limit);
    const std::uint64_t count = rejections.count;
    const Period now = current_period();
    if (Period due = rejections.next_warning;
        count > rejections.logged_count && now >= due &&
        rejections.next_warning.compare_exchange_strong(due, now + periods_per_minute)) {
        spdlog::warn(
            "rejected {} client connections or watches (limit {}), the last of {}: {}",
            count - rejections.logged_count.exchange(count), client_limit_names.at(number),
            rejected_client_text(rejections.last_store, *gateway_.service->view().tokens.state()),
            advice_for(limit, pool_));
    }
}

}  // namespace cairn::server
