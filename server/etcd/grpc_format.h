// The headers, the framing of messages and the status of gRPC over HTTP/2.
//
// Plain values and functions for any thread; any bytes may come in.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/etcd/methods.h"

namespace cairn::server::etcd {

// Of all headers of a call, as SETTINGS_MAX_HEADER_LIST_SIZE counts them.
inline constexpr std::size_t grpc_header_bytes_max = 16 * 1024;

// What the headers of a call say. :authority isn't checked, because some clients send an invalid
// one.
class GrpcHead {
 public:
    void take(std::string_view name, std::string_view value);

    // After the last header: not ok if the call can't be served. Otherwise `method` is set.
    Status check() const;
    // 200, unless the client doesn't speak gRPC.
    std::string_view http_status() const { return !is_post_ ? "405" : !is_grpc_ ? "415" : "200"; }
    std::string_view path() const { return method != nullptr ? method->grpc_path : unknown_path_; }

    const Method* method = nullptr;
    std::string token;  // empty: none
    std::optional<std::int64_t> timeout_ms;
    bool needs_leader = false;
    std::string request_id;
    std::string trace_id;

 private:
    void take_pseudo_header(std::string_view name, std::string_view value);

    std::string unknown_path_;  // may be cut off
    std::size_t bytes_ = 0;
    bool is_post_ = false;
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
Status check_grpc_prefix(std::string_view bytes, std::size_t message_bytes_max);

// The value of grpc-message. A long text is cut off.
std::string encode_grpc_message(std::string_view text);

}  // namespace cairn::server::etcd
