// What a session does about frames that no well-behaved client sends: raw bytes over a socket.
#include <chrono>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "server/connections/streams/frame_guard.h"
#include "tests/unit/server/support/websocket_testing.h"

namespace cairn::server {
namespace {

const std::string set_a = client_frame(Opcode::text, R"({"id":1,"name":"a","input":{"set":{}}})");

// Sends the bytes on a new WebSocket, and returns the code with which that ends.
int code_after(SocketFixture& fixture, const std::string& bytes,
               const std::string& target = "/v1/events/a") {
    SocketClient client = fixture.open(target);
    client.send_all(bytes);
    const int code = fixture.close_code_of(client);
    client.socket().close();
    fixture.wait_for_nobody();
    return code;
}

std::string repeated(const std::string& bytes, std::size_t count) {
    std::string all;
    for (std::size_t i = 0; i < count; ++i) {
        all += bytes;
    }
    return all;
}

}  // namespace

TEST_CASE("websocket rules: another version is told which one is spoken, as any problem is") {
    SocketFixture fixture;
    for (const std::string target : {"/v1/events/a", "/v1/stream"}) {
        for (const std::string version : {"Sec-WebSocket-Version: 12\r\n", ""}) {
            CAPTURE(version);
            TestClient client = fixture.connect();
            std::string request = upgrade_to(target);
            const std::string spoken = "Sec-WebSocket-Version: 13\r\n";
            client.send(request.replace(request.find(spoken), spoken.size(), version));
            Answer answer = fixture.wait_for_answer(client);
            CHECK(answer.status == 426);
            CHECK(answer.headers["sec-websocket-version"] == "13");
            CHECK(answer.headers["upgrade"] == "websocket");
            CHECK(answer.headers["content-type"] == "application/problem+json");
            client.send("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
            CHECK(fixture.wait_for_answers(client, 2)[1].status == 200);
        }
    }
}

TEST_CASE("websocket rules: Connection and Upgrade are lists, also in several lines") {
    SocketFixture fixture;
    SocketClient client(fixture.connect());
    std::string request = upgrade_to("/v1/events/a");
    request.insert(request.find("Connection:"), "Connection: keep-alive\r\nUpgrade: h2c\r\n");
    client.send(request);
    fixture.wait_for([&] { return !client.head().empty(); });
    CHECK(client.head().starts_with("HTTP/1.1 101 "));
    CHECK(client.head().find("Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n") !=
          std::string::npos);
}

TEST_CASE("websocket rules: one that opens while the gateway drains closes with 1001") {
    SocketFixture fixture;
    fixture.node.on_open = nullptr;
    SocketClient client(fixture.connect());
    client.send(upgrade_to("/v1/events/a"));
    fixture.wait_for([&] { return fixture.node.opens.size() == 1; });
    bool is_done = false;
    fixture.gateway->drain([&] { is_done = true; });
    fixture.node.opens[0]->applied_index = 7;
    fixture.node.opens[0]->on_done();
    CHECK(fixture.answer_close(client) == 1001);
    CHECK(client.messages().empty());
    client.socket().close();
    fixture.wait_for([&] { return is_done; });
}

TEST_CASE("websocket rules: messages of all sizes arrive as they were sent") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/stream");
    const std::string begin = R"({"name":"a","input":{"get":{}},"id":)";
    std::size_t count = 0;
    for (const std::size_t size :
         {119U, 120U, 121U, 125U, 126U, 127U, 480U, 65'535U, 65'536U, 70'000U}) {
        const std::string end = std::to_string(size) + "}";
        client.send_all(client_frame(
            Opcode::text, begin + std::string(size - begin.size() - end.size(), ' ') + end));
        fixture.wait_for_requests(++count);
        PlayedNode::answer(fixture.node.requests.back(), std::string(size, 'x'));
        CHECK(fixture.wait_for_frames(client, count)
                  .starts_with(R"({"id":)" + std::to_string(size) + R"(,"output":)"));
    }
    client.send(client_frame(Opcode::text, ""));
    CHECK(fixture.wait_for_frames(client, count + 1).starts_with(R"({"id":null,"error":)"));
}

TEST_CASE("websocket rules: fragments make one message, control frames may come between") {
    SocketFixture fixture;
    fixture.node.answer_at_once();
    SocketClient client = fixture.open("/v1/stream");
    const std::string bytes =
        client_frame(Opcode::text, R"({"id":1,"name":"on)", false) +
        client_frame(Opcode::ping, "p") + client_frame(Opcode::continuation, "", false) +
        client_frame(Opcode::continuation, "e\xe2", false) + client_frame(Opcode::pong, "q") +
        client_frame(Opcode::continuation, "\x82\xac\",\"input\":{\"get\":{}}}");
    client.socket().set_option(net::ip::tcp::no_delay(true));
    std::size_t count = 0;
    for (const std::size_t piece_bytes : {1U, 2U, 3U, 7U, 1000U}) {
        for (std::size_t at = 0; at < bytes.size(); at += piece_bytes) {
            client.send(bytes.substr(at, piece_bytes));
            fixture.context.poll();
        }
        fixture.wait_for_frames(client, ++count);
        REQUIRE(fixture.node.requests.size() == count);
        CHECK(as<Get>(fixture.node.requests.back()).query.name == "one\xe2\x82\xac");
        CHECK(fixture.wait_for_frames(client, count, Opcode::pong) == "p");
    }
}

TEST_CASE("websocket rules: the largest message may come in pieces of a usual size") {
    constexpr std::size_t value_bytes = 3 << 20;
    SocketFixture fixture(quick_options(), {.max_value_bytes = value_bytes});
    SocketClient client = fixture.open("/v1/stream");
    client.send_all(
        client_frame(Opcode::text, R"({"id":1,"name":"a","input":{"set":{"value":")", false) +
        repeated(client_frame(Opcode::continuation, std::string(2048, 'A'), false),
                 value_bytes / 3 * 4 / 2048) +
        client_frame(Opcode::continuation, "\"}}}"));
    fixture.wait_for_requests(1);
    CHECK(as<Write>(fixture.node.requests[0]).query.command.size() > value_bytes);
}

TEST_CASE("websocket rules: every rule of the framing is 1002") {
    const std::string text = client_frame(Opcode::text, "x");
    const std::string begun = client_frame(Opcode::text, "x", false);
    const std::string big_ping(126, 'x');
    const std::vector<std::pair<std::string, std::string>> cases{
        {"not masked", "\x81\x01x"},
        {"RSV1", with_first_byte(text, 0xc1)},
        {"RSV2", with_first_byte(text, 0xa1)},
        {"RSV3", with_first_byte(text, 0x91)},
        {"opcode 3", with_first_byte(text, 0x83)},
        {"opcode 7", with_first_byte(text, 0x87)},
        {"opcode 11", with_first_byte(text, 0x8b)},
        {"opcode 15", with_first_byte(text, 0x8f)},
        {"a continuation of nothing", client_frame(Opcode::continuation, "x")},
        {"a continuation after the end",
         begun + repeated(client_frame(Opcode::continuation, "y"), 2)},
        {"a message inside of a message", begun + text},
        {"a ping in parts", client_frame(Opcode::ping, "x", false)},
        {"a close in parts", client_frame(Opcode::close, "\x03\xe8", false)},
        {"too long a ping", client_frame(Opcode::ping, big_ping)},
        {"too long a close", client_close(1000, big_ping)},
        {"16 bits for a small length", std::string("\x81\xfe\x00\x01MASKx", 9)},
        {"64 bits for a small length", std::string("\x82\xff\0\0\0\0\0\0\xff\xffMASK", 14)},
        {"a length with its highest bit", std::string("\x82\xff\x80\0\0\0\0\0\0\0MASK", 14)},
        {"a close with one byte", client_frame(Opcode::close, "x")},
    };
    SocketFixture fixture;
    for (const auto& one : cases) {
        CAPTURE(one.first);
        // What comes behind it is read and ignored, so that nothing is reset.
        CHECK(code_after(fixture, one.second + set_a, "/v1/stream") == 1002);
    }
    CHECK(fixture.node.requests.empty());
}

TEST_CASE("websocket rules: what is wrong is told as soon as it is there") {
    SocketFixture fixture;
    CHECK(code_after(fixture, "\x81\x01") == 1002);
    CHECK(code_after(fixture, client_frame(Opcode::text, std::string(70'000, 'x')).substr(0, 14)) ==
          1009);
    CHECK(code_after(fixture, client_frame(Opcode::text, "ab\xc0 and so on").substr(0, 9)) == 1007);
}

TEST_CASE("websocket rules: text that is not UTF-8 is 1007, bytes may be any") {
    SocketFixture fixture;
    SocketClient binary = fixture.open("/v1/stream", "Sec-WebSocket-Protocol: cairn.v1.proto\r\n");
    const std::vector<std::string> texts{
        "\xff",         "a\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80",    "\xe2\x82",
        "\xf0\x9f\x98", "\x80",      "\xc3",         "12345678\xe2\x28\xa1"};
    for (const std::string& text : texts) {
        binary.send(client_frame(Opcode::binary, text));
    }
    fixture.wait_for_frames(binary, texts.size(), Opcode::binary);
    binary.socket().close();
    for (const std::string& text : texts) {
        CAPTURE(text);
        CHECK(code_after(fixture, client_frame(Opcode::text, text) + set_a) == 1007);
        CHECK(code_after(fixture, client_frame(Opcode::text, text, false) +
                                      client_frame(Opcode::continuation, "")) == 1007);
    }
}

TEST_CASE("websocket rules: the limit for a message counts all its fragments") {
    GatewayOptions options = quick_options();
    options.websocket_message_bytes_max = 200;
    SocketFixture fixture(options);
    const std::string half(100, 'x');
    const std::string two =
        client_frame(Opcode::binary, half, false) + client_frame(Opcode::continuation, half, false);
    // A message that isn't too long is unexpected on this stream.
    CHECK(code_after(fixture, client_frame(Opcode::text, half + half) + client_close(1000)) ==
          1003);
    CHECK(code_after(fixture, client_frame(Opcode::text, half + half + "x")) == 1009);
    CHECK(code_after(fixture, two + client_frame(Opcode::continuation, "") + client_close(1000)) ==
          1003);
    CHECK(code_after(fixture, two + client_frame(Opcode::continuation, "x")) == 1009);
}

TEST_CASE("websocket rules: a close is answered with its code, and with nothing else") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/stream");
    client.send(client_close(3000, "done") + client_frame(Opcode::ping, "x"));
    fixture.wait_for([&] { return client.has_ended(); });
    CHECK(client.received() == client.head() + "\x88\x02\x0b\xb8");
    client.socket().close();
    CHECK(code_after(fixture, client_frame(Opcode::close, "")) == 1000);
}

TEST_CASE("websocket rules: close codes that may be sent come through, others are 1002") {
    SocketFixture fixture;
    for (const unsigned code :
         {1000U, 1001U, 1002U, 1003U, 1007U, 1011U, 1013U, 1014U, 3000U, 4999U}) {
        CHECK(code_after(fixture, client_close(code, "bye")) == code);
    }
    for (const unsigned code :
         {0U, 999U, 1004U, 1005U, 1006U, 1015U, 1016U, 2999U, 5000U, 65'535U}) {
        CAPTURE(code);
        CHECK(code_after(fixture, client_close(code, "bye")) == 1002);
    }
    CHECK(code_after(fixture, client_close(1000, "\xff")) == 1007);
    CHECK(code_after(fixture, client_close(1000, "\xe2\x82\xac")) == 1000);
}

TEST_CASE("websocket rules: a client that doesn't go is cut off") {
    GatewayOptions options = quick_options();
    options.linger_timeout_ms = 50;
    SocketFixture fixture(options);
    for (const std::string& last : {client_close(1000), client_frame(Opcode::text, "unexpected")}) {
        SocketClient client = fixture.open("/v1/events/a");
        client.send(last);
        fixture.wait_for_nobody();
    }
}

TEST_CASE("websocket rules: invalid UTF-8 in the rest of a frame doesn't hold up a close") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/stream");
    const std::string frame = client_frame(Opcode::text, "abc\xff");
    client.send(frame.substr(0, frame.size() - 1));
    fixture.context.poll();
    client.send(frame.substr(frame.size() - 1));
    bool is_done = false;
    fixture.gateway->drain([&] { is_done = true; });
    CHECK(fixture.close_code_of(client) == 1001);
    client.socket().close();
    fixture.wait_for([&] { return is_done; });
}

TEST_CASE("websocket rules: pings are answered with what they hold, the newest at least") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/events/a");
    client.send(client_frame(Opcode::ping, "hello"));
    CHECK(fixture.wait_for_frames(client, 1, Opcode::pong) == "hello");
    client.send(client_frame(Opcode::ping, "1") + client_frame(Opcode::ping, "2"));
    fixture.wait_for([&] { return client.frames(Opcode::pong).back() == "2"; });
}

TEST_CASE("websocket rules: a flood of pings or pongs ends with 1008") {
    GatewayOptions options = quick_options();
    options.websocket_control_frames_max = 10;
    SocketFixture fixture(options);
    CHECK(code_after(fixture, repeated(client_frame(Opcode::ping, "x"), 100)) == 1008);
    CHECK(code_after(fixture, repeated(client_frame(Opcode::pong, "x"), 100)) == 1008);
}

TEST_CASE("websocket rules: a message in drips ends with 1008, by count and by time") {
    const std::string begun = client_frame(Opcode::text, "x", false);
    SocketFixture patient;
    CHECK(code_after(patient, begun +
                                  repeated(client_frame(Opcode::continuation, "", false), 2000) +
                                  client_frame(Opcode::continuation, "")) == 1008);
    GatewayOptions options = quick_options();
    options.body_timeout_ms = 50;
    SocketFixture fixture(options);
    CHECK(code_after(fixture, begun) == 1008);
    CHECK(code_after(fixture, begun.substr(0, 3)) == 1008);
}

TEST_CASE("websocket rules: a broadcast is cut into turns") {
    SocketFixture fixture;
    std::vector<SocketClient> clients;
    constexpr std::size_t count = 3 * SendTurns::small_writes_per_turn;
    for (std::size_t i = 0; i < count; ++i) {
        clients.push_back(fixture.open("/v1/events/a"));
        fixture.wait_for_frames(clients.back(), 1);
    }
    fixture.node.publish("a", "y", 8);
    // One handler of the event loop at a time: none may serve more than its share.
    std::size_t served = 0;
    fixture.wait_for([&] {
        const std::size_t before = std::exchange(served, 0);
        for (SocketClient& client : clients) {
            served += client.socket().available() > 0 || client.messages().size() > 1 ? 1U : 0U;
        }
        CHECK(served <= before + SendTurns::small_writes_per_turn);
        return served == count;
    });
}

TEST_CASE("websocket rules: many messages in one piece are heard a few at a time, in order") {
    constexpr std::size_t messages_per_turn = 32;
    constexpr std::size_t count = 20 * messages_per_turn;
    SocketFixture fixture;
    fixture.node.answer_at_once();
    SocketClient client = fixture.open("/v1/stream");
    std::string commands;
    for (std::size_t i = 0; i < count; ++i) {
        commands += client_frame(Opcode::text, R"({"id":)" + std::to_string(i) + R"(,"name":"n)" +
                                                   std::to_string(i) + R"(","input":{"get":{}}})");
    }
    client.send(commands);
    // One handler of the event loop at a time: none may take on more than its share.
    const auto& heard = fixture.node.requests;
    std::size_t before = 0;
    fixture.wait_for([&] {
        REQUIRE(heard.size() <= std::exchange(before, heard.size()) + messages_per_turn);
        return heard.size() == count;
    });
    for (std::size_t i = 0; i < count; ++i) {
        REQUIRE(as<Get>(heard[i]).query.name == "n" + std::to_string(i));
    }
    client.send(client_close(1000));
    CHECK(fixture.close_code_of(client) == 1000);
    CHECK(client.messages().size() == count);
}

TEST_CASE("websocket rules: commands on /v1/stream, and those in work are answered before 1001") {
    SocketFixture fixture;
    SocketClient client = fixture.open("/v1/stream");
    client.send(set_a);
    fixture.wait_for_requests(1);
    bool is_done = false;
    fixture.gateway->drain([&] { is_done = true; });
    client.send(client_frame(Opcode::text, R"({"id":2,"name":"a","input":{"set":{}}})") +
                client_frame(Opcode::ping, "x"));
    fixture.wait_for_frames(client, 1, Opcode::pong);
    CHECK(client.frames(Opcode::close).empty());
    PlayedNode::answer_set(fixture.node.requests[0]);
    CHECK(fixture.answer_close(client) == 1001);
    CHECK(client.messages().at(0).starts_with(R"({"id":1,"output":)"));
    CHECK(fixture.node.requests.size() == 1);
    client.socket().close();
    fixture.wait_for([&] { return is_done; });
}

TEST_CASE("websocket rules: commands are answered before a close that came with them") {
    const std::string broken = with_first_byte(client_frame(Opcode::text, "x"), 0xf1);
    for (const auto& [last, code] :
         {std::pair(client_close(1000), 1000), std::pair(broken, 1002)}) {
        CAPTURE(code);
        SocketFixture fixture;
        SocketClient client = fixture.open("/v1/stream");
        client.send(set_a + last + set_a);
        fixture.wait_for_requests(1);
        fixture.context.poll();
        CHECK(client.received() == client.head());
        PlayedNode::answer_set(fixture.node.requests[0]);
        CHECK(fixture.close_code_of(client) == code);
        CHECK(client.messages().at(0).starts_with(R"({"id":1,"output":)"));
        CHECK(fixture.node.requests.size() == 1);
        client.socket().close();
        fixture.wait_for_nobody();
    }
}

TEST_CASE("websocket rules: who sends commands and takes no answers is not heard any more") {
    GatewayOptions options = quick_options();
    options.multiplex.answer_bytes_max = 1000;
    SocketFixture fixture(options);
    fixture.node.answer_at_once(std::string(100'000, 'x'));
    SocketClient client = fixture.open_unread("/v1/stream");
    const std::string commands =
        repeated(client_frame(Opcode::text, R"({"id":1,"name":"a","input":{"get":{}}})"), 300'000);
    client.socket().non_blocking(true);
    std::size_t sent = 0;
    fixture.wait_for([&] {
        fixture.context.poll();
        boost::system::error_code error;
        sent += client.socket().write_some(net::buffer(commands) + sent, error);
        return error == net::error::would_block && fixture.context.poll() == 0;
    });
    const std::size_t asked = fixture.node.requests.size();
    CHECK(asked < 10'000);
    // It is heard again once it takes them.
    client.receive();
    fixture.wait_for([&] { return fixture.node.requests.size() > asked; });
}

TEST_CASE("frame guard: counts pings and pongs per second, and no close") {
    FrameGuard guard(10, 2);
    const std::string two = client_frame(Opcode::ping, "x") + client_frame(Opcode::pong, "");
    const FrameGuard::TimePoint now(std::chrono::hours(1));
    CHECK(guard.scan(two, now) == two.size());
    CHECK(guard.scan(two + client_close(1000), now + std::chrono::seconds(1)) == two.size() + 8);
    CHECK_FALSE(guard.violation());
    CHECK(guard.scan(two, now + std::chrono::milliseconds(1999)) < 6);  // not a whole header
    CHECK(guard.violation().value().close_code == close_code::policy);
    CHECK(guard.scan(two, now + std::chrono::seconds(5)) == 0);
}

TEST_CASE("frame guard: counts the fragments of each message, whatever the pieces") {
    const std::string three =
        client_frame(Opcode::text, std::string(126, '\x81'), false) +
        client_frame(Opcode::ping, "x") +
        client_frame(Opcode::continuation, std::string(65'536, '\x81'), false) +
        client_frame(Opcode::continuation, "");
    const std::string bytes = three + three + client_frame(Opcode::text, "", false) +
                              repeated(client_frame(Opcode::continuation, "", false), 3);
    for (const std::size_t piece_bytes : {1U, 3U, 1000U, 1'000'000U}) {
        CAPTURE(piece_bytes);
        FrameGuard guard(3, 10);
        std::size_t passed = 0;
        for (std::size_t at = 0; at < bytes.size(); at += piece_bytes) {
            passed += guard.scan(bytes.substr(at, piece_bytes), {});
        }
        CHECK(passed == bytes.size() - 1);
        CHECK(guard.violation().value().close_code == close_code::policy);
    }
}

TEST_CASE("frame guard: Beast doesn't get the end of a close frame that it would answer wrongly") {
    const std::string bytes = client_close(5000, "bye");
    FrameGuard guard(10, 10);
    std::size_t passed = 0;
    for (const char byte : bytes) {
        passed += guard.scan({&byte, 1}, {});
    }
    CHECK(passed == bytes.size() - 1);
    CHECK(guard.violation().value().close_code == close_code::protocol_error);
}

TEST_CASE("frame guard: a message lasts from its first byte to its last, also over pings") {
    const FrameGuard::TimePoint first(std::chrono::seconds(1));
    const FrameGuard::TimePoint later(std::chrono::seconds(2));
    FrameGuard guard(10, 10);
    guard.scan(client_frame(Opcode::ping, "x"), {});
    guard.restart_message({});
    CHECK_FALSE(guard.message_began());
    const std::string begun = client_frame(Opcode::text, "abc", false);
    guard.scan(begun.substr(0, 1), first);
    guard.scan(begun.substr(1) + client_frame(Opcode::ping, "x"), later);
    CHECK(guard.message_began() == first);
    CHECK(guard.message_bytes() == 3);
    guard.restart_message(later);
    CHECK(guard.message_began() == later);
    guard.scan(client_frame(Opcode::continuation, "d"), later);
    CHECK_FALSE(guard.message_began());
    CHECK(guard.message_bytes() == 0);
}

}  // namespace cairn::server
