// The name of an HTTP status, such as "Not Found" for 404. For any thread.
#pragma once

#include <string_view>

#include <boost/beast/http/status.hpp>

namespace cairn::server {

// Beast 1.81 has the phrases from before RFC 9110.
inline std::string_view reason_phrase(int status) {
    namespace http = boost::beast::http;
    if (status == 413 || status == 422) {
        return status == 413 ? "Content Too Large" : "Unprocessable Content";
    }
    return http::obsolete_reason(static_cast<http::status>(status));
}

}  // namespace cairn::server
