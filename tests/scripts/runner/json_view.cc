#include "tests/scripts/runner/json_view.h"

#include <utility>

#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

bool is_list_of_objects(const Json& json) {
    return json.is_array() && !json.empty() && json.front().is_object();
}

void add_word(std::string& line, const std::string& word) {
    line.append(line.empty() ? "" : " ").append(word);
}

// Removes ".NAME" from the beginning of the path, and returns NAME.
std::string take_member(std::string_view& path) {
    path.remove_prefix(1);
    std::string member(path.substr(0, path.find('.')));
    path.remove_prefix(member.size());
    return member;
}

}  // namespace

std::string quoted_if_needed(std::string_view bytes) {
    std::string text = spell(bytes);
    const bool is_other_type = text == "true" || text == "false" || text == "null" ||
                               text.find_first_not_of("0123456789+-.eE") == std::string::npos;
    // Names such as "e" and "." look like no number.
    const bool is_word = text.find_first_of(" \"={}[]") == std::string::npos &&
                         (!is_other_type || text == "e" || text == ".");
    return is_word ? text : '"' + text + '"';
}

std::string inline_view(const Json& json) {
    if (json.is_string()) {
        return quoted_if_needed(json.get_ref<const std::string&>());
    }
    if (json.is_object()) {
        return "{" + members_view(json) + "}";
    }
    if (json.is_number_unsigned()) {
        return std::to_string(json.get<std::uint64_t>());
    }
    if (!json.is_array()) {
        return json.dump();
    }
    std::string text;
    for (const Json& element : json) {
        add_word(text, inline_view(element));
    }
    return "[" + text + "]";
}

std::string members_view(const Json& object) {
    std::string text;
    for (const auto& [key, member] : object.get_ref<const Json::object_t&>()) {
        add_word(text, quoted_if_needed(key) + "=" + inline_view(member));
    }
    return text;
}

Lines block_view(const std::string& head, const Json& json) {
    Lines lines{head};
    if (!json.is_object()) {
        add_word(lines.front(), inline_view(json));
        return lines;
    }
    for (const auto& [key, member] : json.get_ref<const Json::object_t&>()) {
        if (!is_list_of_objects(member)) {
            add_word(lines.front(), quoted_if_needed(key) + "=" + inline_view(member));
            continue;
        }
        lines.push_back(key + ":");
        for (const Json& element : member) {
            const bool has_members = element.is_object() && !element.empty();
            lines.push_back("  " + (has_members ? members_view(element) : inline_view(element)));
        }
    }
    return lines;
}

Json selected(const Json& json, const std::vector<std::string>& paths) {
    if (paths.empty() || !json.is_structured()) {
        return json;
    }
    Json result = json.is_array() ? Json::array() : Json::object();
    if (json.is_array()) {
        for (const Json& element : json) {
            result.push_back(selected(element, paths));
        }
        return result;
    }
    for (const auto& [key, member] : json.get_ref<const Json::object_t&>()) {
        std::vector<std::string> below;
        bool is_whole = false;
        for (std::string_view path : paths) {
            if (take_member(path) == key) {
                is_whole = is_whole || path.empty();
                below.emplace_back(path);
            }
        }
        if (!below.empty()) {
            result[key] = is_whole ? member : selected(member, below);
        }
    }
    return result;
}

std::string text_at(const Json& json, std::string_view path) {
    const Json* place = &json;
    for (std::string_view rest = path; !rest.empty();) {
        const std::string member = take_member(rest);
        const bool is_position =
            !member.empty() && member.find_first_not_of("0123456789") == std::string::npos;
        if (place->is_array() && is_position && std::stoul(member) < place->size()) {
            place = &place->at(std::stoul(member));
        } else if (place->is_object() && place->contains(member)) {
            place = &place->at(member);
        } else {
            throw ScriptError("the last response has no " + std::string(path));
        }
    }
    return place->is_string() ? place->get_ref<const std::string&>() : place->dump();
}

}  // namespace cairn::scripts
