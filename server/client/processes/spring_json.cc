#include "server/client/processes/spring_json.h"

#include <algorithm>
#include <cstdlib>
#include <set>
#include <sstream>

#include "server/base/compact_json.h"
#include "server/client/documents/setting.h"

namespace cairn::client {
namespace {

constexpr const char* spring_json_name = "SPRING_APPLICATION_JSON";

// The texts of Spring's properties, by names such as db.hosts[0].
using SpringProperties = std::map<std::string, std::string>;

std::string final_variable(const Variables& variables, const char* name) {
    const auto own = variables.find(name);
    const char* const inherited = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
    return own != variables.end() ? own->second : inherited != nullptr ? inherited : "";
}

// The JSON takes precedence over variables. It only refers to them, so that a start script can
// still change one.
std::string placeholder_for(const std::string& property) {
    return "${" + variable_name(property, VariableStyle::spring) + "}";
}

// Brackets protect the slashes of a key, as in mappings.[/api/**].
std::string dotted_name(std::string_view rest) {
    std::string name;
    bool is_in_brackets = false;
    for (std::size_t at = 0; at < rest.size(); ++at) {
        is_in_brackets = rest[at] == '[' || (is_in_brackets && rest[at] != ']');
        if (rest[at] != '/' || is_in_brackets) {
            name += rest[at];
        } else if (!rest.substr(at + 1).starts_with('[')) {
            name += '.';
        }
    }
    return name;
}

void add_properties(const std::string& name, const DocumentNode& node,
                    SpringProperties& properties) {
    const bool is_table = node.kind == DocumentNode::Kind::table;
    for (std::size_t i = 0; i < node.members.size(); ++i) {
        const DocumentNode::Member& member = node.members[i];
        const std::string key = is_table ? member.key : "[" + std::to_string(i) + "]";
        add_properties(name + (name.empty() || key.starts_with('[') ? key : "." + key),
                       *member.node, properties);
    }
    if (node.members.empty() && !is_table) {
        properties[name] = node.text;
    }
}

// Spring takes a list from one source, so all of its items are returned if one needs the JSON.
SpringProperties inexact_properties(const ValuesByRest& values, const Variables& variables) {
    SpringProperties properties;
    for (const auto& [rest, bytes] : values) {
        Document owner;
        add_properties(dotted_name(rest), read_setting(bytes, owner), properties);
    }
    std::set<std::string> inexact;
    for (auto& [name, text] : properties) {
        const std::string variable = variable_name(name, VariableStyle::spring);
        text = placeholder_for(name);
        // A variable of digits is a property too, so its placeholder would refer to itself.
        if (name != variable && variable != spring_json_name && variables.contains(variable) &&
            variable.find_first_not_of("0123456789") != std::string::npos &&
            name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.[]") !=
                std::string::npos) {
            inexact.insert(property_of(name));
        }
    }
    std::erase_if(properties,
                  [&](const auto& each) { return !inexact.contains(property_of(each.first)); });
    return properties;
}

// Returns the properties that words such as -Ddb.max-pool=5 set.
std::set<std::string> overridden_properties(std::vector<std::string> texts,
                                            const Variables& variables) {
    for (const char* const name :
         {"JAVA_OPTS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"}) {
        texts.push_back(final_variable(variables, name));
    }
    std::set<std::string> properties;
    for (const std::string& text : texts) {
        std::istringstream words(text);
        for (std::string word; words >> word;) {
            word.erase(0, word.find_first_not_of("\"'"));
            if (word.starts_with("-D")) {
                properties.insert(property_of(word.substr(2, word.find('=') - 2)));
            }
        }
    }
    return properties;
}

std::string json_of_properties(const SpringProperties& properties) {
    server::CompactJson json;
    json.open('{');
    for (const auto& [name, text] : properties) {
        json.key(name);
        json.string(text);
    }
    json.close('}');
    return json.take();
}

}  // namespace

void add_spring_json(const ValuesByRest& values, const std::vector<std::string>& command,
                     std::size_t bytes_max, Variables& variables, Faults& faults) {
    SpringProperties exact = inexact_properties(values, variables);
    const auto refuse = [&](const std::string& cause) {
        if (!exact.empty()) {
            faults.add("Spring may miss the keys of a map, because SPRING_APPLICATION_JSON " +
                       cause + "; use cairn export --output");
        }
    };
    std::string given_text = final_variable(variables, spring_json_name);
    given_text = given_text.empty() ? "{}" : given_text;
    Document document;
    if (parse_document(Syntax::json, given_text, &document) ||
        document.root()->kind != DocumentNode::Kind::table) {
        refuse("is set, but is not a JSON object");
        return;
    }
    SpringProperties given;
    add_properties("", *document.root(), given);
    std::set<std::string> overridden = overridden_properties(command, variables);
    for (const auto& [name, text] : given) {
        exact.erase(name);
        if (text != placeholder_for(name)) {  // otherwise it comes from an outer `cairn run`
            overridden.insert(property_of(name));
        }
    }
    std::erase_if(exact,
                  [&](const auto& each) { return overridden.contains(property_of(each.first)); });
    if (exact.empty()) {
        return;
    }
    // The user's part keeps its types.
    std::string text = compact_json(*document.root());
    text.replace(text.size() - 1, 1, text == "{}" ? "" : ",");
    text += json_of_properties(exact).substr(1);
    constexpr std::size_t overhead_bytes = 64;  // the name, and its pointer
    if (text.size() + overhead_bytes > bytes_max) {
        refuse("would be too large");
    } else {
        variables[spring_json_name] = std::move(text);
    }
}

}  // namespace cairn::client
