#include "server/connections/connection.h"

#include <array>
#include <string>

#include <boost/asio/ip/address.hpp>
#include <doctest/doctest.h>
#include <sys/socket.h>

#include "tests/unit/server/support/gateway_fixture.h"

namespace cairn::server {
namespace {

std::uint64_t key(const char* text) {
    return address_key(boost::asio::ip::make_address(text));
}

class MeasuredConnection final : public Connection {
 public:
    using Connection::Connection;

    void drain() override {}
    // Returns whether the sweep has measured the buffers.
    bool sweep() {
        is_measured_ = false;
        ++gateway_->sweeps;
        review_memory(true);
        return is_measured_;
    }
    std::size_t send(std::size_t bytes) {
        const std::string message(bytes, 'x');
        boost::system::error_code ignored;  // nothing is sent then
        return socket_.write_some(net::buffer(message), ignored);
    }

 private:
    std::size_t buffer_bytes() const override {
        is_measured_ = true;
        return 0;
    }

    mutable bool is_measured_ = false;
};

}  // namespace

TEST_CASE("connection: a sweep measures a socket that may have filled, and others only rarely") {
    GatewayFixture fixture(sweepless_options());
    std::array<int, 2> ends{};
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) == 0);
    Socket client(fixture.context.get_executor(), net::ip::tcp::v4(), ends[0]);
    Socket accepted(fixture.context.get_executor(), net::ip::tcp::v4(), ends[1]);
    accepted.non_blocking(true);
    const auto gateway =
        std::make_shared<GatewayState>(fixture.services.front().lock(), sweepless_options());
    ClientSocket socket(std::move(accepted), {net::ip::address_v4::loopback(), 1});
    take_first_slot(*gateway, socket);
    MeasuredConnection connection(gateway, std::move(socket));
    CHECK(connection.sweep());

    SUBCASE("a small message in each sweep") {
        int measurements = 0;
        for (int i = 0; i < 32; ++i) {
            REQUIRE(connection.send(100) == 100);
            measurements += connection.sweep() ? 1 : 0;
        }
        CHECK(measurements == 2);
    }
    SUBCASE("sweeps leave a quiet connection alone until it is active again") {
        const ConnectionRow& row = gateway->connections.at(0);
        for (int i = 0; i < 4; ++i) {
            CHECK(row.is_busy);
            connection.sweep();
        }
        CHECK(!row.is_busy);
        REQUIRE(connection.send(100) == 100);
        CHECK(row.is_busy);
        connection.set_deadline(std::chrono::milliseconds(5));
        CHECK(row.deadline == connection.deadline());
    }
    SUBCASE("messages that add up") {
        REQUIRE(connection.send(3000) == 3000);
        CHECK(!connection.sweep());
        REQUIRE(connection.send(3000) == 3000);
        CHECK(connection.sweep());
        CHECK(!connection.sweep());
    }
    SUBCASE("a write that sends nothing") {
        while (connection.send(4000) > 0) {
        }
        CHECK(connection.sweep());
        REQUIRE(connection.send(100) == 0);
        CHECK(connection.sweep());
    }
    SUBCASE("a read") {
        std::array<char, 1> byte{};
        boost::system::error_code error;
        net::write(client, net::buffer(byte));
        REQUIRE(connection.socket().read_some(net::buffer(byte), error) == 1);
        CHECK(connection.sweep());
    }
}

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
