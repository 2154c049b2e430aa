// Shows a request as the curl command that --curl prints. Pure functions, any thread.
#pragma once

#include <chrono>
#include <string>

#include "server/client/session/connection.h"
namespace cairn::client {

struct CurlRequest {
    server::HttpQuestion http;
    bool has_value = false;       // the body is any bytes, also none; otherwise it is JSON
    std::string input_file = {};  // has the body instead; "-" is standard input
    std::string output_file = {};
    bool is_stream = false;             // curl must not buffer the response
    bool is_download = false;           // the timeout covers only connecting, as for a stream
    std::chrono::milliseconds wait{0};  // adds to the timeout
};

// For POSIX shells, or with a token for bash and zsh, with a line end. The only control characters
// in it are the line ends of a value, so that nothing acts on the terminal where it is pasted.
std::string curl_line(const Connection& connection, CurlRequest request);

}  // namespace cairn::client
