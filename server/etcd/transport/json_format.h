// The messages of the etcd API as JSON, the way etcd's gateway reads and writes them.
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

inline constexpr std::size_t json_requests_max = 1000;  // in the body of a stream

struct JsonRequests {
    Status status = {};
    std::vector<std::string> messages = {};  // serialized
};

// The body of a stream has any number of objects, one after the other. For another method the
// result is exactly one message: the first object, or an empty message if the body is empty.
JsonRequests parse_json_requests(const Method& method, std::string_view body);

// Which part of a response some bytes are; see Stream::next().
struct PiecePlace {
    std::size_t number = 0;  // the pieces before it
    bool is_last = true;
};

// Of a serialized response, or of a piece. That of a stream is in {"result":…}, with a newline
// after it.
Reply format_json_response(const Method& method, std::string_view message, PiecePlace place = {});

std::string format_json_error(const Status& status);
// The last message of a stream that fails.
std::string format_json_stream_error(const Status& status);

}  // namespace cairn::server::etcd
