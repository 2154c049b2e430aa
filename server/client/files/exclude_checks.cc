#include "server/client/files/exclude_checks.h"

#include <algorithm>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <vector>

#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/client/files/folder_writer.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

namespace fs = std::filesystem;

std::string exclude_options(const std::vector<std::string>& patterns) {
    std::string words;
    for (const std::string& pattern : patterns) {
        words += (words.empty() ? "--exclude " : " --exclude ") + server::shell_word(pattern);
    }
    return server::printable(words);
}

std::string escaped_pattern(std::string_view path) {
    std::string pattern;
    for (const char letter : path) {
        pattern += std::string_view("\\[*?#! ").find(letter) != std::string_view::npos ? "\\" : "";
        pattern += letter;
    }
    return pattern;
}

// The pattern for what `text` names as a path of the shell. Empty unless that is in `directory`.
std::string pattern_for_path(const std::string& directory, const std::string& text) {
    const std::size_t start = text.starts_with('!') ? 1 : 0;
    std::error_code error;  // the paths are empty then
    const auto resolved = [&error](const fs::path& path) {
        return fs::weakly_canonical(fs::absolute(path, error), error);
    };
    // The last part can be a link, which has its own name in the folder.
    const fs::path path = text.substr(start);
    const fs::path inside = (resolved(path.parent_path()) / path.filename())
                                .lexically_relative(resolved(directory))
                                .lexically_normal();
    if (!path.has_parent_path() || inside.empty() || inside == "." || *inside.begin() == "..") {
        return "";
    }
    return text.substr(0, start) + "/" + inside.native();
}

// The items of "*.key,*.log", "*.key *.log" or "*.{key,log}".
std::vector<std::string> listed_patterns(const std::string& text) {
    const std::size_t open = text.find('{');
    const std::size_t close = text.find('}', open);
    const bool has_braces = close != std::string::npos;
    const std::string list = has_braces ? text.substr(open + 1, close - open - 1) : text;
    std::vector<std::string> items;
    for (std::size_t at = 0; at < list.size();) {
        const std::size_t end = std::min(list.find_first_of(",;| \t\r\n", at), list.size());
        if (const std::string item = list.substr(at, end - at); !item.empty()) {
            items.push_back(has_braces ? text.substr(0, open) + item + text.substr(close + 1)
                                       : item);
        }
        at = end + 1;
    }
    return items;
}

// As IgnoreRules::matches_any() takes them.
std::vector<std::string> known_paths(const FolderOptions& options, IgnoreRules& rules,
                                     const StoredValues& values, const FolderFiles& settings) {
    std::vector<std::string> paths;
    for (const auto& [rest, value] : values) {
        paths.push_back(rest);
    }
    if (!options.file.empty()) {
        for (const auto& [rest, bytes] : settings) {
            paths.push_back(rest);
        }
        return paths;
    }
    // A command that needs the whole folder reports it if the folder can't be read.
    if (const auto listing = FolderWriter(options.directory).list(rules)) {
        paths.insert(paths.end(), listing->files.begin(), listing->files.end());
        for (const auto* folders : {&listing->folders, &listing->skipped}) {
            for (const std::string& rest : *folders) {
                paths.push_back(rest + "/");
            }
        }
    }
    return paths;
}

// What else `text` can mean: each reading is a list of patterns.
std::vector<std::vector<std::string>> other_readings(const FolderOptions& options,
                                                     const std::string& text) {
    if (!options.file.empty()) {
        std::string nested = text;
        std::ranges::replace(nested, '.', '/');
        const std::size_t start = text.starts_with(options.prefix) ? options.prefix.size() : 0;
        return {
            {"/" + text.substr(start)}, {escaped_pattern(text)}, {nested}, listed_patterns(text)};
    }
    const std::string& directory = options.directory;
    const std::string as_path = pattern_for_path(directory, text);
    std::string with_slashes = text;
    std::ranges::replace(with_slashes, '\\', '/');
    std::vector<std::string> items = listed_patterns(text);
    for (std::string& item : items) {
        const std::string inside = pattern_for_path(directory, item);
        item = inside.empty() ? item : inside;
    }
    return {{as_path}, {escaped_pattern(as_path)}, {escaped_pattern(text)}, {with_slashes}, items};
}

}  // namespace

std::optional<std::string> exclusion_fault(const std::string& directory,
                                           const std::string& pattern) {
    const std::optional<std::string> fault = pattern_fault(pattern);
    if (!fault) {
        return std::nullopt;
    }
    const std::string as_path = pattern_for_path(directory, pattern);
    return server::in_quotes(pattern, 300) + " can't match: " + *fault +
           (pattern_fault(as_path) ? "" : "; write " + exclude_options({as_path}));
}

void check_exclusions(const FolderOptions& options, IgnoreRules& rules, const StoredValues& values,
                      const FolderFiles& settings) {
    if (options.excluded.empty()) {
        return;
    }
    const std::vector<std::string> paths = known_paths(options, rules, values, settings);
    const auto matches = [&paths](const std::string& pattern) {
        return IgnoreRules::matches_any(pattern, paths);
    };
    bool are_valid = true;
    for (const std::string& pattern : options.excluded) {
        if (matches(pattern)) {
            continue;
        }
        const std::string start =
            "--exclude: " + server::in_quotes(pattern, 300) +
            " matches nothing; it must be one pattern, relative to " +
            server::in_quotes(options.file.empty() ? options.directory : options.prefix, 300) +
            ": write ";
        const auto readings = other_readings(options, pattern);
        const auto meant = std::ranges::find_if(
            readings, [&](const auto& reading) { return std::ranges::any_of(reading, matches); });
        if (meant != readings.end()) {
            complain(start + exclude_options(*meant));
            are_valid = false;
        } else if (const std::string as_path = pattern_for_path(options.directory, pattern);
                   as_path.size() < pattern.size() && !as_path.empty() && options.file.empty()) {
            // It starts with the folder, and would miss the file once that exists.
            complain(start + exclude_options({as_path}));
            are_valid = false;
        }
    }
    if (!are_valid) {
        throw Failure::reported(exit_usage);
    }
}

}  // namespace cairn::client
