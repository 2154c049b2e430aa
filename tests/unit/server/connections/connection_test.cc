#include "server/connections/connection.h"

#include <boost/asio/ip/address.hpp>
#include <doctest/doctest.h>

#include "tests/unit/server/support/gateway_fixture.h"

namespace cairn::server {
namespace {

std::uint64_t key(const char* text) {
    return address_key(boost::asio::ip::make_address(text));
}

}  // namespace

TEST_CASE("connection: which addresses are one client") {
    CHECK(key("10.0.0.1") != key("10.0.0.2"));
    CHECK(key("10.0.0.1") == key("::ffff:10.0.0.1"));
    CHECK(key("2001:db8:1:2::1") == key("2001:db8:1:2:ffff::9"));
    CHECK(key("2001:db8:1:2::1") != key("2001:db8:1:3::1"));
    CHECK(key("::1") != key("0.0.0.0"));
    CHECK(key("::1") != key("0.0.0.1"));
}

TEST_CASE("gateway: connections over the cap that send nothing are closed") {
    GatewayOptions options = quick_options();
    options.linger_timeout_ms = 50;
    GatewayFixture fixture(options, limited_service({.connections_max = 2}));
    TestClient first = fixture.connect();
    TestClient second = fixture.connect();
    fixture.wait_for([&] { return connections_of(*fixture.gateway) == 2; });
    TestClient third = fixture.connect();
    fixture.wait_for([&] { return third.has_ended(); });
    first.socket().close();
    fixture.wait_for([&] { return connections_of(*fixture.gateway) == 1; });
    TestClient fourth = fixture.connect();
    fourth.send("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
    CHECK(fixture.wait_for_answer(fourth).headers.at("connection") == "keep-alive");
}

TEST_CASE("gateway: several of them count their connections together") {
    GatewayOptions options = quick_options();
    options.linger_timeout_ms = 50;
    const ServiceOptions service =
        limited_service({.connections_max = 3, .connections_per_address_max = 2});
    GatewayFixture fixture(options, service);
    const auto other = fixture.make_gateway(options, service);
    REQUIRE(other->listen("127.0.0.1", 0, {.start = HttpSession::start}).has_value());
    other->start();
    TestClient first = fixture.connect();
    TestClient second = fixture.connect();  // more than half on one gateway
    fixture.wait_for([&] { return connections_of(*fixture.gateway) == 2; });
    TestClient third(fixture.context, other->port());
    third.receive();
    CHECK(fixture.wait_for_answer(third).status == 503);
    first.socket().close();
    fixture.wait_for([&] { return connections_of(*fixture.gateway) == 1; });
    TestClient fourth(fixture.context, other->port());
    fixture.wait_for([&] { return connections_of(*other) == 1; });
}

}  // namespace cairn::server
