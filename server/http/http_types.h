// HTTP requests and responses as plain values, without sockets or Beast.
//
// A session owns both on its gateway thread and reuses them with their memory. The views of a
// request point into the session's buffer and are valid until the response is made.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::server {

// For ASCII. Inline, because a request compares dozens of names, and most differ in size.
inline bool equal_ignoring_case(std::string_view a, std::string_view b) {
    const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? c + ('a' - 'A') : c; };
    return a.size() == b.size() && (a == b || std::ranges::equal(a, b, {}, lower, lower));
}

struct HttpRequest {
    std::string_view method;
    std::string_view target;     // a path with its query, or "*"; still encoded
    std::string_view authority;  // of a URL with a host; otherwise data() == nullptr
    std::vector<std::pair<std::string_view, std::string_view>> headers;  // in order, as sent
    std::string_view body;
    bool upgrade_websocket = false;  // a valid WebSocket handshake

    // The first header of that name, in any case. Without one, data() == nullptr.
    std::string_view header(std::string_view name) const {
        for (const auto& [field, value] : headers) {
            if (equal_ignoring_case(field, name)) {
                return value.data() == nullptr ? std::string_view("") : value;
            }
        }
        return {};
    }
    std::size_t count(std::string_view name) const;
    // RFC 9112 §3.2.2: the host in the URL counts more than the Host header.
    std::string_view host() const {
        return authority.data() != nullptr ? authority : header("Host");
    }
};

struct HttpResponse {
    int status = 200;
    std::string_view content_type = "application/json";  // static storage
    // In addition to those of every response, as they are sent: each line ends with CRLF. Only
    // add_header() takes text that a client may have chosen.
    std::string headers;
    std::string body;
    std::optional<std::uint64_t> later_bytes;  // length of a body that follows in pieces
    std::optional<std::uint8_t> problem;       // the Code of an error, for metrics
    bool close = false;                        // end the connection after this response
    bool head_only = false;                    // HEAD: the length of the body, but not the body

    void reset();  // keeps memory
    // Control characters become spaces, so that no value can end its line.
    void add_header(std::string_view name, std::string_view value);
};

// The names and values in HttpResponse::headers.
std::vector<std::pair<std::string_view, std::string_view>> split_headers(std::string_view lines);

// Removes the part up to `separator` from the front of a header's value. Returns it without blanks.
std::string_view take_part(std::string_view& value, char separator);

// The elements of Accept or Accept-Encoding, without parameters, and their weights (q) in
// thousandths. An element without a valid weight has 1000.
std::vector<std::pair<std::string_view, int>> weighted_elements(std::string_view value);

// "application/json" of "application/json; charset=utf-8". Empty for any other charset.
std::string_view media_type(std::string_view content_type);

// "Not Found" for 404; "Unknown" for a status that this program never sends.
std::string_view reason_phrase(int status);

// The current time for the Date header: "Sun, 06 Nov 1994 08:49:37 GMT". For any thread; valid
// until the thread's next call.
std::string_view http_date();

// Appends the whole message, except for a body that follows later. The connection ends after it if
// `keep_alive`, which the request asked for, is false or `response.close` is true.
void append_response(const HttpResponse& response, bool keep_alive, std::string& out);

// Appends the head of a message whose body has no known length: in chunks, or until the connection
// ends.
void append_endless_head(const HttpResponse& response, bool chunked, std::string& out);

}  // namespace cairn::server
