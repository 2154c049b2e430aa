#include "server/client/api/json.h"

#include <utility>

#include "fsm/text.h"
#include "server/base/base64.h"

namespace cairn::client {

Json parse_json(std::string_view text) {
    return Json::parse(text, nullptr, false);
}

const Json& member_of(const Json& object, const char* key) {
    static const Json none;
    const auto found = object.is_object() ? object.find(key) : object.end();
    return found == object.end() ? none : *found;
}

std::string string_of(const Json& object, const char* key) {
    const Json& member = member_of(object, key);
    return member.is_string() ? member.get<std::string>() : "";
}

std::uint64_t number_of(const Json& object, const char* key) {
    const Json& member = member_of(object, key);
    return member.is_number_unsigned() ? member.get<std::uint64_t>() : 0;
}

std::optional<std::string> bytes_of(const Json& object, const std::string& key) {
    if (const Json& text = member_of(object, key.c_str()); text.is_string()) {
        return text.get<std::string>();
    }
    const std::string base64_key = key + "_base64";
    const Json& base64 = member_of(object, base64_key.c_str());
    std::string bytes;
    if (base64.is_string() && server::decode_base64(base64.get_ref<const std::string&>(), bytes)) {
        return bytes;
    }
    return std::nullopt;
}

std::string name_of(const Json& object, const std::string& key) {
    return bytes_of(object, key).value_or("");
}

void set_bytes(Json& object, const std::string& key, std::string_view bytes) {
    if (fsm::is_valid_utf8(bytes)) {
        object[key] = bytes;
        return;
    }
    std::string base64;
    server::append_base64(bytes, base64);
    object[key + "_base64"] = std::move(base64);
}

Json with_bytes(const std::string& key, std::string_view bytes) {
    Json object;
    set_bytes(object, key, bytes);
    return object;
}

std::optional<std::string> value_bytes(const Json& holder) {
    return bytes_of(holder, "value");
}

}  // namespace cairn::client
