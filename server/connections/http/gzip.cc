#include "server/connections/http/gzip.h"

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include <boost/endian/conversion.hpp>
#define ZLIB_CONST
#include <zlib.h>

namespace cairn::server {
namespace {

constexpr int gzip_window_bits = MAX_WBITS + 16;  // 16 selects the gzip header and trailer

// Requests and responses are far smaller than zlib's limit of 4 GiB.
z_stream stream_between(std::string_view input, std::string& output) {
    z_stream stream{};
    stream.next_in = reinterpret_cast<const Bytef*>(input.data());
    stream.avail_in = static_cast<uInt>(input.size());
    stream.next_out = reinterpret_cast<Bytef*>(output.data());
    stream.avail_out = static_cast<uInt>(output.size());
    return stream;
}

}  // namespace

bool accepts_gzip(const HttpRequest& request) {
    int any = 0;
    for (const auto& [coding, weight] : weighted_elements(request.header("Accept-Encoding"))) {
        if (equal_ignoring_case(coding, "gzip")) {
            return weight > 0;
        }
        any = coding == "*" ? weight : any;
    }
    return any > 0;
}

void compress(HttpResponse& response) {
    constexpr int memory_level = 8;
    response.add_header("Vary", "Accept-Encoding");
    std::string compressed(response.body.size(), '\0');
    z_stream stream = stream_between(response.body, compressed);
    const bool is_shorter = deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, gzip_window_bits,
                                         memory_level, Z_DEFAULT_STRATEGY) == Z_OK &&
                            deflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_out > 0;
    compressed.resize(stream.total_out);
    deflateEnd(&stream);
    if (is_shorter) {
        response.body = std::move(compressed);
        response.add_header("Content-Encoding", "gzip");
    }
}

std::size_t decompressed_bytes(std::string_view gzip) {
    constexpr std::size_t header_and_trailer_bytes = 18;
    return gzip.size() > header_and_trailer_bytes && gzip.starts_with("\x1f\x8b\x08")
               ? boost::endian::load_little_u32(
                     reinterpret_cast<const Bytef*>(&gzip[gzip.size() - 4]))
               : 0;
}

std::optional<std::string> decompress(std::string_view gzip) {
    std::string content(decompressed_bytes(gzip), '\0');
    z_stream stream = stream_between(gzip, content);
    const bool is_intact = inflateInit2(&stream, gzip_window_bits) == Z_OK &&
                           inflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_in == 0;
    inflateEnd(&stream);
    return is_intact ? std::optional(std::move(content)) : std::nullopt;
}

}  // namespace cairn::server
