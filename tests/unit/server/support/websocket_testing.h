// A WebSocket client that shares no code with the server, and sends frames, right or wrong.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/server/support/gateway_fixture.h"

namespace cairn::server {

enum class Opcode : std::uint8_t { continuation, text, binary, close = 8, ping, pong };

inline std::string client_frame(Opcode opcode, std::string_view payload, bool is_final = true) {
    const std::string_view mask = "\x37\xfa\x21\x3d";
    std::string frame;
    frame += static_cast<char>((is_final ? 0x80U : 0U) | static_cast<unsigned>(opcode));
    const std::size_t length_bytes = payload.size() < 126 ? 0 : payload.size() <= 0xffff ? 2 : 8;
    frame += static_cast<char>(0x80U | (length_bytes == 0   ? payload.size()
                                        : length_bytes == 2 ? 126U
                                                            : 127U));
    for (std::size_t i = length_bytes; i-- > 0;) {
        frame += static_cast<char>(payload.size() >> (8 * i));
    }
    frame += mask;
    for (std::size_t i = 0; i < payload.size(); ++i) {
        frame += static_cast<char>(payload[i] ^ mask[i % 4]);
    }
    return frame;
}

inline std::string with_first_byte(std::string frame, unsigned byte) {
    frame[0] = static_cast<char>(byte);
    return frame;
}

inline std::string client_close(unsigned code, const std::string& text = "") {
    return client_frame(Opcode::close,
                        std::string{static_cast<char>(code >> 8U), static_cast<char>(code)} + text);
}

inline std::string upgrade_to(const std::string& target, const std::string& headers = "") {
    return "GET " + target +
           " HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n"
           "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
           "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n" +
           headers + "\r\n";
}

// Checks that each frame is whole, has no mask and the shortest length, and that nothing follows a
// close frame.
class SocketClient : public TestClient {
 public:
    explicit SocketClient(TestClient client) : TestClient(std::move(client)) {}

    // The payloads of all such frames so far.
    const std::vector<std::string>& frames(Opcode opcode) {
        while (take_frame()) {
        }
        return payloads_[opcode];
    }
    const std::vector<std::string>& messages() { return frames(Opcode::text); }

    // Empty until it is complete.
    std::string head() {
        const std::size_t end = received().find("\r\n\r\n");
        return received().substr(0, end == std::string::npos ? 0 : end + 4);
    }

 private:
    bool take_frame() {
        parsed_bytes_ = parsed_bytes_ == 0 ? head().size() : parsed_bytes_;
        const std::string_view rest = std::string_view(received()).substr(parsed_bytes_);
        if (parsed_bytes_ == 0 || rest.empty()) {
            return false;
        }
        REQUIRE(payloads_[Opcode::close].empty());
        if (rest.size() < 2) {
            return false;
        }
        const auto byte = [&](std::size_t at) { return static_cast<unsigned char>(rest[at]); };
        const std::size_t head_bytes = byte(1) == 127 ? 10 : byte(1) == 126 ? 4 : 2;
        if (rest.size() < head_bytes) {
            return false;
        }
        std::size_t bytes = head_bytes == 2 ? byte(1) : 0;
        for (std::size_t at = 2; at < head_bytes; ++at) {
            bytes = bytes << 8U | byte(at);
        }
        if (rest.size() < head_bytes + bytes) {
            return false;
        }
        REQUIRE((byte(0) & 0xf0U) == 0x80U);
        REQUIRE(head_bytes == (bytes < 126 ? 2 : bytes <= 0xffff ? 4 : 10));
        payloads_[static_cast<Opcode>(byte(0) & 0x0fU)].emplace_back(
            rest.substr(head_bytes, bytes));
        parsed_bytes_ += head_bytes + bytes;
        return true;
    }

    std::size_t parsed_bytes_ = 0;
    std::map<Opcode, std::vector<std::string>> payloads_;
};

// Streams open at once: `a` is "x", written at 5, and the node has applied 7.
struct SocketFixture : GatewayFixture {
    explicit SocketFixture(const GatewayOptions& options = quick_options(),
                           const ServiceOptions& service = {})
        : GatewayFixture(options, service) {
        node.on_open = [](StreamOpen& open) {
            open.applied_index = 7;
            open.present.items = {{"a", value_of("x", 5)}};
            open.on_done();
        };
    }

    SocketClient open_unread(const std::string& target, const std::string& headers = "") {
        SocketClient client(connect(false));
        client.send(upgrade_to(target, headers));
        wait_for([&] { return client.socket().available() > 0; });
        return client;
    }

    SocketClient open(const std::string& target, const std::string& headers = "") {
        SocketClient client = open_unread(target, headers);
        client.receive();
        wait_for([&] { return !client.head().empty(); });
        REQUIRE(client.head().starts_with("HTTP/1.1 101 "));
        return client;
    }

    // Returns the last of them.
    std::string wait_for_frames(SocketClient& client, std::size_t count,
                                Opcode opcode = Opcode::text) {
        wait_for([&] { return client.frames(opcode).size() >= count; });
        return client.frames(opcode)[count - 1];
    }

    // Waits for the close frame, and for the server to end its side without an answer to it.
    int close_code_of(SocketClient& client) {
        const std::string payload = wait_for_frames(client, 1, Opcode::close);
        wait_for([&] { return client.has_ended(); });
        CHECK_FALSE(client.was_reset());
        CHECK(client.frames(Opcode::close).size() == 1);
        REQUIRE(payload.size() >= 2);
        return static_cast<unsigned char>(payload[0]) << 8U |
               static_cast<unsigned char>(payload[1]);
    }

    // The same for a close frame that the server wants an answer to.
    int answer_close(SocketClient& client) {
        client.send(
            client_frame(Opcode::close, wait_for_frames(client, 1, Opcode::close).substr(0, 2)));
        return close_code_of(client);
    }
};

}  // namespace cairn::server
