#include "server/connections/gateway.h"

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/post.hpp>
#include <doctest/doctest.h>

#include "tests/unit/server/support/gateway_fixture.h"

namespace cairn::server {
namespace {

// The clients have sent their requests before the gateway accepts the first one.
std::vector<TestClient> connect_health_checks(GatewayFixture& fixture, std::size_t count) {
    std::vector<TestClient> clients;
    while (clients.size() < count) {
        clients.push_back(fixture.connect());
        clients.back().send("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
    }
    return clients;
}

}  // namespace

TEST_CASE("gateway: a burst of connections takes a few turns of a busy thread") {
    GatewayFixture fixture;
    const std::vector<TestClient> clients = connect_health_checks(fixture, 100);
    int turns = 0;
    bool has_all = false;
    const std::function<void()> other_work = [&] {
        ++turns;
        has_all = connections_of(*fixture.gateway) == clients.size();
        if (!has_all) {
            net::post(fixture.context, other_work);
        }
    };
    other_work();
    fixture.wait_for([&] { return has_all; });
    CHECK(turns > 4);
    CHECK(turns < 20);
}

TEST_CASE("gateway: in a burst beyond the limit, every request is read") {
    GatewayFixture fixture(sweepless_options(), limited_service({.connections_max = 2}));
    for (TestClient& client : connect_health_checks(fixture, 100)) {
        CHECK(fixture.wait_for_answer(client).status == 200);
    }
}

TEST_CASE("gateway: a client can send all of the largest body before it reads the refusal") {
    ServiceOptions service = limited_service({}, 0);
    service.max_value_bytes = std::size_t{8} << 20;
    GatewayOptions options = quick_options();
    options.linger_timeout_ms = 60'000;
    GatewayFixture fixture(options, service);
    Charge others(Use::response, service.pool->account_of(99));
    others.set(service.pool->limits().bytes_max);
    TestClient client = fixture.connect();
    const std::string body(6 * service.max_value_bytes, ' ');
    client.send("PUT /v1/values/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: " +
                std::to_string(body.size()) + "\r\n\r\n");
    std::optional<std::size_t> sent_bytes;
    net::async_write(client.socket(), net::buffer(body),
                     [&](auto /*error*/, std::size_t bytes) { sent_bytes = bytes; });
    fixture.wait_for([&] { return sent_bytes.has_value(); });
    CHECK(sent_bytes == body.size());
    CHECK(fixture.wait_for_answer(client).status == 503);
}

}  // namespace cairn::server
