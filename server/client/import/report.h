// What an import prints to standard error: errors with their place, and warnings.
// For the main thread. All texts must be printable.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::client::importing {

// Both count from 1. Column 0: the line says enough.
struct InputPosition {
    std::uint64_t line = 1;
    std::uint64_t column = 0;
};

// Collects errors and warnings in bounded memory.
class InputReport {
 public:
    static constexpr std::size_t errors_shown_max = 100;

    // A file is inspected to find its format, or to use it as a template.
    enum class Purpose : std::uint8_t { inspecting, storing };

    // An empty `path` is standard input.
    explicit InputReport(std::string path = {}, Purpose purpose = Purpose::inspecting)
        : path_(std::move(path)), purpose_(purpose) {}

    const std::string& path() const { return path_; }
    // "app.env" or "standard input".
    std::string source() const;
    // "app.env:3" or "line 3", with the column if it has one.
    std::string place_text(InputPosition place) const;

    void error(InputPosition place, const std::string& text);
    // About the value `name`.
    void error(InputPosition place, std::string_view name, const std::string& text);
    // The setting can be read, but not as its author meant it. That is an error only for storing.
    void refuse_to_store(InputPosition place, std::string_view name, const std::string& text);
    // Names only the first value for each `text`, which must be one of a few, and counts the
    // others.
    void warn(InputPosition place, std::string_view name, const std::string& text);
    // Keeps only the first errors_shown_max. Line 0 stands for the whole file.
    void note(InputPosition place, const std::string& text);

    std::uint64_t error_count() const { return error_count_; }
    // The first errors; without any, the notes and warnings. Forgets what it returns.
    std::vector<std::string> take_lines();

 private:
    struct Warning {
        std::string first;
        std::uint64_t count = 0;
    };

    std::string path_;
    Purpose purpose_;
    std::vector<std::string> errors_;
    std::uint64_t error_count_ = 0;
    std::vector<std::string> notes_;
    std::map<std::string, Warning> warnings_;
};

// Prints take_lines(). Throws Failure if there are errors.
void print_report(InputReport& report);

}  // namespace cairn::client::importing
