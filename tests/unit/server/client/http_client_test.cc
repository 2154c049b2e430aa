// Requests over TLS: which servers are trusted, and what people read about the others.
#include "server/client/api/http_client.h"

#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <thread>

#include <boost/asio/buffer.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/write.hpp>
#include <doctest/doctest.h>
#include <openssl/pem.h>
#include <sys/stat.h>

#include "server/tools/certs.h"

namespace {

using namespace cairn::server;
using boost::asio::ip::tcp;
namespace net = boost::asio;

// A directory with certificates for localhost and for another host.
class Certificates {
 public:
    Certificates() {
        REQUIRE(::mkdtemp(path_.data()) != nullptr);
        std::string text;
        REQUIRE(make_certs({path_, {{"localhost", "127.0.0.1"}, {"elsewhere"}}}, text).empty());
    }
    ~Certificates() { std::filesystem::remove_all(path_); }
    Certificates(const Certificates&) = delete;
    Certificates& operator=(const Certificates&) = delete;

    std::string file(const std::string& name) const { return path_ + "/" + name; }

    // Gives a certificate another end, which lies in the past.
    void expire(const std::string& name) const {
        std::FILE* file_read = std::fopen(file(name + ".crt").c_str(), "r");
        X509* const certificate = PEM_read_X509(file_read, nullptr, nullptr, nullptr);
        std::fclose(file_read);
        file_read = std::fopen(file("ca.key").c_str(), "r");
        EVP_PKEY* const key = PEM_read_PrivateKey(file_read, nullptr, nullptr, nullptr);
        std::fclose(file_read);
        X509_gmtime_adj(X509_getm_notAfter(certificate), -60);
        REQUIRE(X509_sign(certificate, key, EVP_sha256()) > 0);
        std::FILE* const written = std::fopen(file(name + ".crt").c_str(), "w");
        PEM_write_X509(written, certificate);
        std::fclose(written);
        X509_free(certificate);
        EVP_PKEY_free(key);
    }

 private:
    std::string path_ = "/tmp/cairn-test-XXXXXX";
};

const std::string good_answer = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi";
const std::string bad_answer = "HTTP/1.1 400 Bad Request\r\n\r\n";

// Answers one request, with TLS if it has a certificate.
class Server {
 public:
    explicit Server(const std::string& certificate = "")
        : trust_(net::ssl::context::tls_server),
          acceptor_(context_, {net::ip::address_v4::loopback(), 0}) {
        if (!certificate.empty()) {
            trust_.use_certificate_chain_file(certificate + ".crt");
            trust_.use_private_key_file(certificate + ".key", net::ssl::context::pem);
        }
        thread_ = std::thread([this, has_tls = !certificate.empty()] { serve(has_tls); });
    }
    ~Server() { request(); }
    Server(const Server&) = delete;
    Server& operator=(const Server&) = delete;

    Endpoint endpoint(const std::string& host) const {
        return {{host, acceptor_.local_endpoint().port()}, true};
    }
    // What arrived.
    const std::string& request() {
        if (thread_.joinable()) {
            thread_.join();
        }
        return request_;
    }

 private:
    template <class Stream>
    void answer(Stream& stream) {
        boost::system::error_code error;
        std::array<char, 4096> bytes;
        while (!error && request_.find("\r\n\r\n") == std::string::npos) {
            request_.append(bytes.data(), stream.read_some(net::buffer(bytes), error));
        }
        net::write(stream, net::buffer(good_answer), error);
    }
    void serve(bool has_tls) {
        tcp::socket socket(context_);
        acceptor_.accept(socket);
        if (!has_tls) {
            boost::system::error_code error;
            std::array<char, 4096> bytes;
            socket.read_some(net::buffer(bytes), error);
            net::write(socket, net::buffer(bad_answer), error);
            return;
        }
        net::ssl::stream<tcp::socket&> stream(socket, trust_);
        boost::system::error_code error;
        stream.handshake(net::ssl::stream_base::server, error);
        if (!error) {
            answer(stream);
        }
    }

    net::io_context context_;
    net::ssl::context trust_;
    tcp::acceptor acceptor_;
    std::string request_;
    std::thread thread_;
};

const std::string secret = "cairn_0123456789012345678901234567890123456789012";

// The failure of a request that no server may see.
std::string failure(Server& server, const Endpoint& endpoint, const std::string& ca) {
    HttpClient client({.token = secret, .ca = ca});
    const HttpReply reply = client.ask(endpoint, {.target = "/"}, {});
    CHECK(reply.is_final);
    CHECK_FALSE(reply.may_have_arrived);
    CHECK(server.request().empty());
    return reply.failure;
}

void has(const std::string& text, const std::string& part) {
    CAPTURE(text);
    CAPTURE(part);
    CHECK(text.find(part) != std::string::npos);
}

}  // namespace

TEST_CASE("http client: a trusted server gets the request and the token") {
    const Certificates certificates;
    for (const char* host : {"localhost", "127.0.0.1"}) {
        CAPTURE(host);
        Server server(certificates.file("localhost"));
        HttpClient client({.token = secret, .ca = certificates.file("ca.crt")});
        const HttpReply reply = client.ask(server.endpoint(host), {.target = "/x"}, {});
        CHECK(reply.failure == "");
        CHECK(reply.status == 200);
        CHECK(reply.body == "hi");
        CHECK(server.request().starts_with("GET /x HTTP/1.1\r\n"));
        has(server.request(), "\r\nAuthorization: Bearer " + secret + "\r\n");
    }
}

TEST_CASE("http client: other servers get nothing, and the error says what to do") {
    const Certificates certificates;
    const std::string ca = certificates.file("ca.crt");
    const auto refused = [&](const std::string& certificate, const std::string& trusted) {
        Server server(certificates.file(certificate));
        return failure(server, server.endpoint("localhost"), trusted);
    };
    has(refused("localhost", ""), "unknown CA; set --ca");
    has(refused("elsewhere", ca), "not for localhost");
    const Certificates others;
    has(refused("localhost", others.file("ca.crt")), "not from the CA in " + others.file("ca.crt"));
    certificates.expire("localhost");
    has(refused("localhost", ca), "has expired");

    HttpClient client({.ca = "/nowhere/ca.crt"});
    has(client.ask({{"localhost", 1}, true}, {}, {}).failure, "--ca: /nowhere/ca.crt: can't read");
    HttpClient wrong({.ca = certificates.file("ca.key")});
    has(wrong.ask({{"localhost", 1}, true}, {}, {}).failure, "no certificate in PEM format");
}

TEST_CASE("http client: a server without TLS") {
    const Certificates certificates;
    Server plain;
    has(failure(plain, plain.endpoint("localhost"), certificates.file("ca.crt")),
        "doesn't use TLS");
}

TEST_CASE("certs: a second call adds servers, and no file is overwritten") {
    const Certificates certificates;
    const auto content = [&](const std::string& name) {
        std::ifstream file(certificates.file(name));
        return std::string(std::istreambuf_iterator<char>(file), {});
    };
    const std::string directory = certificates.file("");
    const std::string ca = content("ca.crt");
    const std::string token = content("admin.token");
    std::string text;
    CHECK(make_certs({directory, {{"node-4"}}}, text) == "");
    has(text, "--join https://");
    has(content("node-4.toml"), "join = \"https://MEMBER:8080\"\n");
    has(content("elsewhere.toml"), "initial-cluster = \"1=localhost:7080,2=elsewhere:7080\"\n");
    has(content("elsewhere.toml"), "peer-key = \"/etc/cairn/elsewhere.key\"\n");
    has(make_certs({directory, {{"node-5"}, {"node-4"}}}, text), "node-4.crt exists");
    CHECK(content("node-5.crt") == "");
    CHECK(content("ca.crt") == ca);
    CHECK(content("admin.token") == token);
    for (const char* name : {"ca.key", "node-4.key", "admin.token"}) {
        struct stat status{};
        REQUIRE(::stat(certificates.file(name).c_str(), &status) == 0);
        CHECK((status.st_mode & 0777U) == 0600U);
    }
}
