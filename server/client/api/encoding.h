// Builds the parts of HTTP requests. Pure functions, any thread.
#pragma once

#include <chrono>
#include <string>
#include <string_view>

#include "server/client/api/http_client.h"
#include "server/client/api/json.h"
namespace cairn::client {

void add_parameter(std::string_view name, std::string_view value, std::string& target);
// Adds nothing for an empty value.
void add_if_given(std::string_view name, std::string_view value, std::string& target);
void add_duration(std::string_view name, std::chrono::milliseconds duration, std::string& target);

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
