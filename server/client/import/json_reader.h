// Reads JSON of any size one object at a time, and knows where each one is. For one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/expected.h"
#include "server/client/import/decoding.h"
#include "server/client/import/report.h"

namespace cairn::client::importing {

struct JsonMember {
    enum class Kind : std::uint8_t { null, boolean, string, integer, other };

    std::string key;
    Kind kind = Kind::other;
    std::string text;  // of a string; the digits of an integer; true or false
};

struct JsonObject {
    InputPosition place;
    std::vector<JsonMember> members;

    // Null if it is missing, or null in JSON.
    const JsonMember* find(std::string_view key) const;
    // Fails at the first member that is repeated or not one of `keys`.
    server::Expected<> check_keys(const std::vector<std::string>& keys) const;
};

// Every function skips white space first. What is invalid goes to the report.
class JsonReader {
 public:
    JsonReader(const Spool& text, InputReport& report) : cursor_(text), report_(report) {}

    // The next byte, or TextCursor::end.
    int peek();
    InputPosition place();
    // Passes the next byte if it is `byte`.
    bool take(char byte);
    // The same, but anything else is an error that names `expected`.
    bool expect(char byte, const char* expected);

    // Passes one value of any kind, and returns its text, unchecked. Valid until the next call.
    const std::string& take_text();
    // Passes one value. None if that isn't a valid object.
    std::optional<JsonObject> take_object();
    // Passes an array of objects. False if its end wasn't found.
    bool take_array(const std::function<void(JsonObject&)>& each);
    void skip_line();

 private:
    TextCursor cursor_;
    InputReport& report_;
    std::string text_;
};

}  // namespace cairn::client::importing
