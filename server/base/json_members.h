// Sets the members of a JSON response that are optional, or that can have any bytes.
//
// For any thread.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "fsm/text.h"
#include "server/base/base64.h"

namespace cairn::server {

// Leaves the member out if the value is 0, false or empty.
template <class T>
void set_unless_default(const char* key, const T& value, nlohmann::ordered_json& json) {
    if (value != T()) {
        json[key] = value;
    }
}

template <class T>
void set_if_known(const char* key, const std::optional<T>& value, nlohmann::ordered_json& json) {
    if (value) {
        json[key] = *value;
    }
}

// Sets `key`, or `key`_base64 if the bytes aren't UTF-8.
inline void set_bytes_member(const std::string& key, const std::string& bytes,
                             nlohmann::ordered_json& json) {
    if (fsm::is_valid_utf8(bytes)) {
        json[key] = bytes;
        return;
    }
    std::string base64;
    append_base64(bytes, base64);
    json[key + "_base64"] = std::move(base64);
}

}  // namespace cairn::server
