#include "server/client/api/http_client.h"

#include <algorithm>
#include <array>
#include <fstream>
#include <optional>
#include <sstream>
#include <string>

#include <boost/asio/post.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "fsm/stores/catalog.h"
#include "raft/peers/dialer.h"
#include "server/base/coroutine.h"
#include "server/base/expected.h"

namespace cairn::server {
namespace {

namespace beast = boost::beast;
namespace http = beast::http;
namespace ssl = net::ssl;

using TcpStream = beast::basic_stream<net::ip::tcp, Executor>;
using TlsStream = ssl::stream<TcpStream&>;
using Parser = http::response_parser<http::buffer_body>;

// Cairn-Lease can have the longest name, percent-encoded.
constexpr std::uint32_t header_bytes_max = 32'768;

struct HttpTransfer {
    const Endpoint& endpoint;
    const HttpAccess& access;
    const HttpQuestion& question;
    const HttpPatience& patience;
    const BodySink& sink;
    HttpReply reply;
    bool is_complete = false;
};

void limit_wait(TcpStream& socket, std::chrono::milliseconds wait, const HttpPatience& patience) {
    socket.expires_at(
        std::min(std::chrono::steady_clock::now() + wait,
                 patience.body_end_at != nullptr ? *patience.body_end_at : patience.end_at));
}

http::request<http::string_body> make_request(const HttpTransfer& transfer) {
    HttpQuestion question = transfer.question;
    add_store(transfer.access.store, question);
    http::request<http::string_body> request;
    request.version(11);
    request.method_string(question.method);
    request.target(question.target);
    request.set(http::field::host, transfer.endpoint.address.text());
    request.set(http::field::connection, "close");
    for (const auto& [name, value] : question.headers) {
        request.set(name, value);
    }
    if (!transfer.access.token.empty()) {
        request.set(http::field::authorization, "Bearer " + transfer.access.token);
    }
    request.body() = std::move(question.body);
    request.prepare_payload();
    return request;
}

// Returns false to abort the request.
bool take_piece(std::string_view piece, HttpTransfer& transfer) {
    HttpReply& reply = transfer.reply;
    if (transfer.sink && reply.status == 200) {
        return piece.empty() || transfer.sink(piece);
    }
    if (reply.body.size() + piece.size() > transfer.patience.answer_bytes_max) {
        reply.failure = "the response is too large";
        return false;
    }
    reply.body += piece;
    return true;
}

template <class Stream>
Task read_body(Stream& stream, beast::flat_buffer& buffer, Parser& parser, HttpTransfer& transfer) {
    std::array<char, 16384> piece;
    buffer.reserve(4 * piece.size());  // otherwise Beast reads only 512 bytes at a time
    while (!parser.is_done()) {
        parser.get().body().data = piece.data();
        parser.get().body().size = piece.size();
        if (transfer.patience.silence.count() > 0) {
            limit_wait(beast::get_lowest_layer(stream), transfer.patience.silence,
                       transfer.patience);
        }
        const auto [error, size] = co_await http::async_read_some(stream, buffer, parser, as_value);
        const std::size_t got = piece.size() - parser.get().body().size;
        if (!take_piece({piece.data(), got}, transfer)) {
            co_return;
        }
        if (error && error != http::error::need_buffer) {
            transfer.reply.failure = error.message();
            co_return;
        }
    }
}

// Returns advice if the server has rejected the client certificate. With TLS 1.3 the
// rejection arrives after the handshake, before the server has read the request.
std::optional<std::string> alert_fault(const boost::system::error_code& error,
                                       const HttpAccess& access) {
    if (error.category() != net::error::get_ssl_category()) {
        return std::nullopt;
    }
    switch (ERR_GET_REASON(static_cast<unsigned long>(error.value())) - SSL_AD_REASON_OFFSET) {
        case SSL_AD_CERTIFICATE_EXPIRED:
            return "the client certificate " + access.certificate + " has expired";
        case SSL_AD_CERTIFICATE_REQUIRED:
        case SSL_AD_BAD_CERTIFICATE:
        case SSL_AD_UNSUPPORTED_CERTIFICATE:
        case SSL_AD_CERTIFICATE_UNKNOWN:
        case SSL_AD_UNKNOWN_CA:
            return access.certificate.empty()
                       ? "the server requires a client certificate; set --client-cert and "
                         "--client-key"
                       : "the server rejected the client certificate " + access.certificate +
                             "; use one for clients from a CA that the server trusts";
        default:
            return std::nullopt;
    }
}

// Sends the request and reads the response.
template <class Stream>
Task exchange(Stream& stream, HttpTransfer& transfer) {
    HttpReply& reply = transfer.reply;
    const http::request<http::string_body> request = make_request(transfer);
    if (transfer.patience.is_too_late && transfer.patience.is_too_late()) {
        reply.failure = "it is too late for a safe retry";
        co_return;
    }
    reply.may_have_arrived = true;
    // Beast's own write would compile the stream's code again for each of its kinds of buffers.
    const std::string head = (std::ostringstream() << request.base()).str();
    const std::array<net::const_buffer, 2> parts{net::buffer(head), net::buffer(request.body())};
    const auto [write_error, written] = co_await net::async_write(stream, parts, as_value);
    // A server that refuses a body may have responded before it was sent completely.
    beast::flat_buffer buffer;
    Parser parser;
    parser.body_limit(boost::none);
    parser.header_limit(header_bytes_max);
    const auto [read_error, read] =
        co_await http::async_read_header(stream, buffer, parser, as_value);
    if (const auto fault = alert_fault(read_error, transfer.access)) {
        reply = {.failure = *fault, .is_final = true};
        co_return;
    }
    if (read_error) {
        reply.failure = write_error ? write_error.message() : read_error.message();
        co_return;
    }
    reply.status = parser.get().result_int();
    reply.date = std::string(parser.get()[http::field::date]);
    reply.now = std::string(parser.get()["Cairn-Now"]);
    reply.index = std::string(parser.get()["Cairn-Index"]);
    reply.content_type = std::string(parser.get()[http::field::content_type]);
    reply.node = std::string(parser.get()["Cairn-Node"]);
    reply.is_standby = parser.get()["Cairn-Member"] == "false";
    for (auto [line, end] = parser.get().equal_range(http::field::cache_control); line != end;
         ++line) {
        reply.cache_control += std::string(line->value()) + ',';
    }
    reply.digest = std::string(parser.get()["Repr-Digest"]);
    for (auto [vary, end] = parser.get().equal_range(http::field::vary); vary != end; ++vary) {
        reply.has_stores =
            reply.has_stores || http::token_list(vary->value()).exists("Cairn-Store");
    }
    co_await read_body(stream, buffer, parser, transfer);
    transfer.is_complete = true;
}

// The certificate must be for this host name or IP address.
bool expect_host(SSL* session, std::string host) {
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), host.c_str()) == 1) {
        return true;
    }
    if (host.ends_with('.')) {
        host.pop_back();  // certificates have no final dot
    }
    SSL_set_hostflags(session,
                      X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    // OpenSSL would accept every certificate for an empty name.
    return !host.empty() && SSL_set1_host(session, host.c_str()) == 1 &&
           SSL_set_tlsext_host_name(session, host.c_str()) == 1;
}

// What is wrong with the server's certificate, and what to do about it.
std::string certificate_fault(long verify_result, const HttpTransfer& transfer) {
    const HttpAccess& access = transfer.access;
    switch (verify_result) {
        case X509_V_ERR_HOSTNAME_MISMATCH:
        case X509_V_ERR_IP_ADDRESS_MISMATCH:
            return "the server's certificate is not for " + transfer.endpoint.address.host +
                   "; use a host name or IP address that the certificate contains";
        case X509_V_ERR_CERT_HAS_EXPIRED:
            return "the server's certificate has expired";
        case X509_V_ERR_CERT_NOT_YET_VALID:
            return "the server's certificate is not valid yet; check the clock of this machine";
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
            return access.ca.empty() ? "the server's certificate is from an unknown CA; set " +
                                           access.ca_option + " to the certificate of that CA"
                                     : "the server's certificate is not from the CA in " +
                                           access.ca + " (" + access.ca_option + ")";
        default:
            return std::string("the server's certificate was rejected: ") +
                   X509_verify_cert_error_string(verify_result);
    }
}

Task exchange_with_tls(TcpStream& socket, ssl::context& trust, HttpTransfer& transfer) {
    HttpReply& reply = transfer.reply;
    TlsStream stream(socket, trust);
    SSL* const session = stream.native_handle();
    if (!expect_host(session, transfer.endpoint.address.host)) {
        reply.failure = "certificates can't contain this host name";
        reply.is_final = true;
        co_return;
    }
    const auto [error] = co_await stream.async_handshake(ssl::stream_base::client, as_value);
    if (!error) {
        co_await exchange(stream, transfer);
        co_return;
    }
    if (const auto fault = alert_fault(error, transfer.access)) {
        reply = {.failure = *fault, .is_final = true};
        co_return;
    }
    const long verify_result = SSL_get_verify_result(session);
    const bool is_plain =
        error.category() == net::error::get_ssl_category() &&
        ERR_GET_REASON(static_cast<unsigned long>(error.value())) == SSL_R_WRONG_VERSION_NUMBER;
    reply.is_final = verify_result != X509_V_OK || is_plain;
    reply.failure = verify_result != X509_V_OK ? certificate_fault(verify_result, transfer)
                    : is_plain
                        ? "the server doesn't use TLS on this port; write http:// instead of "
                          "https:// if that is intended"
                        : "TLS handshake failed: " + error.message();
}

// Runs `context` until the connection attempt has succeeded or failed.
raft::Dialed connect_to(const std::shared_ptr<raft::NameLookup>& host, net::io_context& context,
                        const HttpPatience& patience,
                        std::chrono::steady_clock::time_point end_at) {
    raft::Dialed result{net::ip::tcp::socket(context), {}, {}};
    const std::weak_ptr<raft::Dialing> dialing = raft::dial_host(
        context, host,
        {.lookup_timeout = patience.timeout, .connect_timeout = patience.timeout, .end_at = end_at},
        [&result](raft::Dialed dialed) { result = std::move(dialed); });
    const std::stop_callback on_stop(patience.stop, [&context, dialing] {
        net::post(context, [dialing] {
            if (const std::shared_ptr<raft::Dialing> running = dialing.lock()) {
                running->cancel();
            }
        });
    });
    context.run();
    context.restart();
    return result;
}

std::string dial_failure(const raft::Dialed& dialed, const std::string& host) {
    if (!dialed.is_lookup_error) {
        return dialed.error.message();
    }
    if (dialed.error == net::error::timed_out ||
        dialed.error == net::error::host_not_found_try_again) {
        return "can't look up " + host + ": DNS doesn't answer";
    }
    return "can't look up " + host + ": " +
           (dialed.error == net::error::host_not_found ? "there is no such host"
                                                       : dialed.error.message());
}

Expected<> load_certificate(const HttpAccess& access, ssl::context& context) {
    const auto fault = [](const std::string& option, const std::string& path, const char* wrong) {
        return Error::invalid(option + ": " + path + ": " +
                              (std::ifstream(path) ? wrong : "can't read this file"));
    };
    boost::system::error_code error;
    context.use_certificate_chain_file(access.certificate, error);
    if (error) {
        return fault("--client-cert", access.certificate, "no certificate in PEM format");
    }
    // Otherwise OpenSSL would ask for the password on the terminal.
    SSL_CTX_set_default_passwd_cb(context.native_handle(),
                                  [](char*, int, int, void*) { return -1; });
    context.use_private_key_file(access.key.empty() ? access.certificate : access.key,
                                 ssl::context::pem, error);
    if (!error && SSL_CTX_check_private_key(context.native_handle()) == 1) {
        return {};
    }
    return access.key.empty()
               ? fault("--client-cert", access.certificate, "the file has no key; set --client-key")
               : fault("--client-key", access.key,
                       "not the key of --client-cert, in PEM format and without a password");
}

}  // namespace

void add_store(const std::string& store, HttpQuestion& question) {
    if (store == fsm::default_store_name) {
        question.headers.emplace_back("Cairn-Store", store);
    } else if (!store.empty()) {
        question.target += (question.target.contains('?') ? "&store=" : "?store=") + store;
    }
}

std::string HttpClient::load_trust() {
    ssl::context trust(ssl::context::tls_client);
    trust.set_options(ssl::context::default_workarounds | ssl::context::no_tlsv1 |
                      ssl::context::no_tlsv1_1);
    trust.set_verify_mode(ssl::verify_peer);
    boost::system::error_code error;
    if (access_.ca.empty() || access_.trusts_system) {
        trust.set_default_verify_paths(error);
    }
    if (!access_.ca.empty()) {
        trust.load_verify_file(access_.ca, error);
        if (error) {
            return access_.ca_option + ": " + access_.ca +
                   (std::ifstream(access_.ca) ? ": no certificate in PEM format"
                                              : ": can't read this file");
        }
        // Also trusts an intermediate CA without the root above it.
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(trust.native_handle()),
                                    X509_V_FLAG_PARTIAL_CHAIN);
    }
    if (!access_.certificate.empty()) {
        if (const Expected<> loaded = load_certificate(access_, trust); !loaded) {
            return loaded.error().text;
        }
    }
    shared_->trust = std::move(trust);
    return {};
}

std::shared_ptr<raft::NameLookup> HttpClient::host_of(const Address& address) {
    const std::lock_guard lock(shared_->mutex);
    std::shared_ptr<raft::NameLookup>& host = shared_->hosts[address.text()];
    if (!host) {
        host = std::make_shared<raft::NameLookup>(address.host, address.port);
    }
    return host;
}

CurrentToken HttpClient::token(const HttpPatience& patience) const {
    if (access_.token_source) {
        return access_.token_source(patience);
    }
    const std::lock_guard lock(shared_->mutex);
    return {.token = shared_->token.empty() ? access_.token : shared_->token};
}

HttpReply HttpClient::ask(const Endpoint& endpoint, const HttpQuestion& question,
                          const HttpPatience& patience, const BodySink& sink, CallToken* call) {
    if (call != nullptr && call->must_stay && has_token_source()) {
        return ask_once(endpoint, question, patience, sink, call->last);
    }
    CurrentToken own;
    CurrentToken& used = call != nullptr ? call->last : own;
    used = token(patience);
    if (has_token_source() && used.token.empty()) {
        return {.failure = used.advice, .is_final = used.is_final};
    }
    // Without a token, a node goes by the client's certificate, which may have fewer rights.
    const bool has_token = !used.token.empty();
    HttpReply reply = ask_once(endpoint, question, patience, sink, used);
    if (reply.status == 401 && has_token_source()) {
        // The token may have been replaced and revoked while the request was under way.
        const CurrentToken next = token(patience);
        if (next.token.empty() || next.token == used.token) {
            return reply;
        }
        used = next;
        return ask_once(endpoint, question, patience, sink, used);
    }
    const bool is_refused =
        reply.status == 401 || (reply.status == 403 && !has_token && !access_.certificate.empty());
    if (std::string fresh = is_refused && sign_in_ ? sign_in_(endpoint, patience, reply) : "";
        !fresh.empty()) {
        std::unique_lock lock(shared_->mutex);
        shared_->token = std::move(fresh);
        lock.unlock();
        return ask_once(endpoint, question, patience, sink, token(patience));
    }
    return reply;
}

HttpReply HttpClient::ask_once(const Endpoint& endpoint, const HttpQuestion& question,
                               const HttpPatience& patience, const BodySink& sink,
                               const CurrentToken& token) {
    HttpAccess access = access_;
    access.token = token.token;
    HttpTransfer transfer{endpoint, access, question, patience, sink, {}, false};
    if (endpoint.tls) {
        std::call_once(shared_->trust_loaded, [this] { shared_->trust_fault = load_trust(); });
        if (!shared_->trust) {
            return {.failure = shared_->trust_fault, .is_final = true};
        }
    }
    net::io_context context(1);
    const auto end_at =
        std::min(std::chrono::steady_clock::now() + patience.timeout, patience.end_at);
    const std::shared_ptr<raft::NameLookup> host = host_of(endpoint.address);
    raft::Dialed dialed = connect_to(host, context, patience, end_at);
    if (dialed.error) {
        return {.failure = dial_failure(dialed, endpoint.address.host)};
    }
    TcpStream socket(context.get_executor(), dialed.remote.protocol(), dialed.socket.release());
    socket.expires_at(end_at);
    const std::stop_callback on_stop(
        patience.stop, [&context, &socket] { net::post(context, [&socket] { socket.close(); }); });
    spawn(context.get_executor(),
          endpoint.tls ? exchange_with_tls(socket, *shared_->trust, transfer)
                       : exchange(socket, transfer),
          "an HTTP request");
    context.run();
    if (transfer.reply.failure.empty() && !transfer.is_complete) {
        transfer.reply.failure = "incomplete response";  // an exception, logged by spawn()
    }
    // One name can stand for several nodes, and a node that hangs still accepts connections.
    if (!transfer.reply.failure.empty() || transfer.reply.status >= 500) {
        host->demote(dialed.remote);
    }
    if (transfer.reply.status == 401) {
        transfer.reply.advice = token.advice;
    }
    return std::move(transfer.reply);
}

}  // namespace cairn::server
