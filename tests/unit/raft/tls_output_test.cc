// A TlsSession whose owner sends the records itself, as SendRing does, to a client of OpenSSL.
#include "raft/peers/tls_output.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <string_view>

#include <boost/asio/error.hpp>
#include <doctest/doctest.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "raft/peers/tls.h"
#include "tests/support/test_ca.h"

namespace cairn::raft {
namespace {

struct CollectingPair {
    explicit CollectingPair(int version) {
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
        const int buffer_bytes = 4096;
        REQUIRE(::setsockopt(ends[1], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes) ==
                0);
        TlsFiles files = ca.issue("server", "DNS:localhost");
        files.ca.clear();
        std::string fault;
        server.emplace(TlsContext::load(files, fault), ends[1], TlsSession::Side::server);
        SSL_set_max_proto_version(client.get(), version);
        SSL_set_fd(client.get(), ends[0]);
        for (int step = 0; step < 5; ++step) {
            SSL_connect(client.get());
            server->handshake();
        }
        REQUIRE(SSL_is_init_finished(client.get()) == 1);
    }
    ~CollectingPair() {
        ::close(ends[0]);
        ::close(ends[1]);
    }
    CollectingPair(const CollectingPair&) = delete;
    CollectingPair& operator=(const CollectingPair&) = delete;

    // Returns how many of the bytes are written.
    std::size_t send_encrypted(std::string_view bytes, std::size_t sent_bytes_max) {
        const iovec part{const_cast<char*>(bytes.data()), bytes.size()};
        const std::string_view records = server->encrypt({&part, 1}).substr(0, sent_bytes_max);
        const ssize_t sent = ::send(ends[1], records.data(), records.size(), MSG_NOSIGNAL);
        return server->count_sent(static_cast<std::size_t>(std::max<ssize_t>(sent, 0)));
    }
    std::size_t write(std::string_view bytes) {
        const iovec part{const_cast<char*>(bytes.data()), bytes.size()};
        return server->write({&part, 1}, error);
    }
    // Returns why the client can read no more.
    int receive() {
        std::array<char, 4096> bytes{};
        for (ERR_clear_error();;) {
            const int size = SSL_read(client.get(), bytes.data(), bytes.size());
            if (size <= 0) {
                return SSL_get_error(client.get(), size);
            }
            received.append(bytes.data(), static_cast<std::size_t>(size));
        }
    }
    // The server has to change its own key, too.
    void update_keys() {
        REQUIRE(SSL_key_update(client.get(), SSL_KEY_UPDATE_REQUESTED) == 1);
        REQUIRE(SSL_write(client.get(), "k", 1) == 1);
        std::array<char, 1> byte{};
        REQUIRE(server->read(byte, error) == 1);
    }

    const testing::TestCa ca;
    std::array<int, 2> ends{};
    std::optional<TlsSession> server;
    const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context{
        SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
    const std::unique_ptr<SSL, decltype(&SSL_free)> client{SSL_new(context.get()), SSL_free};
    std::string received;
    boost::system::error_code error;  // of the server's last read or write
};

}  // namespace

TEST_CASE("tls output: all bytes arrive, with partial sends, a slow reader and key updates") {
    for (unsigned seed = 0; seed < 8; ++seed) {
        CAPTURE(seed);
        std::mt19937 random(seed);
        const int version = seed % 4 == 0 ? TLS1_2_VERSION : TLS1_3_VERSION;
        CollectingPair pair(version);
        std::string text(500'000, '\0');
        std::ranges::generate(text, [&] { return static_cast<char>(random()); });
        std::size_t written = 0;
        std::size_t offered = 0;  // a write that would block is repeated with at least these bytes
        std::size_t blocked_count = 0;
        // With any kind of output, OpenSSL fails at a second update during a blocked write.
        std::size_t offered_at_update = 0;
        for (int step = 0; written < text.size(); ++step) {
            REQUIRE(step < 100'000);
            if (offered == written) {
                offered = std::min(text.size(),
                                   written + 1 + random() % (random() % 8 == 0 ? 40'000 : 500));
            }
            const std::string_view bytes =
                std::string_view(text).substr(written, offered - written);
            if (bytes.size() <= TlsSession::record_bytes_max && random() % 3 != 0) {
                written += pair.send_encrypted(
                    bytes, random() % 2 == 0 ? bytes.size() + 100 : random() % 50);
            } else {
                written += pair.write(bytes);
                REQUIRE((!pair.error || pair.error == boost::asio::error::would_block));
                blocked_count += pair.error ? 1 : 0;
            }
            REQUIRE(written <= offered);
            if (version == TLS1_3_VERSION && written > offered_at_update && random() % 20 == 0) {
                pair.update_keys();
                offered_at_update = offered;
            }
            if (random() % 12 == 0) {
                REQUIRE(pair.receive() == SSL_ERROR_WANT_READ);
            }
        }
        CHECK(blocked_count > 0);
        REQUIRE(pair.receive() == SSL_ERROR_WANT_READ);
        pair.server->shut_down();
        CHECK(pair.receive() == SSL_ERROR_ZERO_RETURN);
        CHECK((pair.received == text));
    }
}

TEST_CASE("tls output: the closing alert doesn't overtake a record that is partly sent") {
    CollectingPair pair(TLS1_3_VERSION);
    CHECK(pair.send_encrypted("the last words", 7) == 0);
    pair.server->shut_down();
    CHECK(pair.receive() == SSL_ERROR_ZERO_RETURN);
    CHECK(pair.received == "the last words");
}

TEST_CASE("tls output: a write reports that the client has gone while a record waited") {
    CollectingPair pair(TLS1_3_VERSION);
    CHECK(pair.send_encrypted("unheard", 7) == 0);
    REQUIRE(::shutdown(pair.ends[0], SHUT_RDWR) == 0);
    CHECK(pair.write("unheard") == 0);
    CHECK(pair.error == boost::asio::error::broken_pipe);
    CHECK(pair.send_encrypted("more", 100) == 0);
}

}  // namespace cairn::raft
