// Builds the parts of HTTP requests. Pure functions, any thread.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "server/client/api/http_client.h"
#include "server/client/api/json.h"
namespace cairn::client {

void add_parameter(std::string_view name, std::string_view value, std::string& target);
// Adds nothing for an empty value.
void add_if_given(std::string_view name, std::string_view value, std::string& target);
void add_duration(std::string_view name, std::chrono::milliseconds duration, std::string& target);

// Without padding (RFC 7515). Invalid text decodes to an empty string.
std::string to_base64url(std::string_view bytes);
std::string from_base64url(std::string text);

struct WebAddress {
    server::Endpoint endpoint;
    std::string target;
};
// Accepts only a URL that may get secrets: https://, or http:// on loopback.
std::optional<WebAddress> parse_private_url(std::string_view url);

// How current a read must be. Empty members leave the node's default.
struct Consistency {
    std::string level;
    std::string min_index = {};

    void add_to(std::string& target) const;
};

server::HttpQuestion json_request(std::string method, std::string target, const Json& body);

// Adds the time limit for the server. Not for streams, which have none.
void add_deadline(std::chrono::milliseconds deadline, server::HttpQuestion& question);

}  // namespace cairn::client
