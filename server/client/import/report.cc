#include "server/client/import/report.h"

#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/terminal/output.h"
#include "server/client/values/spool.h"

namespace cairn::client::importing {

std::string InputReport::source() const {
    return path_.empty() ? "standard input" : server::printable(path_);
}

std::string InputReport::place_text(InputPosition place) const {
    const std::string line =
        (path_.empty() ? "line " : source() + ":") + std::to_string(place.line);
    return place.column == 0
               ? line
               : line + (path_.empty() ? ", column " : ":") + std::to_string(place.column);
}

void InputReport::error(InputPosition place, const std::string& text) {
    if (++error_count_ <= errors_shown_max) {
        errors_.push_back(place_text(place) + ": " + text);
    }
}

void InputReport::error(InputPosition place, std::string_view name, const std::string& text) {
    error(place, name.empty() ? text : server::in_quotes(name) + ": " + text);
}

void InputReport::refuse_to_store(InputPosition place, std::string_view name,
                                  const std::string& text) {
    if (purpose_ == Purpose::storing) {
        error(place, name, text);
    }
}

void InputReport::warn(InputPosition place, std::string_view name, const std::string& text) {
    Warning& warning = warnings_[text];
    if (warning.count++ == 0) {
        warning.first = place_text(place) + ": " + server::in_quotes(name);
    }
}

void InputReport::note(InputPosition place, const std::string& text) {
    if (notes_.size() < errors_shown_max) {
        notes_.push_back(place.line == 0 ? text : place_text(place) + ": " + text);
    }
}

std::vector<std::string> InputReport::take_lines() {
    std::vector<std::string> lines = std::exchange(errors_, {});
    const std::map<std::string, Warning> warnings = std::exchange(warnings_, {});
    if (!lines.empty()) {
        if (error_count_ > lines.size()) {
            lines.push_back(fmt::format("and {} more errors", error_count_ - lines.size()));
        }
        return lines;
    }
    lines = std::exchange(notes_, {});
    for (const auto& [text, warning] : warnings) {
        const std::string others =
            warning.count > 1 ? fmt::format(" and {} more", warning.count - 1) : "";
        lines.push_back(fmt::format("warning: {}{}: {}", warning.first, others, text));
    }
    return lines;
}

void print_report(InputReport& report) {
    for (const std::string& line : report.take_lines()) {
        complain(line);
    }
    if (const std::uint64_t count = report.error_count(); count > 0) {
        throw Failure(fmt::format("{} has {} error{}; nothing was imported", report.source(), count,
                                  count == 1 ? "" : "s"));
    }
}

}  // namespace cairn::client::importing
