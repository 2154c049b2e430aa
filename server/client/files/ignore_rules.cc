#include "server/client/files/ignore_rules.h"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include <fnmatch.h>
#include <sys/stat.h>

#include "server/base/printable.h"
#include "server/client/documents/utf16.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

using PathParts = std::span<const std::string>;

// Where the bracket expression that starts at `at` has its "]"; npos if it has none.
std::size_t bracket_end(std::string_view pattern, std::size_t at) {
    ++at;
    at += pattern.substr(at).starts_with('!') || pattern.substr(at).starts_with('^') ? 1U : 0U;
    for (const std::size_t first = at; at < pattern.size(); ++at) {
        if (pattern[at] == ']' && at != first) {
            return at;
        }
        if (pattern[at] == '\\') {
            ++at;
        } else if (pattern.substr(at).starts_with("[:")) {
            const std::size_t end = pattern.find(']', at + 2);
            at =
                end != std::string_view::npos && end > at + 2 && pattern[end - 1] == ':' ? end : at;
        }
    }
    return std::string_view::npos;
}

// Splits at slashes. Empty if the pattern is malformed: git lets such a pattern match nothing.
std::vector<std::string> pattern_parts(std::string_view pattern) {
    std::vector<std::string> parts(1);
    for (std::size_t at = 0; at < pattern.size();) {
        const std::size_t last = pattern[at] == '['    ? bracket_end(pattern, at)
                                 : pattern[at] == '\\' ? at + 1
                                                       : at;
        if (last >= pattern.size()) {
            return {};
        }
        if (pattern[last] == '/') {
            parts.emplace_back();
        } else {
            parts.back() += pattern.substr(at, last + 1 - at);
        }
        at = last + 1;
    }
    for (std::string& part : parts) {
        if (part.size() > 2 && part.find_first_not_of('*') == std::string::npos) {
            part = "**";
        }
    }
    return parts;
}

std::string_view without_trailing_spaces(std::string_view line) {
    std::size_t size = 0;
    for (std::size_t at = 0; at < line.size(); ++at) {
        if (line[at] != ' ') {
            at += line[at] == '\\' ? 1U : 0U;
            size = at + 1;
        }
    }
    return line.substr(0, size);
}

// Only the last "**" has to take more parts after a mismatch, so the time is at most quadratic.
bool matches_parts(PathParts pattern, PathParts path) {
    std::size_t next = 0;
    std::optional<std::pair<std::size_t, std::size_t>> retry;
    for (std::size_t at = 0; at < path.size();) {
        if (next < pattern.size() && pattern[next] == "**") {
            retry = {++next, at};
        } else if (next < pattern.size() &&
                   ::fnmatch(pattern[next].c_str(), path[at].c_str(), 0) == 0) {
            ++next;
            ++at;
        } else if (retry) {
            next = retry->first;
            at = ++retry->second;
        } else {
            return false;
        }
    }
    // A "**" at the end needs at least one part: "a/**" doesn't match "a".
    return next == pattern.size();
}

}  // namespace

std::optional<std::string> pattern_fault(std::string_view line) {
    if (line.starts_with('#')) {
        return "# starts a comment; write \\# for the character";
    }
    line = without_trailing_spaces(line);
    line.remove_prefix(line.starts_with('!') ? 1 : 0);
    line.remove_suffix(line.ends_with('/') ? 1 : 0);
    line.remove_prefix(line.starts_with('/') ? 1 : 0);
    if (line.empty()) {
        return "the pattern is empty; name a file, or write a pattern such as *.key";
    }
    const std::vector<std::string> parts = pattern_parts(line);
    if (parts.empty()) {
        return R"(it has a [ without ], or ends with \; write \[ or \\ for the character)";
    }
    const auto is_no_name = [](const std::string& part) {
        return part.empty() || part == "." || part == "..";
    };
    if (std::ranges::any_of(parts, is_no_name)) {
        return "a pattern is relative to the folder, so leave out ./, ../ and double slashes";
    }
    return std::nullopt;
}

IgnoreRules::IgnoreRules(std::string directory, std::string_view file_name,
                         const std::vector<std::string>& patterns, Faults& faults)
    : directory_(std::move(directory)), file_name_(file_name), faults_(faults) {
    directory_ += directory_.ends_with('/') ? "" : "/";
    for (const std::string& pattern : patterns) {
        add_pattern(pattern, overrides_);
    }
    patterns_in("");
}

void IgnoreRules::add_pattern(std::string_view line, Patterns& patterns) {
    if (line.starts_with('#')) {
        return;
    }
    line = without_trailing_spaces(line);
    Pattern pattern{.parts = {}, .is_negated = line.starts_with('!')};
    line.remove_prefix(pattern.is_negated ? 1 : 0);
    pattern.needs_folder = line.ends_with('/');
    line.remove_suffix(pattern.needs_folder ? 1 : 0);
    const bool is_anchored = line.contains('/');
    line.remove_prefix(line.starts_with('/') ? 1 : 0);
    pattern.parts = pattern_parts(line);
    if (line.empty() || pattern.parts.empty()) {
        return;
    }
    if (!is_anchored) {
        pattern.parts.insert(pattern.parts.begin(), "**");
    }
    patterns.push_back(std::move(pattern));
}

const IgnoreRules::Patterns& IgnoreRules::patterns_in(const std::string& folder) {
    const auto [entry, is_new] = by_folder_.try_emplace(folder);
    Patterns& patterns = entry->second;
    if (!is_new || file_name_.empty()) {
        return patterns;
    }
    const std::string path = directory_ + folder + file_name_;
    struct stat status{};
    if (::lstat(path.c_str(), &status) != 0) {
        return patterns;  // callers report a folder that they can't read
    }
    if (::stat(path.c_str(), &status) != 0 || !S_ISREG(status.st_mode)) {
        faults_.add(server::printable(path) + ": is not a regular file");
        return patterns;
    }
    constexpr std::size_t file_bytes_max = std::size_t{1} << 20U;
    const server::Expected<std::string> text = read_file(path, file_bytes_max);
    if (!text) {
        faults_.add(text.error().text);
        return patterns;
    }
    if (text->contains('\0') || encoding_of(*text) != Encoding::bytes) {
        faults_.add(server::printable(path) + ": is UTF-16 or binary; save it as UTF-8");
        return patterns;
    }
    std::string_view left = *text;
    left.remove_prefix(left.starts_with("\xef\xbb\xbf") ? 3 : 0);
    while (!left.empty()) {
        std::string_view line = left.substr(0, left.find('\n'));
        left.remove_prefix(std::min(line.size() + 1, left.size()));
        line.remove_suffix(line.ends_with('\r') ? 1 : 0);
        add_pattern(line, patterns);
        if (const auto fault = pattern_fault(line); fault && file_name_ == ignore_file_name &&
                                                    !line.starts_with('#') &&
                                                    !without_trailing_spaces(line).empty()) {
            faults_.add(server::printable(path) + ": " + server::in_quotes(line) +
                        " can't match: " + *fault);
        }
    }
    return patterns;
}

bool IgnoreRules::matches_any(std::string_view line, const std::vector<std::string>& paths) {
    Patterns patterns;
    add_pattern(line, patterns);
    return !patterns.empty() && std::ranges::any_of(paths, [&](const std::string& path) {
        std::vector<std::string> parts;
        for (std::size_t at = 0; at < path.size(); at += parts.back().size() + 1) {
            const std::size_t end = path.find('/', at);
            parts.push_back(path.substr(at, end - at));
            if ((end != std::string::npos || !patterns[0].needs_folder) &&
                matches_parts(patterns[0].parts, parts)) {
                return true;
            }
        }
        return false;
    });
}

bool IgnoreRules::excludes(std::string_view rest, bool is_folder) {
    std::vector<std::string> parts;
    std::vector<const Patterns*> by_depth;
    bool is_inside = true;
    for (std::size_t at = 0; at < rest.size(); at += parts.back().size() + 1) {
        const std::size_t end = rest.find('/', at);
        if (is_inside) {
            by_depth.push_back(&patterns_in(std::string(rest.substr(0, at))));
        }
        parts.emplace_back(rest.substr(at, end - at));
        is_inside = is_inside && parts.back() != "..";
        const bool is_part_folder = is_folder || end != std::string_view::npos;
        // The last pattern that matches decides, and a deeper file overrides those above it.
        const auto decide = [&](const Patterns& patterns, std::size_t depth) -> const Pattern* {
            for (auto pattern = patterns.rbegin(); pattern != patterns.rend(); ++pattern) {
                if ((is_part_folder || !pattern->needs_folder) &&
                    matches_parts(pattern->parts, PathParts(parts).subspan(depth))) {
                    return &*pattern;
                }
            }
            return nullptr;
        };
        const Pattern* decisive = decide(overrides_, 0);
        for (std::size_t depth = by_depth.size(); decisive == nullptr && depth > 0; --depth) {
            decisive = decide(*by_depth[depth - 1], depth - 1);
        }
        if ((decisive != nullptr && !decisive->is_negated) ||
            (!file_name_.empty() && parts.back() == ignore_file_name)) {
            return true;
        }
    }
    return false;
}

}  // namespace cairn::client
