#include "server/client/import/detection.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <initializer_list>
#include <map>

#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/predicate.hpp>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "server/base/nearest_word.h"
#include "server/base/printable.h"
#include "server/client/import/decoding.h"
#include "server/client/import/entry_file.h"
#include "server/client/import/export_signs.h"
#include "server/client/import/input.h"
#include "server/client/import/json_reader.h"
#include "server/client/terminal/output.h"

namespace cairn::client::importing {
namespace {

constexpr std::string_view whole_file_advice =
    "for nested settings, add --format json, yaml or toml; to store a file as one value, use cairn "
    "set NAME --file FILE, or for a folder of files "
    "cairn sync DIR PREFIX";

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> words) {
    return std::ranges::find(words, word) != words.end();
}

[[noreturn]] void refuse_application_file(const InputReport& report, std::string_view kind) {
    throw Failure(fmt::format(
        "{} looks like an application's {} file, not like an export; {}{}", report.source(), kind,
        kind.ends_with("INI") ? "INI isn't supported; " : "", whole_file_advice));
}

// The guess can be wrong, and `message` is then a value.
std::string error_message_text(std::string_view message) {
    const std::string text = "is an error message, not an export";
    return is_screen(STDERR_FILENO) ? text + ": " + server::printable(message) : text;
}

// `key` is in lower case. Both texts are JSON.
void refuse_other_response(std::string_view key, std::string_view value,
                           const InputReport& report) {
    if (is_one_of(key, {"\"error\"", "\"errors\"", "\"errorcode\"", "\"detail\""})) {
        constexpr std::size_t shown_bytes_max = 300;
        throw Failure(fmt::format("{} {}; if it has settings, add --format json", report.source(),
                                  error_message_text(value.substr(0, shown_bytes_max))));
    }
    if (is_one_of(key, {"\"cluster_id\"", "\"raft_term\""}) ||
        (key == "\"status\"" && value.contains("\"cluster_id\""))) {
        throw Failure(report.source() +
                      " is the output of another etcd command; use etcdctl get -w json");
    }
    if (key == "\"action\"" && value == "\"get\"") {
        throw Failure(report.source() +
                      " is a response of etcd's v2 API; use etcdctl get -w json with the v3 API");
    }
}

// Goes by the members of the first object, as far as that is valid. `is_suspect` is the result
// of resembles_export().
Format json_format(const Spool& text, bool is_suspect, const InputReport& report) {
    constexpr int members_max = 32;
    InputReport ignored;
    JsonReader json(text, ignored);
    const bool is_array = json.take('[');
    if (is_array && (json.peek() == ']' || json.peek() == TextCursor::end)) {
        return Format::consul;
    }
    if (!json.take('{')) {
        refuse_application_file(report, "JSON, TOML or INI");
    }
    bool has_name = false;
    bool has_value = false;
    bool has_code = false;
    int count = 0;
    do {
        const std::string key = boost::to_lower_copy(json.take_text());
        if (!json.take(':')) {
            break;
        }
        if (!is_array && (key == "\"kvs\"" || (key == "\"header\"" && json.peek() == '{'))) {
            if (key == "\"kvs\"") {
                return Format::etcd;
            }
            const std::string& header = json.take_text();
            if (header.contains("\"revision\"") || header.contains("\"cluster_id\"")) {
                return Format::etcd;
            }
            continue;
        }
        if (is_array && key == "\"key\"") {
            return format_of_list(text);
        }
        has_name = has_name || is_one_of(key, {"\"name\"", "\"name_base64\""});
        has_value = has_value || is_one_of(key, {"\"value_base64\"", "\"index\""}) ||
                    !server::nearest_word(key.substr(0, 20), {"\"value\""}).empty();
        if (const std::string& value = json.take_text(); !has_name) {
            // gRPC gateways write "code" and "message".
            refuse_other_response(has_code && key == "\"message\"" ? "\"error\"" : key, value,
                                  report);
            has_code = has_code || key == "\"code\"";
        }
    } while (++count < members_max && json.take(','));
    // The errors of the reader help more with a line of an export that has a mistake.
    const bool is_broken = count < members_max && !json.take('}');

    if ((is_suspect && !is_array) || (has_name && (has_value || count == 1)) ||
        (!is_array && (is_broken || json.peek() == '{'))) {
        return is_array ? format_of_list(text) : Format::cairn;
    }
    refuse_application_file(report, "JSON");
}

// As after a copy from a web page, or when a program's warnings went into its output.
void refuse_text_before_json(const Spool& text, const InputReport& report) {
    constexpr std::uint64_t lines_max = 10;
    TextCursor cursor(text);
    std::string line;
    for (InputPosition place; place.line <= lines_max && cursor.take_line(line); ++place.line) {
        if (line.starts_with("{\"") || line.starts_with("[{") || line == "{" || line == "[") {
            throw Failure(report.place_text(place) +
                          ": JSON starts here, and can't have comments or other text before it");
        }
        if (line.contains('=')) {  // the JSON would be in a value
            return;
        }
    }
}

// Goes by the first line that isn't empty. Any line is valid in Java properties, so these would
// become values. `may_be_properties`: the user or the name of the file says so.
void refuse_other_output(const Spool& text, bool may_be_properties, const InputReport& report) {
    TextCursor cursor(text);
    std::string line;
    while (cursor.take_line(line) && without_indent(line).empty()) {
    }
    constexpr std::size_t shown_bytes_max = 200;
    const std::string_view start = without_indent(line).substr(0, shown_bytes_max);
    const std::string lower = boost::to_lower_copy(std::string(start));
    const auto starts_with_any = [&lower](std::initializer_list<std::string_view> texts) {
        return std::ranges::any_of(texts, [&](auto text) { return lower.starts_with(text); });
    };
    std::string meaning;
    if (starts_with_any({"<!doctype html", "<html"})) {
        meaning = "is an HTML page, such as an error or a login page, not an export";
    } else if (starts_with_any({"<?xml"})) {
        refuse_application_file(report, "XML");
    } else if (starts_with_any({"http/1.1 ", "http/1.0 ", "http/2 "})) {
        meaning = "starts with HTTP headers; run curl without -i";
    } else if (starts_with_any({"\"clusterid\" : "})) {
        meaning = "is the output of etcdctl -w fields; use etcdctl get -w json";
    } else if (starts_with_any({"+---"})) {
        meaning = "is a table, not an export; for etcd, use etcdctl get -w json";
    } else if (!may_be_properties &&
               (start.starts_with("Error: ") ||
                starts_with_any({"error! ", "curl: (", "cairn: ", "error querying consul"}))) {
        meaning = error_message_text(start);
    } else if (!may_be_properties && lower.size() > 1 && lower[0] == '/' && lower[1] != '/' &&
               lower[1] != '*' && line.find_first_of("=: \t") == std::string::npos) {
        meaning =
            "is not an export: it looks like the plain output of etcdctl get, which doesn't "
            "show where a value ends; add -w json to etcdctl get";
    } else {
        return;
    }
    throw Failure(report.source() + " " + meaning);
}

// What the lines of a file show of its format.
struct Signs {
    bool has_export = false;
    bool has_quotes = false;
    bool has_other_name = false;  // one that isn't in upper case
    bool has_dotted_name = false;
    bool has_java_comment = false;
    bool has_colon = false;             // after a name
    std::string_view application_kind;  // empty: none
    std::uint64_t assignment_count = 0;
    std::uint64_t other_count = 0;  // of lines that aren't comments either
    bool starts_with_lone_name = false;

    bool suggests_env() const {
        return !has_dotted_name && !has_java_comment &&
               (has_export || (assignment_count > 0 && !has_other_name && !has_colon));
    }
    bool suggests_properties() const {
        return (has_dotted_name || has_java_comment) && !has_export && !has_quotes;
    }
};

// Returns the value; empty if the line isn't an assignment.
std::string_view note_assignment(std::string_view line, Signs& signs) {
    const bool is_exported = line.starts_with("export ");
    line = without_indent(line.substr(is_exported ? line.find(' ') : 0));
    const std::string_view name = line.substr(0, line.find_first_of("=: \t"));
    const std::string_view rest = without_indent(line.substr(name.size()));
    if (name.empty() || !(rest.starts_with('=') || rest.starts_with(':'))) {
        if (signs.other_count++ == 0 && signs.assignment_count == 0) {
            signs.starts_with_lone_name = rest.empty();
        }
        return {};
    }
    ++signs.assignment_count;
    const bool is_upper_case =
        name.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == std::string_view::npos;
    signs.has_export = signs.has_export || is_exported;
    signs.has_other_name = signs.has_other_name || !is_upper_case;
    signs.has_dotted_name = signs.has_dotted_name || name.contains('.');
    signs.has_colon = signs.has_colon || rest.starts_with(':');
    return without_indent(rest.substr(1));
}

Signs signs_of(const Spool& text) {
    Signs signs;
    TextCursor cursor(text);
    char open_quote = '\0';
    bool is_continued = false;
    bool is_after_heading = false;  // "name:" without a value in its line
    for (std::string whole; signs.application_kind.empty() && cursor.take_line(whole);) {
        std::string_view line = without_indent(whole);
        const bool is_indented = line.size() < whole.size();
        line = line.substr(0, line.find_last_not_of(" \t") + 1);
        if (open_quote != '\0' || is_continued) {
            open_quote = line.contains(open_quote) ? '\0' : open_quote;
            is_continued = line.ends_with('\\');
        } else if (line.empty() || line.starts_with('#')) {
            continue;
        } else if (line.starts_with('!')) {
            signs.has_java_comment = true;
        } else if (line.starts_with('[') && line.ends_with(']')) {
            signs.application_kind = "TOML or INI";
        } else if (line.starts_with('<')) {
            signs.application_kind = "XML";
        } else if (line == "---" || line.starts_with("- ") || (is_after_heading && is_indented)) {
            signs.application_kind = "YAML";
        } else {
            const std::string_view value = note_assignment(line, signs);
            if (value.starts_with('"') || value.starts_with('\'')) {
                signs.has_quotes = true;
                open_quote = value.find(value[0], 1) == std::string_view::npos ? value[0] : '\0';
            }
            is_continued = line.ends_with('\\');
            is_after_heading = (line.ends_with(':') && value.empty()) || line.ends_with(": |") ||
                               line.ends_with(": |-") || line.ends_with(": >") ||
                               line.ends_with(": >-");
        }
    }
    return signs;
}

// The first line where the two formats disagree; none if both give the same values.
std::optional<InputPosition> first_difference(const Spool& text) {
    InputReport errors;
    Spool as_env;
    read_env(text, [&as_env](const Entry& entry) { append_entry(entry, as_env); }, errors);
    SpoolReader reader(as_env);
    std::optional<InputPosition> difference;
    const auto compare = [&](const Entry& entry) {
        const std::optional<Entry> other = take_entry(reader);
        if (!difference && (!other || other->name != entry.name || other->value != entry.value)) {
            difference = other && other->place.line < entry.place.line ? other->place : entry.place;
        }
    };
    read_properties(text, compare, errors);
    if (const std::optional<Entry> other = take_entry(reader); other && !difference) {
        return other->place;
    }
    return difference || errors.error_count() == 0 ? difference : InputPosition{};
}

Detected line_format(const Spool& text, const InputReport& report) {
    const Signs signs = signs_of(text);
    if (!signs.application_kind.empty()) {
        refuse_application_file(report, signs.application_kind);
    }
    // Such a file isn't valid as .env, and nearly any text is valid as properties.
    if (!signs.suggests_env() &&
        (signs.starts_with_lone_name || signs.other_count > signs.assignment_count)) {
        throw Failure(fmt::format(
            "{} is not an export of Cairn, Consul or etcd, and has lines that aren't NAME=VALUE; "
            "for the output of etcdctl get, add -w json to that command; for Java properties, add "
            "--format properties; {}",
            report.source(), whole_file_advice));
    }
    if (signs.has_colon && !signs.suggests_env() && !signs.suggests_properties()) {
        throw Failure(fmt::format(
            "{} could be YAML or Java properties; for properties, add --format properties; {}",
            report.source(), whole_file_advice));
    }
    const std::optional<InputPosition> difference = first_difference(text);
    if (signs.suggests_properties()) {
        return {Format::properties,
                difference ? "reading Java properties; for a .env file, add --format env" : ""};
    }
    if (signs.suggests_env() || !difference) {
        return {Format::env,
                difference && !signs.has_export
                    ? "reading a .env file; for Java properties, add --format properties"
                    : ""};
    }
    throw Failure(fmt::format(
        "{}: this line means one thing in a .env file and another in Java properties; add --format "
        "env or --format properties; {}",
        report.place_text(*difference), whole_file_advice));
}

// Returns nullopt if the text isn't valid in the format.
std::optional<std::map<std::string, std::string>> settings_as(Format format, const Spool& text) {
    std::map<std::string, std::string> settings;
    InputReport errors;
    Document document;
    read_all_settings(
        format, text, document,
        [&](Entry& entry) { settings[entry.name] = std::move(entry.value); }, errors);
    return errors.error_count() == 0 ? std::optional(std::move(settings)) : std::nullopt;
}

// Returns nullopt if the text may be something else, such as the response of a failed download.
std::optional<Format> nested_format(const Spool& text) {
    const auto is_of_error = [](const auto& setting) {
        return is_one_of(boost::to_lower_copy(setting.first.substr(0, setting.first.find('/'))),
                         {"message", "error", "errors", "errorcode", "detail"});
    };
    InputReport ignored;
    const int first = JsonReader(text, ignored).peek();
    if (first == '{' || (first == '/' && settings_as(Format::json, text))) {
        const auto settings =
            resembles_export(text) ? std::nullopt : settings_as(Format::json, text);
        return settings && std::ranges::none_of(*settings, is_of_error)
                   ? std::optional(Format::json)
                   : std::nullopt;
    }
    const Signs signs = signs_of(text);
    if (signs.application_kind == "YAML") {
        return Format::yaml;
    }
    if (signs.application_kind.starts_with("TOML") && settings_as(Format::toml, text)) {
        return Format::toml;
    }
    if (!signs.has_colon || signs.suggests_properties()) {
        return std::nullopt;
    }
    // Flat YAML is also valid as properties, and so is a line such as "404: Not Found".
    const auto settings = settings_as(Format::yaml, text);
    const bool is_clear =
        settings && !settings->empty() && settings == settings_as(Format::properties, text) &&
        (settings->size() > 1 || !settings->begin()->second.contains(' ')) &&
        std::isdigit(static_cast<unsigned char>(settings->rbegin()->first[0])) == 0;
    return is_clear ? std::optional(Format::yaml) : std::nullopt;
}

// Whether `cairn import` would take values from the text, which starts with a JSON object.
bool is_valid_export(const Spool& text) {
    if (!resembles_export(text)) {
        return false;
    }
    const auto is_valid = [&text](const auto& read) {
        InputReport errors;
        read(text, [](Entry& /*entry*/) {}, errors);
        return errors.error_count() == 0;
    };
    return is_valid(read_cairn) || is_valid(read_etcd);
}

}  // namespace

std::optional<Format> named_format(std::string_view named, std::string_view path) {
    constexpr std::array<std::string_view, 8> names{"cairn",      "consul", "etcd", "env",
                                                    "properties", "json",   "yaml", "toml"};
    const std::string extension = extension_of(path);
    if (named.empty() && is_one_of(extension, {".env", ".properties", ".json", ".jsonc", ".yaml",
                                               ".yml", ".toml"})) {
        named = extension == ".yml"     ? "yaml"
                : extension == ".jsonc" ? "json"
                                        : std::string_view(extension).substr(1);
    }
    if (named.empty()) {
        return boost::istarts_with(path.substr(path.rfind('/') + 1), ".env.")
                   ? std::optional(Format::env)
                   : std::nullopt;
    }
    return static_cast<Format>(std::ranges::find(names, named) - names.begin());
}

Detected detect_settings_format(std::string_view named, const Spool& text,
                                const InputReport& report) {
    const std::string extension = extension_of(report.path());
    // An export of ours can have any names, even those of an error response, but has several lines.
    if (named.empty() && extension == ".json" && SpoolReader(text).ahead(2).starts_with("{\n") &&
        !is_valid_export(text)) {
        return {Format::json};
    }
    if (!named_format(named, report.path()) && extension != ".ini" &&
        text.size_bytes() <= document_bytes_max()) {
        refuse_other_output(text, false, report);
        if (const std::optional<Format> format = nested_format(text)) {
            return {*format};
        }
    }
    return detect_format(named, text, report);
}

Detected detect_format(std::string_view named, const Spool& text, const InputReport& report) {
    const std::optional<Format> by_name = named_format(named, report.path());
    const std::string extension = extension_of(report.path());
    const std::optional<Syntax> syntax = syntax_of_extension(extension);
    InputReport ignored;
    const int first = JsonReader(text, ignored).peek();
    const bool is_json = first == '{' || first == '[';
    if (!is_json) {  // JSON can be one line of any length
        refuse_other_output(
            text, named == "properties" || named == "yaml" || extension == ".properties", report);
    }
    if (named == "json" && first == '[' && resembles_export(text) &&
        format_of_list(text) == Format::pairs) {
        return {Format::pairs};
    }
    if (by_name && !named.empty()) {
        if (first == '{' && named == "properties") {
            refuse_application_file(report, "JSON");
        }
        return {*by_name};
    }
    if (first == TextCursor::end) {
        return {.is_empty = true};
    }
    if (extension == ".ini") {
        throw Failure(report.source() +
                      ": INI isn't supported; convert the file to TOML or YAML, or store it as one "
                      "value with cairn set NAME --file FILE");
    }
    if (extension == ".jsonc" || (by_name && syntax && !resembles_export(text))) {
        return {*by_name};
    }
    if (is_json) {
        return {.format = json_format(text, syntax.has_value(), report),
                .may_be_settings = syntax && first == '{'};
    }
    if (extension == ".xml") {
        refuse_application_file(report, extension);
    }
    if (by_name && !syntax) {
        return {*by_name};
    }
    refuse_text_before_json(text, report);
    if (is_one_of(extension, {".ndjson", ".jsonl", ".json"})) {
        return {Format::cairn};
    }
    return line_format(text, report);
}

}  // namespace cairn::client::importing
