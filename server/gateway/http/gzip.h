// Compression of responses (RFC 9110 §8.4.1.3). Plain functions, for any thread.
#pragma once

#include "server/gateway/http/http_response.h"
#include "server/gateway/http/http_types.h"

namespace cairn::server {

// RFC 9110 §12.5.3: gzip counts more than *.
bool accepts_gzip(const HttpRequest& request);

// Compresses the body if that makes it shorter.
void compress(HttpResponse& response);

}  // namespace cairn::server
