// The headers, the framing of messages and the status of gRPC over HTTP/2.
//
// Plain values and functions for any thread; any bytes may come in.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/connections/http/http_types.h"
#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

// Of all headers of a call, as SETTINGS_MAX_HEADER_LIST_SIZE counts them.
inline constexpr std::size_t grpc_header_bytes_max = 16 * 1024;

// What the headers of a call say. gRPC doesn't check :authority, because some clients send an
// invalid one.
class GrpcHead {
 public:
    void take(std::string_view name, std::string_view value);

    // After the last header: whether this is a request for the JSON gateway instead of gRPC.
    bool is_json() const;
    // Of such a request; the views point into this object.
    HttpRequest json_request() const;
    // For gRPC: not ok if the call can't be served. Otherwise `method` is set.
    Status check() const;
    // Of a message that begins with these bytes.
    Status check_prefix(std::string_view bytes, std::size_t message_bytes_max) const;
    // 200, unless the client doesn't speak gRPC.
    std::string_view http_status() const {
        return verb_ != "POST" ? "405" : !is_grpc_ ? "415" : "200";
    }
    std::string_view path() const {
        return method != nullptr && other_path_.empty() ? method->grpc_path : other_path_;
    }

    const Method* method = nullptr;
    std::string token;  // empty: none
    std::optional<std::string> store;
    std::optional<std::chrono::nanoseconds> timeout;
    bool needs_leader = false;
    bool is_forwarded = false;  // a proxy has forwarded the request
    std::string request_id;
    std::string trace_id;

 private:
    void take_pseudo_header(std::string_view name, std::string_view value);

    std::string verb_;
    std::optional<std::string> authority_;
    // Only if the path is of no gRPC method.
    std::string other_path_;
    std::vector<std::pair<std::string, std::string>> headers_;
    std::size_t bytes_ = 0;
    bool is_gzip_ = false;
    bool is_grpc_ = false;
    bool has_path_ = false;
    bool has_metadata_ = false;
    bool is_malformed_ = false;
};

// Each message begins with a flag for compression and its size.
inline constexpr std::size_t grpc_prefix_bytes = 5;
using GrpcPrefix = std::array<char, grpc_prefix_bytes>;

GrpcPrefix grpc_prefix_for(std::size_t message_bytes);
// `bytes` begins with a prefix.
std::size_t grpc_message_bytes(std::string_view bytes);
inline bool is_grpc_message_compressed(std::string_view bytes) {
    return bytes.front() == 1;
}

// The value of grpc-message. A long text is cut off.
std::string encode_grpc_message(std::string_view text);

}  // namespace cairn::server::etcd
