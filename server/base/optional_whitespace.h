// Optional white space in headers (OWS, RFC 9110 §5.6.3).
#pragma once

#include <string_view>

namespace cairn::server {

// Without spaces and tabs at both ends. The result points into `text`, also if it is empty.
inline std::string_view trim(std::string_view text) {
    while (text.ends_with(' ') || text.ends_with('\t')) {
        text.remove_suffix(1);
    }
    while (text.starts_with(' ') || text.starts_with('\t')) {
        text.remove_prefix(1);
    }
    return text;
}

}  // namespace cairn::server
