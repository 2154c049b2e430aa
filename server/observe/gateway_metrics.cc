#include <array>
#include <map>
#include <string>
#include <string_view>

#include "server/observe/metrics.h"

namespace cairn::server {
namespace {

constexpr auto stream_kind_names = std::to_array<std::string_view>({"watch", "events"});

template <typename Read>
std::uint64_t sum(const GatewayStatisticsList& gateways, Read read) {
    std::uint64_t all = 0;
    for (const auto& gateway : gateways) {
        all += read(*gateway).value();
    }
    return all;
}

void add_requests(const GatewayStatisticsList& gateways, MetricsBuilder& out) {
    out.histogram("cairn_http_request_duration_seconds",
                  "Time from receiving a whole request to sending the response.");
    std::map<RequestLabels, raft::DurationFigures> sums;
    for (const auto& gateway : gateways) {
        gateway->add_requests_to(sums);
    }
    for (const auto& [labels, durations] : sums) {
        out.add(durations, {{"route", std::string(labels.route)},
                            {"method", std::string(labels.method)},
                            {"status", std::to_string(labels.status_class) + "xx"}});
    }
}

void add_client_limits(const Pool& pool, MetricsBuilder& out) {
    out.gauge("cairn_http_connections_limit", "Limit for client connections.",
              pool.limits().connections_max);
    out.gauge("cairn_http_connection_bytes", "Memory used by client connections and watches.",
              connected_bytes(pool.balance()));
    out.gauge("cairn_http_connection_limit_bytes",
              "Memory that the data leaves for client connections and watches.",
              pool.lasting_bytes_max());
    out.counter("cairn_http_rejections_total",
                "Connections and watches that a limit refused or ended.");
    for (std::size_t limit = 0; limit < client_limit_names.size(); ++limit) {
        out.add(pool.rejections(static_cast<ClientLimit>(limit)).count.load(),
                {{"limit", std::string(client_limit_names[limit])}});
    }
}

void add_stream_metrics(const GatewayStatisticsList& gateways, MetricsBuilder& out) {
    const auto streams = [&](auto member) {
        return sum(gateways, [&](const auto& g) -> auto& { return g.streams.*member; });
    };
    out.gauge("cairn_streams", "Open streams, by kind and transport.");
    for (std::size_t kind = 0; kind < stream_kind_names.size(); ++kind) {
        for (std::size_t i = 0; i < stream_transport_names.size(); ++i) {
            out.add(sum(gateways, [&](const auto& g) -> auto& { return g.streams.open[kind][i]; }),
                    {{"kind", std::string(stream_kind_names[kind])},
                     {"transport", std::string(stream_transport_names[i])}});
        }
    }
    out.counter("cairn_stream_messages_total", "Messages sent on streams.",
                streams(&StreamStatistics::messages));
    out.counter(
        "cairn_stream_overflows_total",
        "Times a stream fell back to the history, after a snapshot or as its client was slow.",
        streams(&StreamStatistics::overflowed));
    out.counter("cairn_stream_gaps_total",
                "Streams that resumed with a gap: changes since their cursor were no longer kept.",
                streams(&StreamStatistics::gaps));
    out.counter("cairn_stream_conflated_total",
                "Values that a watch skipped because a newer one replaced them.",
                streams(&StreamStatistics::conflated));
    out.counter("cairn_stream_late_events_total",
                "Events that streams got late because their gateway thread had fallen behind.",
                streams(&StreamStatistics::late_events));
    raft::DurationFigures lag;
    for (const auto& gateway : gateways) {
        lag.add(gateway->streams.lag.figures());
    }
    out.histogram("cairn_stream_lag_seconds",
                  "Time from applying a change to sending it on a stream.", lag);
}

}  // namespace

void add_gateway_metrics(const GatewayStatisticsList& gateways, const Pool& pool,
                         MetricsBuilder& out) {
    add_requests(gateways, out);
    add_client_limits(pool, out);
    out.counter("cairn_http_problems_total", "HTTP error responses, by error code.");
    for (std::size_t code = 0; code < code_rows.size(); ++code) {
        out.add(sum(gateways, [&](const auto& g) -> auto& { return g.problems[code]; }),
                {{"code", std::string(code_rows[code].name)}});
    }
    const auto total = [&](auto member) {
        return sum(gateways, [&](const auto& g) -> auto& { return g.*member; });
    };
    out.gauge("cairn_http_connections", "Open client connections.",
              total(&GatewayStatistics::connections));
    out.counter("cairn_http_connections_accepted_total", "Accepted client connections.",
                total(&GatewayStatistics::connections_accepted));
    out.counter("cairn_http_connections_refused_total",
                "Client connections rejected because there were too many.",
                total(&GatewayStatistics::connections_refused));
    out.counter("cairn_http_handshakes_failed_total", "TLS handshakes of clients that failed.",
                total(&GatewayStatistics::handshakes_failed));
    out.counter("cairn_http_wrong_tokens_total", "Requests with an invalid access token.",
                total(&GatewayStatistics::wrong_tokens));
    out.gauge("cairn_http_buffered_bytes",
              "Memory used by large requests in progress and by unread responses.",
              pool.balance().buffered());
    out.counter("cairn_http_received_bytes_total",
                "Bytes received from clients, without WebSocket messages.",
                total(&GatewayStatistics::received_bytes));
    const MetricsBuilder::Labels events{{"queue", "stream_bytes"}};
    const MetricsBuilder::Labels clients{{"queue", "client_bytes"}};
    out.gauge("cairn_queue_depth", "");  // begun in node_metrics.cc
    out.add(pool.balance().of(Use::events), events);
    out.add(pool.pooled_bytes(), clients);
    out.gauge("cairn_queue_limit", "");
    out.add(pool.limits().events_bytes_max, events);
    out.add(pool.limits().bytes_max, clients);
    add_stream_metrics(gateways, out);
}

}  // namespace cairn::server
