#include "server/gateway/http/gzip.h"

#include <cstdint>
#include <string>
#include <utility>

#include <isa-l/igzip_lib.h>

namespace cairn::server {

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
    std::string compressed(response.body.size(), '\0');
    std::string buffer(ISAL_DEF_LVL1_DEFAULT, '\0');
    const auto bytes = [](std::string& text) {
        return reinterpret_cast<std::uint8_t*>(text.data());
    };
    isal_zstream stream;
    isal_deflate_stateless_init(&stream);
    stream.gzip_flag = IGZIP_GZIP;
    stream.end_of_stream = 1;
    stream.level = 1;
    stream.level_buf = bytes(buffer);
    stream.level_buf_size = static_cast<std::uint32_t>(buffer.size());
    stream.next_in = bytes(response.body);
    stream.avail_in = static_cast<std::uint32_t>(response.body.size());
    stream.next_out = bytes(compressed);
    stream.avail_out = static_cast<std::uint32_t>(compressed.size());
    response.add_header("Vary", "Accept-Encoding");
    if (isal_deflate_stateless(&stream) == COMP_OK) {
        compressed.resize(stream.total_out);
        response.body = std::move(compressed);
        response.add_header("Content-Encoding", "gzip");
    }
}

}  // namespace cairn::server
