// The target of a request, its id and the trace that it belongs to, as they appear in logs.
//
// Invalid headers are ignored. The ids have no character that could end a line or a field.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/connections/http/http_types.h"

namespace cairn::server {

struct RequestTrace {
    std::string_view request_id;  // X-Request-Id; empty: none
    std::string_view trace_id;    // 32 digits of traceparent; empty: none
};

// Views into the request.
RequestTrace trace_of(const HttpRequest& request);

// 1 to 128 letters, digits and -_.~:/+=@
bool is_request_id(std::string_view text);

// The trace id of a traceparent header (W3C Trace Context level 1, §3.2), also of later versions;
// empty if it is invalid.
std::string_view trace_id_of(std::string_view traceparent);

// Whether logs may show the path of a request with this route. A path that the node doesn't know
// can contain anything, and people send a token in the place of its id.
bool is_harmless_path(std::string_view route, std::string_view path);

// Cuts the path where a parameter starts. Some clients append "&access_token=" to a URL that has no
// query.
std::string_view without_stray_parameters(std::string_view path);

// Returns the parts of a target that are known to contain no secret. "..." stands for the others.
std::string logged_target(std::string_view route, std::string_view target);

// Makes ids that are unique in the cluster if `seed` is random.
class RequestIds {
 public:
    explicit RequestIds(std::uint64_t seed) : seed_(seed) {}
    // 24 hexadecimal digits.
    std::string next();

 private:
    std::uint64_t seed_;
    std::uint32_t count_ = 0;
};

}  // namespace cairn::server
