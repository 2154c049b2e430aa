#include "tests/unit/server/support/api_harness.h"

#include <stdexcept>

#include "server/connections/connection.h"

namespace cairn::server {

void ApiHarness::connect() {
    connection_.reset();
    connected_with_ = options;
    const ServiceOptions service{.max_value_bytes = options.max_value_bytes,
                                 .default_timeout_ms = options.default_timeout_ms,
                                 .lease_reads = options.lease_reads,
                                 .wrong_tokens = std::make_shared<RateLimit>(1e6, 1)};
    const GatewayOptions gateway{
        .api = {options.allowed_hosts, {options.allowed_origins}, dashboard}};
    pool_check_.emplace(service.pool);
    connection_ = std::make_unique<LocalConnection>(*this, service, gateway);
    connection_->start_http();
}

const ReceivedResponse& ApiHarness::send(std::string_view method, std::string_view target,
                                         const Headers& headers, std::string_view body) {
    if (!connection_ || response.is_last() || options != connected_with_) {
        connect();
    }
    std::string bytes(method);
    bytes.append(" ").append(target).append(" HTTP/1.1\r\nHost: ").append(host).append("\r\n");
    for (const auto& [name, value] : headers) {
        bytes.append(name).append(": ").append(value).append("\r\n");
    }
    if (upgrade_websocket) {
        bytes +=
            "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    }
    if (!body.empty()) {
        bytes += "Content-Length: " + std::to_string(body.size()) + "\r\n";
    }
    last.reset();
    connection_->send(bytes.append("\r\n").append(body));
    response = connection_->take_response(method == "HEAD").value();
    if (!response.is_stream && !connection_->received.empty()) {
        throw std::runtime_error("bytes after the response: " + connection_->received);
    }
    return response;
}

fsm::Index ApiHarness::put(std::string_view name, std::string_view text) {
    send("PUT", "/v1/values/" + std::string(name), {}, nlohmann::json{{"value", text}}.dump());
    return json().at("index").get<fsm::Index>();
}

nlohmann::json ApiHarness::json() const {
    return nlohmann::json::parse(response.body);
}

std::string ApiHarness::code() const {
    return json().at("code").get<std::string>();
}

std::string ApiHarness::detail() const {
    return json().at("detail").get<std::string>();
}

const GatewayStatistics& ApiHarness::statistics() const {
    return *connection_->gateway()->statistics;
}

std::string ApiHarness::stored(std::string_view name) const {
    const auto value = machine.get(name);
    return std::string(value == std::nullopt ? "(none)" : *value->bytes);
}

}  // namespace cairn::server
