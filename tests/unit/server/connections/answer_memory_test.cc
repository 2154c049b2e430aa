// The memory of answers that clients are slow to take.

#include <algorithm>
#include <string>

#include <doctest/doctest.h>

#include "tests/unit/server/support/gateway_fixture.h"
#include "tests/unit/server/support/websocket_testing.h"

namespace {

using namespace cairn;
using namespace cairn::server;

TEST_CASE("http session: answers that clients don't take share the bound, too") {
    GatewayFixture fixture(sweepless_options(),
                           limited_service({.buffered_bytes_max = 32 << 20}, 100));
    const std::string large(30 << 20, 'x');
    fixture.node.on_submit = [&](const AnyRequest& request) {
        PlayedNode::answer(request, as<Get>(request).query.name == "small" ? "x" : large);
    };
    const std::string get_raw = "GET /v1/raw/large HTTP/1.1\r\nHost: localhost\r\n\r\n";
    TestClient slow = fixture.connect(false);
    slow.send(get_raw);
    fixture.wait_for_requests(1);
    fixture.context.poll();
    TestClient other = fixture.connect();
    other.send(get_raw);
    const Answer refused = fixture.wait_for_answer(other);
    CHECK(refused.status == 503);
    CHECK(refused.headers.at("retry-after") == "1");
    CHECK(refused.body.find("OVERLOADED") != std::string::npos);
    CHECK(refused.headers.count("etag") == 0);
    // Of HEAD without a body, too: what follows is the next answer.
    TestClient head = fixture.connect();
    head.send(
        "HEAD /v1/raw/large HTTP/1.1\r\nHost: localhost\r\n\r\n"
        "GET /v1/raw/small HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    fixture.wait_for([&] { return head.has_ended(); });
    CHECK(head.received().find("HTTP/1.1 503 ") == 0);
    CHECK(head.received().find("OVERLOADED") == std::string::npos);
    CHECK(head.received().find("\r\n\r\nHTTP/1.1 200 ") != std::string::npos);
    // What is small passes meanwhile.
    other.send("GET /v1/raw/small HTTP/1.1\r\nHost: localhost\r\n\r\n");
    CHECK(fixture.wait_for_answers(other, 2)[1].status == 200);
    // What was taken is given back, though the connection stays.
    slow.receive();
    CHECK(fixture.wait_for_answer(slow).body.size() == large.size());
    fixture.context.poll();
    other.send(get_raw);
    CHECK(fixture.wait_for_answers(other, 3)[2].status == 200);
}

TEST_CASE("http session: a read that had to wait for memory is asked again") {
    GatewayFixture fixture(sweepless_options(), limited_service({.buffered_bytes_max = 32 << 20}));
    fixture.node.answer_at_once(std::string(30 << 20, 'x'));
    const std::string get_raw = "GET /v1/raw/large HTTP/1.1\r\nHost: localhost\r\n\r\n";
    TestClient slow = fixture.connect(false);
    slow.send(get_raw);
    fixture.wait_for_requests(1);
    TestClient other = fixture.connect();
    other.send(get_raw);
    fixture.wait_for_requests(2);
    fixture.wait_for([&] {
        return fixture.node.requests.size() == 2 && !as<Get>(fixture.node.requests[1]).answer.value;
    });
    fixture.node.answer_at_once("newer");
    slow.socket().close();
    CHECK(fixture.wait_for_answer(other).body == "newer");
}

TEST_CASE("http session: a client that has stalled is disconnected when another needs its memory") {
    const ServiceOptions service = limited_service({.buffered_bytes_max = 32 << 20});
    GatewayFixture fixture(quick_options(), service);
    fixture.node.answer_at_once(std::string(30 << 20, 'x'));
    const std::string get_raw = "GET /v1/raw/large HTTP/1.1\r\nHost: localhost\r\n\r\n";
    TestClient stalled = fixture.connect(false);
    stalled.send(get_raw);
    fixture.wait_for_requests(1);
    fixture.node.answer_at_once(std::string(100'000, 'x'));
    TestClient other = fixture.connect();
    other.send(get_raw);
    CHECK(fixture.wait_for_answer(other).status == 200);
    CHECK(connections_of(*fixture.gateway) == 1);
    other.socket().close();
    fixture.wait_for_nobody();
    CHECK(service.pool->balance().total() == 0);
}

TEST_CASE("websocket: results of writes that find no memory have an unknown outcome") {
    // The limit is more than sockets take.
    SocketFixture fixture(sweepless_options(),
                          limited_service({.buffered_bytes_max = 24 << 20}, 100));
    SocketClient slow = fixture.open_unread("/v1/stream");
    constexpr std::size_t count = 40;
    for (std::size_t id = 0; id < count; ++id) {
        slow.send(client_frame(Opcode::text, R"({"id":)" + std::to_string(id) +
                                                 R"(,"name":"a","input":{"delete":{}}})"));
    }
    fixture.wait_for_requests(count);
    const fsm::Value large = value_of(std::string(1 << 20, 'x'), 42);
    for (const AnyRequest& request : fixture.node.requests) {
        Asked<Write>& write = as<Write>(request);
        write.answer.output.kind = fsm::Output::Kind::remove;
        write.answer.output.status = fsm::Status::ok;
        write.answer.output.value = large;
        deliver(write);
    }
    // Only the node has the requests once their calls are over.
    fixture.wait_for([&] {
        return std::ranges::all_of(fixture.node.requests, [](const AnyRequest& request) {
            return std::get<AskedPointer<Write>>(request).use_count() == 1;
        });
    });
    slow.receive();
    fixture.wait_for([&] { return slow.messages().size() == count; });
    const auto unknown = std::ranges::count_if(slow.messages(), [](const std::string& message) {
        return message.find("\"unknown\"") != std::string::npos;
    });
    CHECK(unknown >= 10);
    CHECK(unknown <= 37);
}

// Otherwise it could never be written or read.
TEST_CASE("http session: a request or answer larger than the whole bound passes alone") {
    ServiceOptions service = limited_service({.buffered_bytes_max = 1 << 20}, 100);
    service.max_value_bytes = 4 << 20;
    GatewayFixture fixture(sweepless_options(), service);
    const std::string large(4 << 20, 'x');
    fixture.node.answer_at_once(large);
    const std::string get_raw = "GET /v1/raw/large HTTP/1.1\r\nHost: localhost\r\n\r\n";
    const std::string put_raw =
        "PUT /v1/raw/large HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4194304\r\n\r\n";
    TestClient client = fixture.connect();
    client.send_all(put_raw + large);
    CHECK(fixture.wait_for_answer(client).status == 201);
    client.send(get_raw);
    CHECK(fixture.wait_for_answers(client, 2)[1].body.size() == large.size());
    // Others wait for that.
    TestClient slow = fixture.connect(false);
    slow.send(get_raw);
    fixture.wait_for_requests(3);
    fixture.context.poll();
    client.send(get_raw);
    CHECK(fixture.wait_for_answers(client, 3)[2].status == 503);
    slow.receive();
    CHECK(fixture.wait_for_answer(slow).status == 200);
    fixture.context.poll();
    client.send(get_raw);
    CHECK(fixture.wait_for_answers(client, 4)[3].status == 200);
}

}  // namespace
