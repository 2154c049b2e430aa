#include "server/connections/http/gzip.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include <boost/beast/zlib/deflate_stream.hpp>
#include <boost/beast/zlib/inflate_stream.hpp>
#include <boost/crc.hpp>

namespace cairn::server {
namespace {

constexpr std::size_t gzip_trailer_bytes = 8;

// Little-endian.
std::size_t gzip_number(std::string_view bytes) {
    std::size_t number = 0;
    for (std::size_t i = bytes.size(); i-- > 0;) {
        number = number << 8U | static_cast<unsigned char>(bytes[i]);
    }
    return number;
}

// Empty if the header is invalid or incomplete.
std::string_view after_gzip_header(std::string_view gzip) {
    constexpr std::size_t fixed_bytes = 10;
    constexpr unsigned has_crc = 2;
    constexpr unsigned has_extra = 4;
    constexpr unsigned has_name = 8;
    constexpr unsigned has_comment = 16;
    if (gzip.size() < fixed_bytes || !gzip.starts_with("\x1f\x8b\x08")) {
        return {};
    }
    const unsigned flags = static_cast<unsigned char>(gzip[3]);
    const auto skip = [&gzip](std::size_t bytes) {
        gzip.remove_prefix(std::min(bytes, gzip.size()));
    };
    skip(fixed_bytes);
    skip((flags & has_extra) != 0 ? 2 + gzip_number(gzip.substr(0, 2)) : 0);
    for (const unsigned has_text : {has_name, has_comment}) {
        if ((flags & has_text) != 0) {
            skip(gzip.find('\0'));
            skip(1);
        }
    }
    skip((flags & has_crc) != 0 ? 2 : 0);
    return gzip;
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

// RFC 1952: a header, the deflated body, its CRC-32 and its length.
void compress(HttpResponse& response) {
    namespace zlib = boost::beast::zlib;
    constexpr std::string_view header("\x1f\x8b\x08\0\0\0\0\0\0\xff", 10);
    constexpr int fastest_level = 1;
    constexpr int window_bits = 15;
    constexpr int memory_level = 8;
    response.add_header("Vary", "Accept-Encoding");

    const std::string& body = response.body;
    zlib::deflate_stream stream;
    stream.reset(fastest_level, window_bits, memory_level, zlib::Strategy::normal);
    std::string compressed(header);
    compressed.resize(header.size() + body.size());
    zlib::z_params buffers;
    buffers.next_in = body.data();
    buffers.avail_in = body.size();
    buffers.next_out = compressed.data() + header.size();
    buffers.avail_out = body.size();
    boost::system::error_code result;
    stream.write(buffers, zlib::Flush::finish, result);
    compressed.resize(header.size() + buffers.total_out);
    if (result != zlib::error::end_of_stream ||
        compressed.size() + gzip_trailer_bytes >= body.size()) {
        return;
    }

    boost::crc_32_type crc;
    crc.process_bytes(body.data(), body.size());
    for (const std::uint32_t number : {crc.checksum(), static_cast<std::uint32_t>(body.size())}) {
        for (unsigned shift = 0; shift < 32; shift += 8) {
            compressed.push_back(static_cast<char>(number >> shift));
        }
    }
    response.body = std::move(compressed);
    response.add_header("Content-Encoding", "gzip");
}

std::size_t decompressed_bytes(std::string_view gzip) {
    return after_gzip_header(gzip).size() <= gzip_trailer_bytes
               ? 0
               : gzip_number(gzip.substr(gzip.size() - 4));
}

std::optional<std::string> decompress(std::string_view gzip) {
    namespace zlib = boost::beast::zlib;
    const std::string_view rest = after_gzip_header(gzip);
    if (rest.size() <= gzip_trailer_bytes) {
        return std::nullopt;
    }
    const std::size_t bytes = decompressed_bytes(gzip);
    std::string content(bytes + 1, '\0');  // one more shows that the stated size is wrong
    zlib::z_params buffers;
    buffers.next_in = rest.data();
    buffers.avail_in = rest.size();  // with the trailer, because Beast reads ahead
    buffers.next_out = content.data();
    buffers.avail_out = content.size();
    boost::system::error_code result;
    zlib::inflate_stream stream;
    stream.write(buffers, zlib::Flush::sync, result);
    content.resize(buffers.total_out);
    boost::crc_32_type crc;
    crc.process_bytes(content.data(), content.size());
    if (result != zlib::error::end_of_stream || content.size() != bytes ||
        buffers.avail_in > gzip_trailer_bytes ||
        crc.checksum() != gzip_number(rest.substr(rest.size() - gzip_trailer_bytes, 4))) {
        return std::nullopt;
    }
    return content;
}

}  // namespace cairn::server
