#include "server/etcd/transport/grpc_format.h"

#include <utility>

#include <boost/endian/conversion.hpp>

#include "server/connections/http/credentials.h"
#include "server/connections/http/request_trace.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {
namespace {

// A longer value is cut off. Only grpc_header_bytes_max limits a token, which can be a JWT.
constexpr std::size_t kept_value_bytes_max = 256;

bool is_grpc_type(std::string_view type) {
    type = type.substr(0, type.find(';'));
    return type == "application/grpc" || type == "application/grpc+proto";
}

}  // namespace

void GrpcHead::take(std::string_view name, std::string_view value) {
    bytes_ += name.size() + value.size() + 32;
    if (bytes_ > grpc_header_bytes_max) {
        return;
    }
    if (name.starts_with(':')) {
        take_pseudo_header(name, value);
        return;
    }
    if (method == nullptr) {
        headers_.emplace_back(name, value);
    }
    const bool is_token = name == "token" || name == "authorization";
    value = value.substr(0, is_token ? grpc_header_bytes_max : kept_value_bytes_max);
    has_metadata_ = true;
    if (name == "content-type") {
        is_grpc_ = is_grpc_type(value);
    } else if (name == "token" || (name == "authorization" && token.empty())) {
        token = token_in(value).value_or("");
    } else if (name == "cairn-store") {
        store = store ? "," : value;  // twice it names no store
    } else if (name == "grpc-timeout") {
        timeout = parse_timeout(value);
        is_malformed_ = is_malformed_ || (!timeout && method != nullptr);
    } else if (name == "grpc-encoding") {
        is_gzip_ = value == "gzip";
    } else if (name == "hasleader") {
        needs_leader = value == "true";
    } else if (name == "x-request-id" && is_request_id(value)) {
        request_id = value;
    } else if (name == "traceparent") {
        trace_id = trace_id_of(value);
    } else {
        is_forwarded = is_forwarded || is_proxy_header(name);
    }
}

void GrpcHead::take_pseudo_header(std::string_view name, std::string_view value) {
    is_malformed_ = is_malformed_ || has_metadata_;
    if (name == ":method") {
        verb_ = value;
    } else if (name == ":authority") {
        authority_ = value;
    } else if (name == ":path") {
        is_malformed_ = std::exchange(has_path_, true) || is_malformed_;
        method = find_grpc_method(value);
        other_path_ = method == nullptr ? value : std::string_view();
    }
}

bool GrpcHead::is_json() const {
    return !other_path_.empty() && !is_grpc_ && !is_malformed_ && bytes_ <= grpc_header_bytes_max;
}

HttpRequest GrpcHead::json_request() const {
    HttpRequest http;
    http.method = verb_;
    http.target = other_path_;
    http.authority = authority_ ? std::string_view(*authority_) : std::string_view();
    for (const auto& [name, value] : headers_) {
        http.headers.emplace_back(name, value);
    }
    return http;
}

Status GrpcHead::check() const {
    if (bytes_ > grpc_header_bytes_max) {
        return {GrpcCode::resource_exhausted, "The metadata is too large; the limit is " +
                                                  std::to_string(grpc_header_bytes_max) +
                                                  " bytes."};
    }
    if (verb_ != "POST" || !is_grpc_) {
        return {GrpcCode::invalid_argument,
                "gRPC needs POST and application/grpc; the paths for JSON start with /v3/."};
    }
    if (is_malformed_ || !has_path_) {
        return {GrpcCode::invalid_argument, "The pseudo-headers or grpc-timeout are invalid."};
    }
    return method != nullptr ? Status() : unimplemented(other_path_);
}

GrpcPrefix grpc_prefix_for(std::size_t message_bytes) {
    const auto byte = [message_bytes](unsigned shift) {
        return static_cast<char>(message_bytes >> shift & 0xffU);
    };
    return {0, byte(24), byte(16), byte(8), byte(0)};
}

std::size_t grpc_message_bytes(std::string_view bytes) {
    return boost::endian::load_big_u32(reinterpret_cast<const unsigned char*>(bytes.data()) + 1);
}

Status GrpcHead::check_prefix(std::string_view bytes, std::size_t message_bytes_max) const {
    if (is_grpc_message_compressed(bytes)) {
        if (!is_gzip_) {
            return {GrpcCode::unimplemented, "A compressed message needs grpc-encoding: gzip."};
        }
    } else if (bytes.front() != 0) {
        return {GrpcCode::invalid_argument, "A message begins with an invalid flag."};
    }
    return grpc_message_bytes(bytes) > message_bytes_max ? request_too_large_status() : Status();
}

std::string encode_grpc_message(std::string_view text) {
    constexpr std::size_t text_bytes_max = 1024;  // clients limit trailers to 8 KiB
    constexpr std::string_view digits = "0123456789ABCDEF";
    text = text.substr(0, text_bytes_max);
    std::string encoded;
    for (const char& c : text) {
        const auto byte = static_cast<unsigned char>(c);
        const bool is_outer_blank = c == ' ' && (&c == &text.front() || &c == &text.back());
        if (byte >= ' ' && byte <= '~' && c != '%' && !is_outer_blank) {
            encoded += c;
        } else {
            encoded += {'%', digits[byte >> 4U], digits[byte & 0xfU]};
        }
    }
    return encoded;
}

}  // namespace cairn::server::etcd
