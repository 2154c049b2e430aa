// gzip (RFC 1952) for responses and requests. Plain functions, for any thread.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "server/connections/http/http_response.h"
#include "server/connections/http/http_types.h"

namespace cairn::server {

// RFC 9110 §12.5.3: gzip counts more than *.
bool accepts_gzip(const HttpRequest& request);

// Compresses the body if that makes it shorter.
void compress(HttpResponse& response);

// The size of the content, as the last bytes state it. Check it before decompress().
std::size_t decompressed_bytes(std::string_view gzip);
// None unless the bytes are one intact member. Never makes more than decompressed_bytes().
std::optional<std::string> decompress(std::string_view gzip);

}  // namespace cairn::server
