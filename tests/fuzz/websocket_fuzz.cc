// What a client sends on a WebSocket: the request to upgrade goes through the same gate as every
// other (http_fuzz), the frames behind it through the session, its FrameGuard and Beast.
//
// However the bytes are cut they mean the same; messages are within their bounds, text is UTF-8;
// what was understood and is sent again is understood the same. The first byte of an input chooses
// the limits; bit 1 of it says that the rest is payloads to be framed rightly, so that there is
// more than the first wrong header; bit 4 that the messages are commands for /v1/stream.
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/text.h"
#include "server/connections/streams/websocket_session.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/quiet_log.h"
#include "tests/support/local_connection.h"

namespace cairn::fuzz {
namespace {

using namespace cairn::server;  // NOLINT: the whole file is about it

constexpr std::string_view key = "AAAAAAAAAAAAAAAAAAAAAA==";
constexpr std::size_t control_payload_bytes_max = 125;

struct Message {
    bool is_text = false;
    std::string payload;
    bool operator==(const Message&) const = default;
};

// What a connection made of a client's bytes.
struct Understood {
    std::vector<Message> messages;
    std::optional<std::string> pong;   // the last: earlier pings may stay without one
    std::optional<std::string> close;  // the payload of the server's close frame
    bool operator==(const Understood&) const = default;
};

// Keeps the client's messages, and sends them back.
class Echo : public StreamSource {
 public:
    Echo(std::size_t bytes_max, std::vector<Message>& messages)
        : bytes_max_(bytes_max), messages_(messages) {}

    std::optional<Outgoing> take() override {
        if (taken_ == messages_.size()) {
            return std::nullopt;
        }
        auto shared = std::make_shared<const std::string>(messages_[taken_++].payload);
        return Outgoing{{}, *shared, shared};
    }
    std::optional<CloseReason> end_reason() const override { return std::nullopt; }
    Awaitable<std::optional<CloseReason>> receive(std::shared_ptr<void> /*owner*/,
                                                  std::string_view message, bool is_text) override {
        require(message.size() <= bytes_max_, "a message is bounded");
        require(!is_text || fsm::is_valid_utf8(message), "text is UTF-8");
        messages_.push_back({is_text, std::string(message)});
        on_ready();
        co_return std::nullopt;
    }
    std::size_t message_bytes_max() const override { return bytes_max_; }
    void detach() override {}

 private:
    std::size_t bytes_max_;
    std::vector<Message>& messages_;
    std::size_t taken_ = 0;
};

void check_close(std::string_view payload, bool may_be_reply) {
    Fields fields(payload);
    const unsigned high = fields.byte();
    const unsigned code = high << 8U | fields.byte();
    require(payload.empty() || (payload.size() >= 2 && code >= 1000 && code < 5000 &&
                                code != 1005 && code != 1006),
            "a close has a code that may be sent");
    require(fsm::is_valid_utf8(fields.rest()), "a close's text is UTF-8");
    require(may_be_reply || code == 1002 || code == 1007 || code == 1008 || code == 1009,
            "a fault has one of its codes");
}

// Checks the frames of the server, and notes its control frames. Returns its messages.
std::vector<std::string> read_frames(std::string_view bytes, Understood& understood) {
    std::vector<std::string> messages;
    for (Fields fields(bytes); !fields.empty();) {
        require(!understood.close, "nothing follows a close frame");
        const std::uint8_t first = fields.byte();
        std::size_t size = fields.byte();
        require(size < 128, "the server doesn't mask");
        if (size >= 126) {
            for (const char c : fields.bytes(std::exchange(size, 0) == 126 ? 2 : 8)) {
                size = size << 8U | static_cast<unsigned char>(c);
            }
        }
        const std::string payload(fields.bytes(size));
        require(payload.size() == size, "frames are whole");
        if (first == 0x81 || first == 0x82) {
            messages.push_back(payload);
            continue;
        }
        require(first == 0x88 || first == 0x8a, "the others are pongs and close frames");
        require(size <= control_payload_bytes_max, "control frames are short");
        (first == 0x88 ? understood.close : understood.pong) = payload;
    }
    return messages;
}

Understood understand(std::string_view bytes, std::uint8_t choice, bool in_pieces) {
    const std::size_t message_bytes_max = (choice & 4U) != 0 ? 300 : 64 * 1024;
    Understood understood;
    MachineNode node;
    LocalConnection connection(node, {},
                               {.websocket_control_frames_max = (choice & 8U) != 0 ? 4U : 100U});
    HttpResponse response;
    start_websocket(connection.gateway(), connection.take_server_socket(), key, response, false,
                    std::make_unique<Echo>(message_bytes_max, understood.messages));
    require(connection.take_response(false).value().status == 101, "the handshake comes first");
    Cuts cuts(bytes);
    for (std::string_view rest = bytes; !rest.empty();) {
        const std::size_t size = in_pieces ? cuts.next(rest.size()) : rest.size();
        connection.send(rest.substr(0, size));
        rest.remove_prefix(size);
        require(
            connection.gateway()->service->pool().balance().transient() <= message_bytes_max + 1,
            "memory is bounded");
    }
    const std::vector<std::string> echoes = read_frames(connection.received, understood);
    require(echoes.size() == understood.messages.size() ||
                (echoes.size() < understood.messages.size() && understood.close),
            "only a close frame cuts messages off");
    for (std::size_t i = 0; i < echoes.size(); ++i) {
        require(echoes[i] == understood.messages[i].payload, "messages are sent as they are");
    }
    if (understood.close) {
        check_close(*understood.close, bytes.find('\x88') != std::string_view::npos);
    }
    require(connection.disconnect(), "the session ends with its connection");
    return understood;
}

void send_commands(std::string_view bytes, bool is_binary) {
    MachineNode node;
    LocalConnection connection(node, {}, {});
    connection.start_http();
    connection.send(
        "GET /v1/stream HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n"
        "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: " +
        std::string(key) + "\r\nSec-WebSocket-Protocol: " +
        (is_binary ? "cairn.v1.proto" : "cairn.v1.json") + "\r\n\r\n");
    const ReceivedResponse handshake = connection.take_response(false).value();
    require(!handshake.header("Sec-WebSocket-Protocol").empty(), "the handshake comes first");
    connection.send(bytes);
    Understood understood;
    for (const std::string& message : read_frames(connection.received, understood)) {
        require(is_binary || fsm::is_valid_utf8(message), "text is UTF-8");
    }
}

// A client's frame.
std::string frame(unsigned first, std::string_view payload, std::uint32_t mask) {
    std::string bytes(1, static_cast<char>(first));
    if (payload.size() < 126) {
        bytes += static_cast<char>(0x80U | payload.size());
    } else if (payload.size() <= 0xffff) {
        bytes += static_cast<char>(0x80U | 126U);
        bytes += static_cast<char>(payload.size() >> 8U);
        bytes += static_cast<char>(payload.size());
    } else {
        bytes += static_cast<char>(0x80U | 127U);
        for (int shift = 56; shift >= 0; shift -= 8) {
            bytes +=
                static_cast<char>(std::uint64_t{payload.size()} >> static_cast<unsigned>(shift));
        }
    }
    std::array<char, 4> mask_bytes;
    for (std::size_t i = 0; i < mask_bytes.size(); ++i) {
        mask_bytes[i] = static_cast<char>(mask >> (8 * i));
    }
    bytes.append(mask_bytes.data(), mask_bytes.size());
    for (std::size_t i = 0; i < payload.size(); ++i) {
        bytes += static_cast<char>(payload[i] ^ mask_bytes[i % mask_bytes.size()]);
    }
    return bytes;
}

std::string framed(std::string_view input) {
    Fields fields(input);
    std::string bytes;
    while (!fields.empty()) {
        const std::uint8_t first = fields.byte();
        const std::uint8_t size = fields.byte();
        const auto mask = static_cast<std::uint32_t>(fields.byte()) * 0x01020408U;
        bytes += frame(first & 0x8fU, fields.bytes(size), mask);
    }
    return bytes;
}

// What was understood, each in one frame of its own.
std::string written_again(const Understood& understood) {
    std::string bytes;
    for (const Message& message : understood.messages) {
        bytes += frame(message.is_text ? 0x81 : 0x82, message.payload, 0x12345678);
    }
    bytes += understood.pong ? frame(0x89, *understood.pong, 1) : "";
    return bytes + (understood.close ? frame(0x88, *understood.close, 3) : "");
}

}  // namespace

void run_input(std::string_view input) {
    if (input.empty()) {
        return;
    }
    const QuietLog log;
    const auto choice = static_cast<std::uint8_t>(input.front());
    const std::string bytes =
        (choice & 2U) != 0 ? framed(input.substr(1)) : std::string(input.substr(1));
    if ((choice & 16U) != 0) {
        send_commands(bytes, (choice & 1U) != 0);
        return;
    }
    Understood whole = understand(bytes, choice, false);
    require(whole == understand(bytes, choice, true), "it means the same however it is cut");
    if (whole.close && !whole.close->empty()) {
        whole.close->resize(2);  // the reply to a close frame repeats only its code
    }
    require(whole == understand(written_again(whole), choice, false), "and when it is sent again");
}

std::vector<std::string> seed_inputs() {
    const std::string long_text(70'000, 'a');
    const std::string all =
        frame(0x81, R"({"subscribe":{"name":"a"}})", 7) + frame(0x89, "ping", 8) +
        frame(0x01, "gr\xc3", 9) + frame(0x8a, "", 9) + frame(0x80, "\xbc\xc3\x9f", 10) +
        frame(0x82, std::string(300, '\0'), 11) + frame(0x88, "\x03\xe8 bye", 12);
    return {
        std::string(1, '\0') + all,
        std::string(1, '\x04') + all,
        std::string(1, '\x08') + all,
        std::string(1, '\x10') + frame(0x81, R"({"id":1,"name":"a","input":{"set":{}}})", 0) +
            frame(0x81, R"({"id":2,"subscribe":{"name":"a","kind":"watch"}})", 0) + all,
        std::string(1, '\x10') +
            frame(0x81, R"({"id":1,"operations":[{"put":{"name":"a","value":{"b":[1.0]}}}]})", 0) +
            frame(0x81, R"({"id":2,"timeout":null,"operations":[{"get":{"name":"a"}}]})", 0),
        std::string(1, '\0') + frame(0x81, long_text, 5).substr(0, 200),
        // The longest seed bounds all inputs: this one has room for too many fragments.
        std::string(1, '\0') + frame(0x81, long_text.substr(0, 8000), 5),
        std::string(1, '\0') + std::string("\x81\xff\x40\0\0\0\0\0\0\0\0\0\0\0", 14),
        std::string("\x02\x81\x03\x01"
                    "abc\x89\x02\x05"
                    "hi\x01\x02\x01"
                    "ab\x80\x01\x01"
                    "c\x88\x02\x00\x03\xe8",
                    26),
    };
}

}  // namespace cairn::fuzz
