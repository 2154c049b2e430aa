#include "server/client/api/json.h"

#include <iterator>
#include <utility>
#include <vector>

#include "fsm/text.h"
#include "server/base/base64.h"

namespace cairn::client {

namespace {

// Builds what Json::parse() does. There, an object grows with each member, and then copies its
// earlier members with all that they contain, such as the list of a page.
class JsonBuilder {
 public:
    Json take() { return std::move(values_.back()); }

    bool null() { return add(nullptr); }
    bool boolean(bool value) { return add(value); }
    bool number_integer(std::int64_t value) { return add(value); }
    bool number_unsigned(std::uint64_t value) { return add(value); }
    bool number_float(double value, const std::string& /*text*/) { return add(value); }
    bool string(const std::string& text) { return add(text); }
    static bool binary(const Json::binary_t& /*value*/) { return false; }
    static bool parse_error(std::size_t /*position*/, const std::string& /*token*/,
                            const Json::exception& /*error*/) {
        return false;
    }

    bool key(const std::string& name) {
        keys_.push_back(name);
        return true;
    }
    bool start_object(std::size_t size) { return start_array(size); }
    bool start_array(std::size_t /*size*/) {
        starts_.push_back(std::ssize(values_));
        return true;
    }

    bool end_array() {
        return close(Json::array_t(std::make_move_iterator(values_.begin() + starts_.back()),
                                   std::make_move_iterator(values_.end())));
    }

    bool end_object() {
        const std::ptrdiff_t count = std::ssize(values_) - starts_.back();
        Json::object_t members;
        members.reserve(static_cast<std::size_t>(count));
        for (std::ptrdiff_t at = -count; at < 0; ++at) {
            members[keys_.end()[at]] = std::move(values_.end()[at]);
        }
        keys_.erase(keys_.end() - count, keys_.end());
        return close(std::move(members));
    }

 private:
    template <class Value>
    bool add(Value&& value) {
        values_.emplace_back(std::forward<Value>(value));
        return true;
    }

    bool close(Json container) {
        values_.erase(values_.begin() + starts_.back(), values_.end());
        starts_.pop_back();
        return add(std::move(container));
    }

    // The members of all open arrays and objects, and where those of each begin.
    std::vector<Json> values_;
    std::vector<std::string> keys_;
    std::vector<std::ptrdiff_t> starts_;
};

}  // namespace

Json parse_json(std::string_view text) {
    JsonBuilder builder;
    return Json::sax_parse(text, &builder) ? builder.take() : Json(Json::value_t::discarded);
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
