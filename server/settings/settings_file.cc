#include "server/settings/settings_file.h"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

#include "server/base/printable.h"
#include "server/base/toml.h"

namespace cairn::server {
namespace {

std::string line_of(const toml::source_region& source) {
    return "line " + std::to_string(source.begin.line);
}

// Numbers and booleans as the command line takes them.
std::string text_of(const toml::node& node) {
    if (const auto* text = node.as_string()) {
        return text->get();
    }
    std::ostringstream text;
    text << toml::node_view<const toml::node>(node);
    return text.str();
}

}  // namespace

Expected<std::vector<FileSetting>> read_settings_file(const std::string& path) {
    std::ifstream file(path);
    if (!file || std::filesystem::is_directory(path)) {
        return parse_error(file ? "is a directory" : std::strerror(errno));
    }
    const toml::parse_result parsed = toml::parse(file);
    if (!parsed) {
        return parse_error(line_of(parsed.error().source()) + ": " +
                           printable(parsed.error().description()));
    }
    std::vector<FileSetting> settings;
    for (const auto& [key, node] : parsed.table()) {
        FileSetting setting{std::string(key.str()), {}, line_of(node.source())};
        if (const toml::array* array = node.as_array()) {
            for (const toml::node& element : *array) {
                setting.texts.push_back(text_of(element));
            }
        } else {
            setting.texts.push_back(text_of(node));
        }
        settings.push_back(std::move(setting));
    }
    return settings;
}

}  // namespace cairn::server
