// HTTP/1.1 requests to nodes, with or without TLS: for `cairn get` and the like, and for a node
// that joins a cluster.
//
// Blocks the calling thread, which must not run an io_context of the gateway. Each request opens
// its own connection. The size and time of a response are limited, because the server may be
// anything. Only a request that lacked a valid token is sent twice: otherwise only the caller knows
// whether that is safe, and HttpReply::may_have_arrived helps to decide. All addresses of a host
// name are tried, and one that has failed comes last the next time.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/asio/ssl/context.hpp>

#include "raft/peers/name_lookup.h"
#include "server/base/endpoint.h"

namespace cairn::server {

struct HttpQuestion {
    std::string method = "GET";
    std::string target;
    std::vector<std::pair<std::string, std::string>> headers;
    std::string body;
};

// Chooses a store, unless `store` is empty. A node from before stores refuses ?store=, but ignores
// the header Cairn-Store and uses its only store. So only "default" is sent as a header.
void add_store(const std::string& store, HttpQuestion& question);

struct HttpReply {
    std::string failure;            // why the response isn't complete; empty: it is
    bool is_final = false;          // the failure stays until somebody changes a setting
    bool may_have_arrived = false;  // something was sent
    unsigned status = 0;            // 0: there was no response
    std::string date;               // the header: the server's clock
    std::string content_type;
    std::string digest;  // the header Repr-Digest
    std::string body;
    bool has_stores = false;  // the header Vary says that the cluster has several
    std::string node = {};    // the header Cairn-Node
    bool is_standby = false;  // the header Cairn-Member says that the node is in no cluster
    std::string now = {};     // the header Cairn-Now: the cluster's clock
    std::string index = {};   // the header Cairn-Index: the moment of a read
    std::string advice = {};  // CurrentToken::advice, after a 401
    std::string cache_control = {};
};

struct HttpPatience {
    std::chrono::milliseconds timeout{10'000};
    // If not 0, `timeout` ends with the head of the response, and this is the longest time between
    // two parts of the body.
    std::chrono::milliseconds silence{0};
    std::size_t answer_bytes_max = std::size_t{1} << 20;  // of HttpReply::body
    // Both end the request, whatever it is doing.
    std::chrono::steady_clock::time_point end_at = std::chrono::steady_clock::time_point::max();
    std::stop_token stop;
    std::function<bool()> is_too_late = {};  // called after connecting; true: nothing is sent
    // If it is set, it replaces `end_at` in a body with `silence`. The body's sink may change it.
    const std::chrono::steady_clock::time_point* body_end_at = nullptr;
};

// Gets a part of a body. False ends the request.
using BodySink = std::function<bool(std::string_view piece)>;

struct CurrentToken {
    std::string token = {};   // empty: there is none now, so no request is sent
    std::string advice = {};  // printable: why there is none, or what to do if a node refuses it
    bool is_final = false;    // as in HttpReply, if there is none
};
// The token of the attempts of one call.
struct CallToken {
    CurrentToken last = {};
    // An attempt may have been applied. A node may have kept its idempotency key for this token
    // alone, so that another token would apply the write again.
    bool must_stay = false;
};
// Is called before each request, on any thread.
using TokenSource = std::function<CurrentToken(const HttpPatience&)>;

// Who the client is, and which servers it trusts.
struct HttpAccess {
    std::string token;  // sent with every request; empty: none
    std::string ca;     // PEM file with the certificates of trusted CAs; empty: those of the system
    std::string ca_option = "--ca";  // sets `ca`, for error messages
    bool trusts_system = false;      // also with `ca`
    // PEM files of a client certificate, for servers that ask for one; empty: none.
    std::string certificate = {};
    std::string key = {};           // empty: it is in `certificate`
    std::string store = {};         // chosen in every request; empty: none
    TokenSource token_source = {};  // if it is set, it replaces `token`
};

// Copies can be used on other threads.
class HttpClient {
 public:
    explicit HttpClient(HttpAccess access = {}) : access_(std::move(access)) {}

    void choose_store(std::string name) { access_.store = std::move(name); }
    void set_token(std::string token) { access_.token = std::move(token); }

    // Gets a new token after `refusal`, on any thread. If it can't, it returns an empty string, and
    // may replace the refusal. Copies of the client share the token.
    using SignIn =
        std::function<std::string(const Endpoint&, const HttpPatience&, HttpReply& refusal)>;
    void set_sign_in(SignIn sign_in) { sign_in_ = std::move(sign_in); }
    // Whether a token that a node has refused can be followed by a new one.
    bool has_token_source() const { return access_.token_source != nullptr; }
    // The token for the next request.
    CurrentToken token(const HttpPatience& patience) const;

    // With a sink, the body of a 200 goes there, however long it is. The token goes to `endpoint`,
    // so that must be an address that the user or the cluster named. Redirects aren't followed.
    HttpReply ask(const Endpoint& endpoint, const HttpQuestion& question,
                  const HttpPatience& patience, const BodySink& sink = nullptr,
                  CallToken* call = nullptr);

 private:
    // What the copies of a client share.
    struct Shared {
        // The first request with TLS loads the CAs. That happens once, because the file may be a
        // pipe.
        std::once_flag trust_loaded;
        std::optional<boost::asio::ssl::context> trust;
        std::string trust_fault;  // if there is no `trust`

        std::mutex mutex;  // for the next two
        // By address. All copies thus know the IP addresses while DNS is down.
        std::map<std::string, std::shared_ptr<raft::NameLookup>> hosts;
        std::string token;  // if not empty, it replaces that of `access_`
    };

    HttpReply ask_once(const Endpoint& endpoint, const HttpQuestion& question,
                       const HttpPatience& patience, const BodySink& sink,
                       const CurrentToken& token);
    // Returns an empty string, or what is wrong with a file of `access_`.
    std::string load_trust();
    std::shared_ptr<raft::NameLookup> host_of(const Address& address);

    HttpAccess access_;
    SignIn sign_in_;
    std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace cairn::server
