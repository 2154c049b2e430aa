// Reads a watch or an event stream, and resumes it on another node.
//
// Any thread; blocks. When a node ends the stream or is silent for too long, the next node
// continues after the last message, so that none is lost or repeated. If its token expires or is
// revoked, it waits up to the timeout for a new one from the client's token source.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <string_view>

#include "server/client/api/endpoints.h"
#include "server/client/api/json.h"
#include "server/client/api/value_requests.h"

namespace cairn::client {

// Splits a stream into lines. A line without an end is dropped.
class Lines {
 public:
    // Gets a line without its end. False ends the stream.
    using Sink = std::function<bool(std::string_view line)>;

    // False when the sink returned false or a line is longer than any message.
    bool feed(std::string_view piece, const Sink& sink);

 private:
    std::string begun_;
};

// Gets a message and its text. False ends the stream.
using MessageSink = std::function<bool(const Json& message, std::string_view line)>;

// How long the current node may take to open a stream, before the next one is tried.
std::chrono::milliseconds opening_time(const Endpoints& endpoints);

// Reads the stream. The verdict is exit_done if the sink, the stop token
// of `endpoints` or `end_at` ended it; otherwise a node refused it, or none could continue it.
// The sink may change `end_at`.
Asked read_stream(const Subscribe& request, Endpoints& endpoints, const MessageSink& sink,
                  const Endpoints::Clock::time_point& end_at = Endpoints::Clock::time_point::max());

}  // namespace cairn::client
