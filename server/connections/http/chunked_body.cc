#include "server/connections/http/chunked_body.h"

#include <algorithm>
#include <charconv>

#include <boost/beast/http/chunk_encode.hpp>

#include "server/base/find_byte.h"
#include "server/connections/http/request_gate.h"

namespace cairn::server {
namespace {

// Of a chunk's size with its extensions, or a trailer.
constexpr std::size_t chunk_line_bytes_max = 4096;
// Framing per byte of body: `1\r\n` and `\r\n` are 5.
constexpr std::size_t framing_factor = 8;
constexpr std::size_t framing_bytes_min = 64 * 1024;

}  // namespace

ChunkedBody::ChunkedBody(std::size_t body_bytes_max)
    : body_bytes_max_(body_bytes_max),
      framing_bytes_left_(body_bytes_max * framing_factor + framing_bytes_min) {}

ChunkedBody::Status ChunkedBody::put(std::string_view bytes, std::size_t& used) {
    used = 0;
    while (part_ != Part::over) {
        const std::string_view rest = bytes.substr(used);
        if (part_ == Part::data) {
            const std::size_t taken = std::min(rest.size(), data_bytes_left_);
            body_ += rest.substr(0, taken);
            used += taken;
            data_bytes_left_ -= taken;
            if (data_bytes_left_ > 0) {
                return Status::need_more;
            }
            part_ = Part::data_end;
            continue;
        }
        // A line ends with CR LF and nothing else: a proxy may take a bare LF for its end.
        const std::size_t end = find_byte(rest, is_control_character);
        const std::string_view line_end = rest.substr(end, 2);
        if (end > (part_ == Part::data_end ? 0 : chunk_line_bytes_max) ||
            !std::string_view("\r\n").starts_with(line_end)) {
            return Status::malformed;
        }
        if (line_end.size() < 2) {
            return Status::need_more;
        }
        used += end + 2;
        if (end + 2 > framing_bytes_left_) {
            return Status::malformed;
        }
        framing_bytes_left_ -= end + 2;
        const Status status = take_line(rest.substr(0, end));
        if (status != Status::need_more) {
            return status;
        }
    }
    return Status::complete;
}

ChunkedBody::Status ChunkedBody::take_line(std::string_view line) {
    if (part_ == Part::size) {
        return take_size(line);
    }
    if (part_ == Part::data_end) {
        part_ = Part::size;
        return Status::need_more;
    }
    if (line.empty()) {
        part_ = Part::over;
        return Status::complete;
    }
    return is_header(line) ? Status::need_more : Status::malformed;
}

ChunkedBody::Status ChunkedBody::take_size(std::string_view line) {
    const auto [rest, error] =
        std::from_chars(line.data(), line.data() + line.size(), data_bytes_left_, 16);
    if (error != std::errc()) {
        return Status::malformed;
    }
    line.remove_prefix(static_cast<std::size_t>(rest - line.data()));
    if (!line.empty()) {
        boost::system::error_code invalid;
        boost::beast::http::chunk_extensions().parse({line.data(), line.size()}, invalid);
        if (invalid) {
            return Status::malformed;
        }
    }
    if (data_bytes_left_ > body_bytes_max_ - body_.size()) {
        return Status::too_large;
    }
    part_ = data_bytes_left_ > 0 ? Part::data : Part::trailers;
    return Status::need_more;
}

}  // namespace cairn::server
