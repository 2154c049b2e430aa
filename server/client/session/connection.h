// The cluster, store and credentials that a command uses. For the main thread.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/client/api/http_client.h"
namespace cairn::client {

struct Connection {
    std::string context;  // empty: none
    std::vector<server::Endpoint> endpoints{{{"127.0.0.1", 8080}}};
    // An endpoint on another machine without http:// or https://, or empty. No token is sent then.
    std::string ambiguous_endpoint;
    std::string ca;               // PEM file with trusted CAs; empty: those of the system
    std::string certificate;      // PEM file with a client certificate; empty: none
    std::string key;              // PEM file with its key; empty: it is in `certificate`
    std::string token_file;       // if not empty, instead of `token`
    std::string token;            // empty: none
    std::string user = {};        // if not empty, its password is exchanged for the token
    std::string password = {};    // empty: it is asked for at the terminal
    std::string user_token = {};  // a parent command has signed in as the user; empty: none has
    std::string store = {};       // empty: that of the token, or the default one
    std::chrono::milliseconds timeout{10'000};  // for all attempts together
    bool has_timeout = false;                   // the user has set `timeout`

    std::string github_audience = {};  // if not empty, the token is the job's JWT for this audience
    bool is_login = false;             // `token_file` is that of `cairn login`

    // A variable with other credentials that the context has overruled; empty: none.
    std::string ignored_variable;

    // The options that make a printed command reach the same store, each after a space.
    std::string words;

    // Like server::parse_endpoint(), and sets `ambiguous_endpoint`.
    server::Expected<server::Endpoint> parse_endpoint(const std::string& text);

    // Reads the token's file. The error names the option that is wrong.
    server::Expected<server::HttpAccess> access() const;

    // The credentials of a context or a sign-in go only to its endpoints, not to other members.
    bool is_confined() const { return is_login || (!context.empty() && has_credentials()); }
    bool has_credentials() const { return has_token() || !certificate.empty(); }
    // Whether requests will have a token, from any source.
    bool has_token() const {
        return !token.empty() || !token_file.empty() || !user.empty() || !github_audience.empty();
    }
};

}  // namespace cairn::client
