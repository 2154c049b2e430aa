// Decodes a request body with `Transfer-Encoding: chunked` (RFC 9112 §7.1).
//
// Owned by one session, for one request. The sizes of the body and of its framing are limited.
// Trailers are checked and ignored.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::server {

class ChunkedBody {
 public:
    enum class Status : std::uint8_t { need_more, complete, too_large, malformed };

    explicit ChunkedBody(std::size_t body_bytes_max);

    // Parses the next bytes; `used` is how many. Pass the rest again together with more bytes;
    // after `complete`, the rest belongs to the next request.
    Status put(std::string_view bytes, std::size_t& used);

    const std::string& body() const { return body_; }

 private:
    enum class Part : std::uint8_t { size, data, data_end, trailers, over };

    // Takes a line without its CRLF.
    Status take_line(std::string_view line);
    Status take_size(std::string_view line);

    Part part_ = Part::size;
    std::string body_;
    std::size_t body_bytes_max_;
    std::size_t framing_bytes_left_;
    std::size_t data_bytes_left_ = 0;  // of this chunk
};

}  // namespace cairn::server
