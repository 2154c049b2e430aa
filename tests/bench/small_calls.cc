// The gRPC calls of tests/bench/etcd_api that are too small for a client in Python: it would need
// as much CPU time as the nodes. It has as much of HTTP/2, HPACK and protobuf as they need.
//
//   small_calls put|get IN_FLIGHT KEYS
//   small_calls put IN_FLIGHT KEYS 1 VALUE_BYTES
//   small_calls update IN_FLIGHT KEYS PREFIXES        100 watchers are spread over the prefixes
//
// For each line "PORT SECONDS" on standard input, it keeps IN_FLIGHT calls in flight over 4
// connections, waits for all events, and prints the number of calls. With 0 seconds, it makes one
// call for each key. Any failed call ends it.
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <iostream>
#include <random>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace {

constexpr std::size_t connection_count = 4;

constexpr std::size_t watcher_count = 100;
constexpr int timeout_ms = 20'000;

void require(bool holds, std::string_view otherwise) {
    if (!holds) {
        std::cerr << "small_calls: " << otherwise << '\n';
        std::exit(1);
    }
}

void append_big_endian(std::string& out, std::uint64_t number, int bytes) {
    while (bytes-- > 0) {
        out += static_cast<char>(number >> (8 * bytes));
    }
}

std::uint32_t big_endian(std::string_view bytes) {
    std::uint32_t number = 0;
    for (const char byte : bytes) {
        number = number << 8 | static_cast<std::uint8_t>(byte);
    }
    return number;
}

std::string varint(std::uint64_t number) {
    std::string out;
    for (; number > 127; number >>= 7) {
        out += static_cast<char>(number | 128);
    }
    return out + static_cast<char>(number);
}

std::uint64_t take_varint(std::string_view& in) {
    std::uint64_t number = 0;
    for (int shift = 0;; shift += 7) {
        require(!in.empty() && shift < 64, "a response is malformed");
        const auto byte = static_cast<std::uint8_t>(in.front());
        in.remove_prefix(1);
        number |= std::uint64_t{byte & 127U} << shift;
        if (byte < 128) {
            return number;
        }
    }
}

std::string number_field(std::uint64_t tag, std::uint64_t number) {
    return varint(tag << 3) + varint(number);
}

std::string field(std::uint64_t tag, const std::string& bytes) {
    return varint(tag << 3 | 2) + varint(bytes.size()) + bytes;
}

struct Found {
    std::size_t count = 0;
    std::uint64_t number = 0;  // of the last one
    std::string_view bytes;
};

Found find_field(std::string_view message, std::uint64_t tag) {
    Found found;
    while (!message.empty()) {
        const std::uint64_t head = take_varint(message);
        const std::uint64_t number = take_varint(message);
        const std::string_view bytes = message.substr(0, (head & 7) == 2 ? number : 0);
        message.remove_prefix(bytes.size());
        if (head >> 3 == tag) {
            found = {found.count + 1, number, bytes};
        }
    }
    return found;
}

// Calls of one method.
class Connection {
 public:
    Connection(std::uint16_t port, const std::string& method)
        : socket_(::socket(AF_INET, SOCK_STREAM, 0)) {
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_port = htons(port);
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        const int on = 1;
        require(::setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0 &&
                    ::connect(socket_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0,
                "can't connect");
        const std::pair<std::string, std::string> fields[] = {{":method", "POST"},
                                                              {":scheme", "http"},
                                                              {":authority", "127.0.0.1"},
                                                              {":path", "/etcdserverpb." + method},
                                                              {"content-type", "application/grpc"},
                                                              {"te", "trailers"}};
        for (const auto& [name, value] : fields) {
            headers_ += '\x40' + varint(name.size()) + name + varint(value.size()) + value;
        }
        append_frame(settings, 0, 0, {"\0\4\x7f\xff\xff\xff", 6});  // the window of each stream
        grant(1U << 30);
    }
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;
    ~Connection() { ::close(socket_); }

    int socket() const { return socket_; }
    std::size_t open_calls() const { return calls_.size(); }

    // `key` comes back with each response.
    void start(const std::string& request, std::size_t key) {
        append_frame(headers, end_headers, next_stream_, headers_);
        headers_ = "\xc3\xc2\xc1\xc0\xbf\xbe";  // their positions in the server's table
        std::string& body = unsent_.emplace_back(next_stream_, "").bytes;
        append_big_endian(body, request.size(), 5);
        body += request;
        calls_[next_stream_].key = key;
        next_stream_ += 2;
    }

    void flush() {
        std::erase_if(unsent_, [this](Body& body) { return append_body(body); });
        require(output_.empty() || ::send(socket_, output_.data(), output_.size(), MSG_NOSIGNAL) ==
                                       static_cast<ssize_t>(output_.size()),
                "can't send");
        output_.clear();
    }

    // Reads once, and calls use(key, response) for each whole response.
    template <class Use>
    void receive(const Use& use) {
        const ssize_t count = ::recv(socket_, &input_[filled_], input_.size() - filled_, 0);
        require(count > 0, "the server closed a connection");
        std::string_view rest(input_.data(), filled_ + static_cast<std::size_t>(count));
        while (rest.size() >= 9 && rest.size() >= 9 + big_endian(rest.substr(0, 3))) {
            const std::string_view payload = rest.substr(9, big_endian(rest.substr(0, 3)));
            const std::uint32_t stream = big_endian(rest.substr(5, 4));
            if (rest[3] == data) {
                take_data(calls_.at(stream), payload, use);
            } else {
                take_control(rest[3], rest[4], stream, payload);
            }
            rest.remove_prefix(9 + payload.size());
        }
        std::copy(rest.begin(), rest.end(), input_.begin());
        filled_ = rest.size();
    }

 private:
    static constexpr char data = 0, headers = 1, reset = 3, settings = 4, ping = 6, goaway = 7,
                          window_update = 8;
    static constexpr char end_stream = 1, ack = 1, end_headers = 4;

    struct Call {
        std::size_t key = 0;
        bool has_response = false;
        std::string partial;
        std::size_t granted_bytes = 0;  // beyond the initial window
    };
    struct Body {
        std::uint32_t stream = 0;
        std::string bytes;
        std::size_t sent_bytes = 0;
    };

    // Appends as much as the server's windows allow. Returns whether that was all.
    bool append_body(Body& body) {
        constexpr std::size_t frame_bytes_max = 16'384;
        const std::size_t end =
            std::min({body.bytes.size(), body.sent_bytes + window_bytes_,
                      stream_window_bytes_ + calls_.at(body.stream).granted_bytes});
        while (body.sent_bytes < end) {
            const std::string_view part =
                std::string_view(body.bytes)
                    .substr(body.sent_bytes, std::min(end - body.sent_bytes, frame_bytes_max));
            body.sent_bytes += part.size();
            window_bytes_ -= part.size();
            append_frame(data, body.sent_bytes == body.bytes.size() ? end_stream : 0, body.stream,
                         part);
        }
        return body.sent_bytes == body.bytes.size();
    }

    void append_head(std::size_t size, char type, char flags, std::uint32_t stream) {
        append_big_endian(output_, size, 3);
        output_ += {type, flags};
        append_big_endian(output_, stream, 4);
    }

    void append_frame(char type, char flags, std::uint32_t stream, std::string_view payload) {
        append_head(payload.size(), type, flags, stream);
        output_ += payload;
    }

    void grant(std::size_t bytes) {
        append_head(4, window_update, 0, 0);
        append_big_endian(output_, bytes, 4);
    }

    template <class Use>
    void take_data(Call& call, std::string_view payload, const Use& use) {
        ungranted_bytes_ += payload.size();
        if (ungranted_bytes_ > 1U << 28) {
            grant(std::exchange(ungranted_bytes_, 0));
        }
        std::string_view rest = call.partial.empty() ? payload : call.partial.append(payload);
        while (rest.size() >= 5 && rest.size() >= 5 + big_endian(rest.substr(1, 4))) {
            const std::string_view response = rest.substr(5, big_endian(rest.substr(1, 4)));
            use(call.key, response);
            call.has_response = true;
            rest.remove_prefix(5 + response.size());
        }
        if (call.partial.empty()) {
            call.partial = rest;
        } else {
            call.partial.erase(0, call.partial.size() - rest.size());
        }
    }

    void take_control(char type, char flags, std::uint32_t stream, std::string_view payload) {
        require(type != reset && type != goaway, "the server ended a stream or a connection");
        if (type == headers && (flags & end_stream) != 0) {
            require(calls_.at(stream).has_response, "a call failed");
            calls_.erase(stream);
        } else if (type == window_update && stream == 0) {
            window_bytes_ += big_endian(payload);
        } else if (type == window_update && calls_.contains(stream)) {
            calls_[stream].granted_bytes += big_endian(payload);
        } else if ((type == settings || type == ping) && (flags & ack) == 0) {
            for (std::size_t at = 0; type == settings && at < payload.size(); at += 6) {
                if (big_endian(payload.substr(at, 2)) == 4) {
                    stream_window_bytes_ = big_endian(payload.substr(at + 2, 4));
                }
            }
            append_frame(type, ack, 0, type == ping ? payload : "");
        }
    }

    const int socket_;
    std::string headers_;
    std::string output_ = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    std::string input_ = std::string(1 << 18, '\0');
    std::size_t filled_ = 0;
    std::size_t window_bytes_ = 65'535;
    std::size_t stream_window_bytes_ = 65'535;
    std::vector<Body> unsent_;
    std::size_t ungranted_bytes_ = 0;
    std::uint32_t next_stream_ = 1;
    std::unordered_map<std::uint32_t, Call> calls_;
};

class Load {
 public:
    Load(std::string kind, std::size_t in_flight, std::size_t key_count, std::size_t prefix_count,
         std::size_t value_bytes)
        : kind_(std::move(kind)), in_flight_(in_flight), prefix_count_(prefix_count) {
        std::mt19937 random(1);
        std::string value(kind_ == "update" ? 2048 : value_bytes, '\0');
        std::ranges::generate(value, [&] { return static_cast<char>(random()); });
        for (std::size_t number = 0; number < key_count; ++number) {
            const std::string name = prefix(number) + "/default/object-" + std::to_string(number);
            const std::string get = field(1, name);
            const std::string put = get + field(2, value);
            const std::string branches = field(2, field(2, put)) + field(3, field(1, get));
            keys_.push_back({name, kind_ == "get" ? get : kind_ == "put" ? put : branches});
            idle_keys_.push_back(number);
        }
        std::ranges::shuffle(idle_keys_, random);
    }

    std::size_t run(std::uint16_t port, double seconds) {
        std::deque<Connection> connections;
        const char* const method = kind_ == "get"   ? "KV/Range"
                                   : kind_ == "put" ? "KV/Put"
                                                    : "KV/Txn";
        for (std::size_t number = 0; number < connection_count; ++number) {
            connections.emplace_back(port, method);
        }
        started_ = answered_ = events_ = 0;
        const std::size_t events_per_call = kind_ == "update" ? watcher_count / prefix_count_ : 0;
        if (events_per_call > 0) {
            watch(connections.emplace_back(port, "Watch/Watch"));
        }
        std::vector<pollfd> sockets;
        sockets.reserve(connections.size());
        for (const Connection& connection : connections) {
            sockets.push_back({connection.socket(), POLLIN, 0});
        }
        const auto end = std::chrono::steady_clock::now() + std::chrono::duration<double>(seconds);
        for (;;) {
            const std::size_t goal = seconds == 0                             ? keys_.size()
                                     : std::chrono::steady_clock::now() < end ? SIZE_MAX
                                                                              : started_;
            for (std::size_t at = 0; at < connections.size(); ++at) {
                serve(connections[at], sockets[at].revents != 0, at == connection_count, goal);
            }
            if (answered_ == goal && events_ == goal * events_per_call) {
                return answered_;
            }
            require(::poll(sockets.data(), sockets.size(), timeout_ms) > 0,
                    "a response or an event is missing");
        }
    }

 private:
    struct Key {
        std::string name;
        std::string request;         // for an update, without its comparison
        std::uint64_t revision = 0;  // of its last update
    };

    std::string prefix(std::size_t number) const {
        return "/registry/kind-" + std::to_string(number % prefix_count_);
    }

    // A stream for each watch, with previous values, as Kubernetes' API server opens them.
    void watch(Connection& connection) const {
        for (std::size_t number = 0; number < watcher_count; ++number) {
            const std::string range =
                field(1, prefix(number) + '/') + field(2, prefix(number) + '0');
            connection.start(field(1, range + number_field(6, 1)), 0);
        }
        for (std::size_t created = 0; created < watcher_count;) {
            connection.flush();
            connection.receive([&](std::size_t, std::string_view) { ++created; });
        }
    }

    void serve(Connection& connection, bool is_readable, bool has_watches, std::size_t goal) {
        if (is_readable && has_watches) {
            connection.receive([this](std::size_t, std::string_view response) {
                events_ += find_field(response, 11).count;
            });
        } else if (is_readable) {
            connection.receive(
                [this](std::size_t key, std::string_view response) { finish(key, response); });
        }
        while (!has_watches && started_ < goal && started_ - answered_ < in_flight_ &&
               connection.open_calls() * connection_count < in_flight_) {
            start(connection);
        }
        connection.flush();
    }

    // Kubernetes' update: if the key has the revision of its last write, put it; else get it.
    void start(Connection& connection) {
        const std::size_t number = idle_keys_.front();
        const Key& key = keys_[number];
        idle_keys_.pop_front();
        ++started_;
        if (kind_ == "update") {
            const std::string is_unchanged =
                number_field(2, 2) + field(3, key.name) + number_field(6, key.revision);
            connection.start(field(1, is_unchanged) + key.request, number);
        } else {
            connection.start(key.request, number);
            idle_keys_.push_back(number);
        }
    }

    void finish(std::size_t key, std::string_view response) {
        ++answered_;
        require(kind_ == "put" || find_field(response, 2).count == 1,
                "a key is missing, or a comparison failed");
        if (kind_ == "update") {
            keys_[key].revision = find_field(find_field(response, 1).bytes, 3).number;
            idle_keys_.push_back(key);
        }
    }

    const std::string kind_;
    const std::size_t in_flight_;

    const std::size_t prefix_count_;
    std::vector<Key> keys_;
    std::deque<std::size_t> idle_keys_;  // a key has at most one update in flight
    std::size_t started_ = 0;
    std::size_t answered_ = 0;
    std::size_t events_ = 0;
};

}  // namespace

int main(int count, char** arguments) {
    require(count >= 4 && count <= 6,
            "usage: small_calls put|get|update IN_FLIGHT KEYS [PREFIXES [VALUE_BYTES]]");
    Load load(arguments[1], std::stoul(arguments[2]), std::stoul(arguments[3]),
              count > 4 ? std::stoul(arguments[4]) : 1, count > 5 ? std::stoul(arguments[5]) : 64);
    std::uint16_t port = 0;
    for (double seconds = 0; std::cin >> port >> seconds;) {
        std::cout << load.run(port, seconds) << '\n' << std::flush;
    }
}
