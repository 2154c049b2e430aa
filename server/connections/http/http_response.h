// What a route returns, and how it is written for the socket.
//
// For any thread, unless it has a subscription.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/append.h"
#include "server/connections/http/http_problem.h"
#include "server/service/subscription.h"

namespace cairn::server {

// It is small, because several coroutines pass it on and keep room for it while they wait.
class HttpResponse {
 public:
    HttpResponse() = default;
    explicit HttpResponse(std::string json) : body(std::move(json)) {}
    // Implicit, so that a route can return a problem.
    HttpResponse(HttpProblem http_problem)
        : status(http_problem.status),
          problem(std::make_unique<HttpProblem>(std::move(http_problem))) {}
    HttpResponse(Problem of_service) : HttpResponse(HttpProblem(std::move(of_service))) {}

    // Control characters become spaces, so that no value can end its line.
    void add_header(std::string_view name, std::string_view value);
    void add_header(std::string_view name, std::uint64_t number) { add_lines(name, ": ", number); }
    // Adds the header ETag: "42", with the quotes.
    void set_entity_tag(std::uint64_t index) { add_lines("ETag: \"", index, "\""); }
    // Adds whole headers that contain nothing from a client, without the last CRLF. The parts are
    // those of append_all().
    template <class... Parts>
    [[gnu::always_inline]] void add_lines(const Parts&... parts) {
        constexpr std::size_t usual_bytes = 223;
        if (header_lines_.empty()) {
            header_lines_.reserve(usual_bytes);
        }
        append_all(header_lines_, parts..., "\r\n");
    }
    // Makes the body and the headers of `problem`.
    void render_problem();
    // The headers that were added, in their order; the rest is set when it is sent. The views are
    // valid until the response changes.
    std::string_view header_lines() const { return header_lines_; }
    std::vector<std::pair<std::string_view, std::string_view>> headers() const;

    int status = 200;                                    // 101: the connection becomes a WebSocket
    std::string_view content_type = "application/json";  // static storage
    std::string body;
    std::unique_ptr<HttpProblem> problem;  // null: none
    // Instead of the body: pieces to send, or the messages of a stream. A WebSocket without a
    // subscription is that of GET /v1/stream.
    std::shared_ptr<const Download> download;
    std::unique_ptr<Subscription> subscription;
    bool close = false;       // end the connection after this response
    bool is_chunked = false;  // the body has, or will have, the framing of chunks

 private:
    // Nobody looks a header up, so they are kept as they will be sent.
    std::string header_lines_;
};

// Appends the head of a response with a body or download. RFC 9110 §6.4.1: the body of some
// statuses must be empty.
void append_head(const HttpResponse& response, std::string& out);

// Appends the head of a response whose body has no known length: in chunks, or until the connection
// ends.
void append_endless_head(HttpResponse& response, bool is_chunked, std::string& out);

// The head and the body of a last response, for a connection that has no session.
std::string last_response_bytes(HttpResponse response);

// The current time for the Date header: "Sun, 06 Nov 1994 08:49:37 GMT". Valid until the thread's
// next call.
std::string_view http_date();

}  // namespace cairn::server
