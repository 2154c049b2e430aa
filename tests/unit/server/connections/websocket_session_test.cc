// Watches and event streams over a WebSocket, with clients that follow the protocol.
#include <cstddef>
#include <string>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "cairn/server/v1/stream.pb.h"
#include "tests/unit/server/support/websocket_testing.h"

namespace cairn::server {
namespace {

using json = nlohmann::json;

const std::string get_livez = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";

// With the indexes from 8 on.
void publish_up_to(SocketFixture& fixture, fsm::Index last, std::size_t value_bytes) {
    for (fsm::Index index = 8; index <= last; ++index) {
        fixture.node.publish("a", std::string(value_bytes, 'x'), index);
        fixture.context.poll();
    }
}

}  // namespace

TEST_CASE("websocket: a watch tells the present value and each new one") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/watch/a");
    CHECK(client.head().find("Sec-WebSocket-Protocol") == std::string::npos);
    CHECK(client.head().find("\r\nCairn-Node: 1\r\n") != std::string::npos);
    CHECK(json::parse(fixture.wait_for_frames(client, 1)).at("value") == "x");
    fixture.node.publish("a", "y", 8);
    const json message = json::parse(fixture.wait_for_frames(client, 2));
    CHECK(message.at("value") == "y");
    CHECK(message.at("cursor") == "8");
    CHECK(fixture.stream_count() == 1);
    client.send(client_close(1000));
    CHECK(fixture.close_code_of(client) == 1000);
    client.socket().close();
    fixture.wait_for_nobody();
}

TEST_CASE("websocket: a long burst of events arrives whole and in order") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/events/?prefix=true");
    publish_up_to(fixture, 1007, 10'000);
    fixture.wait_for_frames(client, 1001);
    const std::string value = '"' + std::string(10'000, 'x') + '"';
    for (std::size_t i = 1; i <= 1000; ++i) {
        const std::string& message = client.messages()[i];
        REQUIRE(message.find(value + ",\"index\":" + std::to_string(i + 7) + ",") !=
                std::string::npos);
    }
}

TEST_CASE("websocket: a burst of messages is answered in order, also before an unfinished one") {
    for (const std::size_t count : {1U, 2U, 33U, 500U}) {
        SocketFixture fixture;
        SocketClient client = fixture.open("/v1/stream");
        std::string burst;
        for (std::size_t id = 0; id < count; ++id) {
            burst += client_frame(Opcode::text,
                                  json{{"id", id}, {"unsubscribe", json::object()}}.dump());
        }
        client.send(burst + client_frame(Opcode::text, "{", false));
        fixture.wait_for([&] { return client.messages().size() == count; });
        for (std::size_t id = 0; id < count; ++id) {
            REQUIRE(json::parse(client.messages()[id]).at("id") == id);
        }
    }
}

TEST_CASE("websocket: the upgrade waits for the stream, and messages behind it are not lost") {
    GatewayFixture fixture;
    SocketClient client(fixture.connect());
    client.send(upgrade_to("/v1/watch/a"));
    fixture.wait_for([&] { return fixture.node.opens.size() == 1; });
    fixture.context.poll();
    CHECK(client.received().empty());
    fixture.node.opens[0]->applied_index = 7;
    fixture.node.opens[0]->on_done();
    fixture.node.publish("a", "y", 8);
    fixture.wait_for([&] { return client.messages().size() == 2; });
    CHECK(client.head().starts_with("HTTP/1.1 101 "));
    CHECK(json::parse(client.messages()[0]).at("cursor") == "7");
    CHECK(json::parse(client.messages()[1]).at("cursor") == "8");
}

TEST_CASE("websocket: a stream that can't be opened is an ordinary answer, and one can go on") {
    GatewayFixture fixture;
    fixture.node.on_open = [](StreamOpen& open) {
        open.failure = Failure::draining;
        open.on_done();
    };
    TestClient client = fixture.connect();
    client.send(upgrade_to("/v1/watch/a"));
    CHECK(fixture.wait_for_answer(client).status == 503);
    CHECK(fixture.stream_count() == 0);
    client.send(get_livez);
    CHECK(fixture.wait_for_answers(client, 2)[1].status == 200);
}

TEST_CASE("websocket: there are only so many streams") {
    // It has room for two connections, and for the stream of the first.
    SocketFixture fixture(quick_options(), limited_service({.bytes_max = 64 << 10}));
    const SocketClient first = fixture.open("/v1/watch/a");
    TestClient client = fixture.connect();
    client.send(upgrade_to("/v1/watch/a"));
    const Answer answer = fixture.wait_for_answer(client);
    CHECK(answer.status == 503);
    CHECK(answer.headers.count("retry-after") == 1);
    CHECK(answer.body.find("too many streams") != std::string::npos);
}

TEST_CASE("websocket: pages of other origins may not open one, our own may") {
    SocketFixture fixture;
    TestClient other = fixture.connect();
    other.send(upgrade_to("/v1/watch/a", "Origin: http://evil.example\r\n"));
    CHECK(fixture.wait_for_answer(other).status == 403);
    fixture.open("/v1/watch/a", "Origin: http://localhost\r\n");
}

TEST_CASE("websocket: the subprotocol is agreed on when the client knows ours") {
    SocketFixture fixture;
    const std::string header = "Sec-WebSocket-Protocol: ";
    SocketClient ours =
        fixture.open("/v1/watch/a", header + "chat,cairn.v1.json, cairn.v1.proto\r\n");
    CHECK(ours.head().find(header + "cairn.v1.json\r\n") != std::string::npos);
    fixture.wait_for_frames(ours, 1);
    SocketClient binary =
        fixture.open("/v1/watch/a", header + "cairn.v1.proto , cairn.v1.json\r\n");
    CHECK(binary.head().find(header + "cairn.v1.proto\r\n") != std::string::npos);
    v1::ServerMessage message;
    REQUIRE(message.ParseFromString(fixture.wait_for_frames(binary, 1, Opcode::binary)));
    CHECK(message.value().value() == "x");
    CHECK(message.value().index() == 5);
    CHECK(message.cursor() == "7");
    CHECK(message.id() == 0);
    SocketClient others = fixture.open("/v1/watch/a", header + "chat\r\n");
    CHECK(others.head().find(header) == std::string::npos);
    fixture.wait_for_frames(others, 1);
}

TEST_CASE("websocket: bytes sent before the handshake is done end the connection") {
    SocketFixture fixture;
    TestClient client = fixture.connect();
    client.send(upgrade_to("/v1/watch/a") + "x");
    CHECK(fixture.wait_for_answer(client).status == 400);
    fixture.wait_for([&] { return client.has_ended(); });
    CHECK(fixture.stream_count() == 0);
}

TEST_CASE("websocket: a request before the upgrade is answered first") {
    SocketFixture fixture;
    TestClient client = fixture.connect();
    client.send(get_livez + upgrade_to("/v1/watch/a"));
    fixture.wait_for(
        [&] { return client.received().find("\"cursor\":\"7\"") != std::string::npos; });
    CHECK(client.received().starts_with("HTTP/1.1 200 "));
    CHECK(client.received().find("HTTP/1.1 101 ") != std::string::npos);
}

TEST_CASE("websocket: a message on a stream that takes none closes it with 1003") {
    SocketFixture fixture;
    for (const Opcode opcode : {Opcode::text, Opcode::binary}) {
        SocketClient client = fixture.open("/v1/watch/a");
        client.send(client_frame(Opcode::ping, "x") + client_frame(opcode, "hello") +
                    client_frame(Opcode::text, "and more"));
        fixture.node.publish("a", "y", 8);
        CHECK(fixture.answer_close(client) == 1003);
        client.socket().close();
        fixture.wait_for_nobody();
    }
}

TEST_CASE("websocket: a reader of events that was too slow gets what it missed from history") {
    SocketFixture fixture(quick_options(), limited_service({.events_bytes_max = 1 << 20}));
    SocketClient client = fixture.open_unread("/v1/events/a");
    fixture.node.on_open = [](StreamOpen& open) {
        open.applied_index = 200;
        const fsm::Cursor after = open.after.value();
        for (fsm::Index index = 8; index <= 200; ++index) {
            if (after < fsm::Cursor{index}) {
                open.replay.push_back(created_event("a", index, "from history"));
            }
        }
        open.on_done();
    };
    publish_up_to(fixture, 200, 200'000);  // more than the sockets' buffers and the queue take
    client.receive();
    CHECK(json::parse(fixture.wait_for_frames(client, 194)).at("value") == "from history");
    for (std::size_t i = 0; i < 194; ++i) {
        REQUIRE(client.messages()[i].ends_with("\"cursor\":\"" + std::to_string(i + 7) + "\"}"));
    }
    CHECK(client.frames(Opcode::close).empty());
}

TEST_CASE("websocket: a stream that can't go on is closed with 1013 and its cursor") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/events/a");
    fixture.node.publish("a", "y", 8);
    fixture.wait_for_frames(client, 2);
    fixture.node.on_open = [](StreamOpen& open) {
        open.failure = Failure::overloaded;
        open.on_done();
    };
    fixture.node.lose_history();
    CHECK(fixture.answer_close(client) == 1013);
    CHECK(client.frames(Opcode::close)[0].ends_with("cursor=8"));
    client.socket().close();
    fixture.wait_for_nobody();
}

TEST_CASE("websocket: a slow reader of a watch misses values, but not the last one") {
    std::size_t value_bytes = 200'000;
    fsm::Index last = 200;
    SUBCASE("large ones") {}
    SUBCASE("such as leave together") {
        value_bytes = 10'000;
        last = 4000;
    }
    SocketFixture fixture;
    SocketClient client = fixture.open_unread("/v1/watch/a");
    publish_up_to(fixture, last, value_bytes);
    client.receive();
    const std::string end = "\"cursor\":\"" + std::to_string(last) + "\"}";
    fixture.wait_for([&] { return client.received().ends_with(end); });
    CHECK(client.messages().size() < last - 10);
    CHECK(client.frames(Opcode::close).empty());
}

TEST_CASE("websocket: a reader that takes nothing at all is cut off") {
    GatewayOptions options = quick_options();
    options.websocket_idle_timeout_ms = 50;
    options.bytes_per_second_min = std::size_t{1} << 40;
    SocketFixture fixture(options);
    const SocketClient client = fixture.open_unread("/v1/watch/a");
    publish_up_to(fixture, 200, 200'000);
    fixture.wait_for_nobody();
}

TEST_CASE("websocket: a silent client is pinged, and stays while it answers") {
    GatewayOptions options = quick_options();
    options.websocket_idle_timeout_ms = 100;
    SocketFixture fixture(options);
    const auto stays = [&] {
        SocketClient client = fixture.open("/v1/watch/a");
        for (std::size_t pongs = 0; pongs < 3 && !client.has_ended(); ++pongs) {
            fixture.wait_for(
                [&] { return client.frames(Opcode::ping).size() > pongs || client.has_ended(); });
            client.send(client_frame(Opcode::pong, ""));
        }
        return client.frames(Opcode::ping).size() >= 3;
    };
    fixture.wait_for(stays);  // on a busy machine, a pong can be late
    SocketClient mute = fixture.open("/v1/watch/a");
    fixture.wait_for([&] { return mute.has_ended(); });
    CHECK(mute.frames(Opcode::ping).size() <= 1);
}

TEST_CASE("websocket: progress is told to a quiet stream") {
    SocketFixture fixture(quick_options(), {.streams = {.progress_interval_ms = 20}});
    SocketClient client = fixture.open("/v1/watch/a");
    fixture.node.publish("b", "y", 9);
    fixture.wait_for(
        [&] { return client.received().ends_with(R"({"type":"progress","cursor":"9"})"); });
}

TEST_CASE("websocket: draining closes with 1001") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/watch/a");
    bool is_done = false;
    fixture.gateway->drain([&] { is_done = true; });
    CHECK(fixture.answer_close(client) == 1001);
    client.socket().close();
    fixture.wait_for([&] { return is_done; });
    CHECK(fixture.stream_count() == 0);
}

TEST_CASE("websocket: draining doesn't wait for a client that doesn't listen") {
    GatewayOptions options = quick_options();
    options.drain_timeout_ms = 50;
    options.linger_timeout_ms = 60'000;
    SocketFixture fixture(options);
    const SocketClient deaf = fixture.open_unread("/v1/watch/a");
    SocketClient busy = fixture.open("/v1/stream");
    busy.send(client_frame(Opcode::text, R"({"id":1,"name":"a","input":{"set":{}}})"));
    fixture.wait_for_requests(1);
    TestClient opening = fixture.connect();
    fixture.node.on_open = nullptr;
    opening.send(upgrade_to("/v1/watch/a"));
    fixture.wait_for([&] { return fixture.node.opens.size() == 2; });
    bool is_done = false;
    fixture.gateway->drain([&] { is_done = true; });
    fixture.wait_for([&] { return is_done; });
    CHECK(fixture.stream_count() == 0);
    CHECK_FALSE(fixture.node.opens[1]->on_done);
    CHECK_FALSE(as<Write>(fixture.node.requests[0]).on_done);
}

TEST_CASE("websocket: a gateway that ends early leaves nothing behind") {
    const ServiceOptions service;
    {
        SocketFixture fixture(quick_options(), service);
        const SocketClient client = fixture.open("/v1/watch/a");
        const SocketClient deaf = fixture.open_unread("/v1/watch/a");
        SocketClient busy = fixture.open("/v1/stream");
        busy.send(client_frame(Opcode::text, R"({"id":1,"name":"a","input":{"set":{}}})"));
        fixture.wait_for_requests(1);
        fixture.gateway.reset();
        SUBCASE("the context runs on") {
            fixture.wait_for([&] { return client.has_ended() && busy.has_ended(); });
        }
        SUBCASE("nothing runs any more") {}
        CHECK(fixture.node.listener == nullptr);
    }
    CHECK(service.pool->balance().total() == 0);
}

TEST_CASE("websocket: a client that vanishes frees its stream") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/watch/a");
    client.socket().close();
    fixture.wait_for_nobody();
}

}  // namespace cairn::server
