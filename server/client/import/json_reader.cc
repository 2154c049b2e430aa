#include "server/client/import/json_reader.h"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/base/printable.h"

namespace cairn::client::importing {
namespace {

// Collects the members of the outermost object, for nlohmann::json::sax_parse().
class MemberCollector {
 public:
    using Kind = JsonMember::Kind;

    explicit MemberCollector(std::vector<JsonMember>& members) : members_(members) {}

    bool null() { return set(Kind::null, {}); }
    bool boolean(bool value) { return set(Kind::boolean, value ? "true" : "false"); }
    bool number_integer(std::int64_t number) { return set(Kind::integer, std::to_string(number)); }
    bool number_unsigned(std::uint64_t number) {
        return set(Kind::integer, std::to_string(number));
    }
    bool number_float(double /*number*/, const std::string& /*text*/) { return true; }
    bool string(std::string& text) { return set(Kind::string, std::move(text)); }
    bool binary(nlohmann::json::binary_t& /*bytes*/) { return true; }
    bool start_object(std::size_t /*size*/) { return nest(1); }
    bool end_object() { return nest(-1); }
    bool start_array(std::size_t /*size*/) { return nest(1); }
    bool end_array() { return nest(-1); }

    bool key(std::string& text) {
        constexpr std::size_t members_max = 32;  // no format has so many, so some are unknown
        if (depth_ == 1 && members_.size() < members_max) {
            members_.push_back({.key = std::move(text)});
        }
        return true;
    }

    bool parse_error(std::size_t position, const std::string& /*token*/,
                     const nlohmann::json::exception& error) {
        error_offset = std::max<std::size_t>(position, 1) - 1;
        // The library's text goes on with the input, which may be a secret.
        std::string_view text = error.what();
        text = text.substr(0, text.find("; last read"));
        const std::size_t dash = text.find(" - ");
        error_text = dash == std::string_view::npos ? "a number is too large"
                     : text.ends_with("UTF-8 byte") ? "the text is not UTF-8; save it as UTF-8"
                                                    : server::printable(text.substr(dash + 3));
        return false;
    }

    std::size_t error_offset = 0;
    std::string error_text;

 private:
    bool set(Kind kind, std::string text) {
        if (depth_ == 1) {
            members_.back().kind = kind;
            members_.back().text = std::move(text);
        }
        return true;
    }

    bool nest(int levels) {
        depth_ += levels;
        return true;
    }

    std::vector<JsonMember>& members_;
    std::int64_t depth_ = 0;
};

InputPosition place_after(InputPosition place, std::string_view text) {
    for (const char byte : text) {
        if (byte == '\n') {
            place = {place.line + 1, 1};
        } else if ((static_cast<unsigned char>(byte) & 0xc0U) != 0x80) {
            ++place.column;
        }
    }
    return place;
}

bool is_json_space(int byte) {
    return byte == ' ' || byte == '\n' || byte == '\t';
}

}  // namespace

const JsonMember* JsonObject::find(std::string_view key) const {
    const auto member = std::ranges::find(members, key, &JsonMember::key);
    return member == members.end() || member->kind == JsonMember::Kind::null ? nullptr : &*member;
}

server::Expected<> JsonObject::check_keys(const std::vector<std::string>& keys) const {
    for (auto member = members.begin(); member != members.end(); ++member) {
        if (std::ranges::find(keys, member->key) == keys.end()) {
            return server::Error::invalid("unknown member " + server::in_quotes(member->key) +
                                          fmt::format("; valid are {}", fmt::join(keys, ", ")));
        }
        if (std::ranges::find(members.begin(), member, member->key, &JsonMember::key) != member) {
            return server::Error::invalid("the member " + server::in_quotes(member->key) +
                                          " is repeated");
        }
    }
    return {};
}

int JsonReader::peek() {
    int byte = cursor_.peek();
    for (; is_json_space(byte); byte = cursor_.peek()) {
        cursor_.pass(byte);
    }
    return byte;
}

InputPosition JsonReader::place() {
    peek();
    return cursor_.place();
}

bool JsonReader::take(char byte) {
    const bool is_next = peek() == byte;
    if (is_next) {
        cursor_.pass(byte);
    }
    return is_next;
}

bool JsonReader::expect(char byte, const char* expected) {
    if (take(byte)) {
        return true;
    }
    report_.error(place(),
                  fmt::format("{}expected {}",
                              peek() == TextCursor::end ? "the file is cut off; " : "", expected));
    return false;
}

const std::string& JsonReader::take_text() {
    PieceLimit limit(place());
    text_.clear();
    std::int64_t depth = 0;
    bool is_in_string = false;
    bool is_escaped = false;
    for (int byte = cursor_.peek(); byte != TextCursor::end; byte = cursor_.peek()) {
        const bool closes = byte == '}' || byte == ']';
        // A broken object must not swallow those in the next lines.
        const bool is_next = byte == '{' && depth == 1 && cursor_.place().column == 1;
        if (is_in_string ? byte == '\n'
                         : is_next || (depth == 0 && (closes || byte == ',' || byte == '\n'))) {
            break;
        }
        cursor_.pass(byte);
        text_ += static_cast<char>(byte);
        limit.check(text_);
        if (is_in_string) {
            is_in_string = is_escaped || byte != '"';
            is_escaped = !is_escaped && byte == '\\';
        } else {
            is_in_string = byte == '"';
            depth += byte == '{' || byte == '[' ? 1 : closes ? -1 : 0;
        }
        if (depth == 0 && !is_in_string && (closes || byte == '"')) {
            break;
        }
    }
    while (!text_.empty() && is_json_space(text_.back())) {
        text_.pop_back();
    }
    return text_;
}

std::optional<JsonObject> JsonReader::take_object() {
    JsonObject object{.place = place()};
    const std::string& text = take_text();
    if (!text.starts_with('{')) {
        const bool is_cut = text.empty() && peek() == TextCursor::end;
        report_.error(object.place, is_cut ? "the file is cut off" : "expected a JSON object");
        return std::nullopt;
    }
    object.members.reserve(8);
    MemberCollector collector(object.members);
    if (!nlohmann::json::sax_parse(text, &collector)) {
        const bool is_cut = collector.error_offset >= text.size() && peek() == TextCursor::end;
        report_.error(
            place_after(object.place, std::string_view(text).substr(0, collector.error_offset)),
            (is_cut ? "the file is cut off: " : "invalid JSON: ") + collector.error_text);
        return std::nullopt;
    }
    return object;
}

bool JsonReader::take_array(const std::function<void(JsonObject&)>& each) {
    if (!expect('[', "an array")) {
        return false;
    }
    if (take(']')) {
        return true;
    }
    do {
        if (peek() == ']') {
            report_.error(place(), "invalid JSON: a comma comes before ]");
        } else if (std::optional<JsonObject> object = take_object()) {
            each(*object);
        } else if (peek() != ',' && peek() != ']') {
            return false;
        }
    } while (take(','));
    return expect(']', "a comma or ]");
}

void JsonReader::skip_line() {
    cursor_.take_line(text_);
}

}  // namespace cairn::client::importing
