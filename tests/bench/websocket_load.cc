// The subscribers of tests/bench/websockets. They share one thread and use epoll directly, so that
// they need less CPU time than the server.
//
//   websocket_load SUBSCRIBERS PATH [NAMES]
//
// A path that begins with "wss:" uses TLS, without checking the certificate.
// A "*" in the path stands for the subscriber's number. With NAMES, each subscribes as on
// /v1/stream to the names "watched0", "watched1" and so on, and a change has that many messages.
//
// Each message contains "#CHANGE", the number of its change. Standard input has a command per line:
//
//   connect CHANGE PORT...      connects to these ports of 127.0.0.1
//   receive CHANGE              waits for the next message
//   reconnect CHANGE PORT...    waits for disconnects, and retries these ports until they serve
//
// Once all have that change, it prints the time (CLOCK_MONOTONIC, in ns) and the bytes of their
// frames. A missing, repeated or wrong message ends the program with status 1.
#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <iostream>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace {

using Clock = std::chrono::steady_clock;

// Below every server's listen backlog: a dropped SYN would add a second.
constexpr std::size_t connecting_max = 256;
// connect() slows down when the ports of one source address run short.
constexpr std::uint32_t source_address_count = 8;
constexpr std::chrono::seconds command_timeout{60};
// The first subscribers get Cairn's heartbeats if connecting the others takes long.
constexpr std::string_view heartbeat_beginning = R"({"type":"progress")";
constexpr unsigned char text_frame = 0x81;
constexpr unsigned char ping_frame = 0x89;
constexpr unsigned char pong_frame = 0x8a;

void require(bool holds, std::string_view problem, std::string_view detail = "") {
    if (!holds) {
        std::cerr << "websocket_load: " << problem << detail << '\n';
        std::exit(1);
    }
}

void check_call(bool has_succeeded, const char* call) {
    if (!has_succeeded) {
        require(false, call, std::string(": ") + std::strerror(errno));
    }
}

// The payload has at most 125 bytes. A mask of zeros leaves it as it is.
std::string client_frame(unsigned char kind, std::string_view payload) {
    std::string frame{
        static_cast<char>(kind), static_cast<char>(0x80 | payload.size()), 0, 0, 0, 0};
    return frame.append(payload);
}

int connect_from(std::uint32_t source_address, std::uint16_t port) {
    const int socket = ::socket(AF_INET, SOCK_STREAM, 0);
    check_call(socket >= 0, "socket");
    const int on = 1;
    ::setsockopt(socket, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
    // Sockets in TIME_WAIT would slow down the next round.
    const linger reset_on_close{1, 0};
    ::setsockopt(socket, SOL_SOCKET, SO_LINGER, &reset_on_close, sizeof reset_on_close);
    const sockaddr_in from{AF_INET, 0, {htonl(source_address)}, {}};
    const sockaddr_in to{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
    check_call(::bind(socket, reinterpret_cast<const sockaddr*>(&from), sizeof from) == 0, "bind");
    check_call(::connect(socket, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0,
               "connect");
    return socket;
}

struct Subscriber {
    // It blocks during the handshake.
    void begin_tls(SSL_CTX* context) {
        const int on = 1;  // the request follows the handshake's last message without a reply
        ::setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        tls.reset(SSL_new(context));
        require(tls && SSL_set_fd(tls.get(), socket) == 1 && SSL_connect(tls.get()) == 1,
                "the TLS handshake has failed");
    }
    void send_all(std::string_view bytes) const {
        const ssize_t sent =
            tls ? SSL_write(tls.get(), bytes.data(), static_cast<int>(bytes.size()))
                : ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL);
        check_call(sent == std::ssize(bytes), "send");
    }
    // Returns nullopt after a TLS record without data, and 0 or less if the connection has ended.
    std::optional<ssize_t> receive(std::span<char> into) const {
        if (!tls) {
            return ::recv(socket, into.data(), into.size(), 0);
        }
        const int bytes = SSL_read(tls.get(), into.data(), static_cast<int>(into.size()));
        const bool is_empty = bytes <= 0 && SSL_get_error(tls.get(), bytes) == SSL_ERROR_WANT_READ;
        return is_empty ? std::nullopt : std::optional<ssize_t>(bytes);
    }

    int socket = -1;
    std::unique_ptr<SSL, decltype(&SSL_free)> tls{nullptr, SSL_free};
    bool is_connecting = false;  // until its first message
    bool is_upgraded = false;
    std::size_t messages = 0;  // of the current change
    std::string unparsed;
};

class Subscribers {
 public:
    Subscribers(std::size_t count, const std::string& path, std::size_t names)
        : request_("GET " + path.substr(path.find('/')) +
                   " HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n"
                   "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                   "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"),
          subscribers_(count),
          messages_per_change_(std::max<std::size_t>(names, 1)) {
        if (path.starts_with("wss:")) {
            tls_context_.reset(SSL_CTX_new(TLS_client_method()));
            require(tls_context_ != nullptr, "can't set up TLS");
            // Otherwise a session ticket would make SSL_read() wait for the next record.
            SSL_CTX_clear_mode(tls_context_.get(), SSL_MODE_AUTO_RETRY);
        }
        for (std::size_t id = 0; id < names; ++id) {
            const std::string number = std::to_string(id);
            subscriptions_ +=
                client_frame(text_frame, R"({"id":)" + number +
                                             R"(,"subscribe":{"kind":"watch","name":"watched)" +
                                             number + R"("}})");
        }
    }

    // Returns the bytes of the frames that had the change.
    std::size_t run(const std::string& line) {
        std::istringstream words(line);
        std::string command;
        words >> command >> change_;
        ports_.assign(std::istream_iterator<std::uint16_t>(words), {});
        may_reconnect_ = command == "reconnect";
        require(ports_.empty() ? command == "receive" : command == "connect" || may_reconnect_,
                "invalid command: ", line);
        missing_ = subscribers_.size();
        frame_bytes_ = 0;
        for (Subscriber& subscriber : subscribers_) {
            subscriber.messages = 0;
            if (command == "connect") {
                disconnected_.push_back(&subscriber);
            }
        }
        const auto deadline = Clock::now() + command_timeout;
        while (missing_ > 0) {
            require(Clock::now() < deadline,
                    "timeout; subscribers without the change: ", std::to_string(missing_));
            for (; !disconnected_.empty() && connecting_ < connecting_max;
                 disconnected_.pop_front()) {
                connect(*disconnected_.front());
            }
            epoll_event events[256];
            const int ready = ::epoll_wait(epoll_, events, std::size(events), 1000);
            for (int i = 0; i < ready; ++i) {
                receive(*static_cast<Subscriber*>(events[i].data.ptr));
            }
        }
        return frame_bytes_;
    }

 private:
    void connect(Subscriber& subscriber) {
        ++attempts_;
        ++connecting_;
        subscriber.is_connecting = true;
        subscriber.socket = connect_from(INADDR_LOOPBACK + attempts_ % source_address_count,
                                         ports_[attempts_ % ports_.size()]);
        if (tls_context_) {
            subscriber.begin_tls(tls_context_.get());
        }
        epoll_event event{EPOLLIN, {&subscriber}};
        check_call(::epoll_ctl(epoll_, EPOLL_CTL_ADD, subscriber.socket, &event) == 0, "epoll_ctl");
        std::string request = request_;
        if (const std::size_t star = request.find('*'); star != std::string::npos) {
            request.replace(star, 1, std::to_string(&subscriber - subscribers_.data()));
        }
        subscriber.send_all(request);
    }

    void reconnect(Subscriber& subscriber, std::string_view reason) {
        require(may_reconnect_ && subscriber.messages == 0, "a subscriber has failed: ", reason);
        ::close(subscriber.socket);
        connecting_ -= subscriber.is_connecting ? 1 : 0;
        subscriber = {};
        disconnected_.push_back(&subscriber);
    }

    void receive(Subscriber& subscriber) {
        const std::optional<ssize_t> bytes = subscriber.receive(input_);
        if (!bytes) {
            return;
        }
        if (*bytes <= 0) {
            reconnect(subscriber, "the server closed the connection");
            return;
        }
        std::string_view rest(input_.data(), static_cast<std::size_t>(*bytes));
        if (!subscriber.unparsed.empty()) {
            rest = subscriber.unparsed.append(rest);
        }
        if (!subscriber.is_upgraded) {
            if (const std::size_t end = rest.find("\r\n\r\n"); end != std::string_view::npos) {
                if (!rest.starts_with("HTTP/1.1 101")) {
                    reconnect(subscriber, rest);
                    return;
                }
                subscriber.is_upgraded = true;
                rest.remove_prefix(end + 4);
                if (!subscriptions_.empty()) {
                    subscriber.send_all(subscriptions_);
                }
            }
        }
        while (subscriber.is_upgraded && take_frame(subscriber, rest)) {
        }
        subscriber.unparsed = std::string(rest);
    }

    // Returns false if the frame is incomplete.
    bool take_frame(Subscriber& subscriber, std::string_view& rest) {
        const auto byte = [&rest](std::size_t at) -> std::size_t {
            return static_cast<unsigned char>(rest[at]);
        };
        const std::size_t header_bytes = rest.size() >= 2 && byte(1) == 126 ? 4 : 2;
        if (rest.size() < header_bytes) {
            return false;
        }
        require(byte(1) <= 126, "a frame is masked, or has 64 KiB or more");
        const std::size_t payload_bytes = header_bytes == 2 ? byte(1) : byte(2) << 8 | byte(3);
        if (rest.size() < header_bytes + payload_bytes) {
            return false;
        }
        const std::string_view payload = rest.substr(header_bytes, payload_bytes);
        if (byte(0) == ping_frame) {
            subscriber.send_all(client_frame(pong_frame, payload));
        } else if (!payload.starts_with(heartbeat_beginning)) {
            require(byte(0) == text_frame, "not a whole, uncompressed text message: ", payload);
            take_message(subscriber, payload);
            frame_bytes_ += header_bytes + payload_bytes;
        }
        rest.remove_prefix(header_bytes + payload_bytes);
        return true;
    }

    void take_message(Subscriber& subscriber, std::string_view message) {
        const std::size_t mark = message.find('#');
        std::uint64_t change = 0;
        std::from_chars(message.data() + (mark + 1), message.data() + message.size(), change);
        require(mark != std::string_view::npos && change == change_ &&
                    subscriber.messages < messages_per_change_,
                "unexpected message: ", message);
        connecting_ -= subscriber.is_connecting ? 1 : 0;
        subscriber.is_connecting = false;
        missing_ -= ++subscriber.messages == messages_per_change_ ? 1 : 0;
    }

    std::string request_;
    std::string subscriptions_;  // frames
    std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> tls_context_{nullptr, SSL_CTX_free};
    std::vector<Subscriber> subscribers_;
    std::size_t messages_per_change_;
    std::deque<Subscriber*> disconnected_;
    int epoll_ = ::epoll_create1(0);
    std::array<char, 65536> input_{};
    std::size_t connecting_ = 0;
    std::uint32_t attempts_ = 0;

    // The state of the current command.
    std::uint64_t change_ = 0;
    std::vector<std::uint16_t> ports_;
    bool may_reconnect_ = false;
    std::size_t missing_ = 0;
    std::size_t frame_bytes_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
    require(argc == 3 || argc == 4, "usage: websocket_load SUBSCRIBERS PATH [NAMES]");
    Subscribers subscribers(std::stoul(argv[1]), argv[2], argc == 4 ? std::stoul(argv[3]) : 0);
    for (std::string line; std::getline(std::cin, line);) {
        const std::size_t frame_bytes = subscribers.run(line);
        const std::chrono::nanoseconds now = Clock::now().time_since_epoch();
        std::cout << now.count() << ' ' << frame_bytes << '\n' << std::flush;
    }
}
