// What is wrong with a file: errors with their place, and warnings.
// For one thread. All texts must be printable.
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

    // An empty `path` is standard input. With `may_show_values`, only a person sees the errors.
    explicit InputReport(std::string path = {}, Purpose purpose = Purpose::inspecting,
                         bool may_show_values = false)
        : path_(std::move(path)), purpose_(purpose), may_show_values_(may_show_values) {}

    bool may_show_values() const { return may_show_values_; }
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
    bool may_show_values_;
    std::vector<std::string> errors_;
    std::uint64_t error_count_ = 0;
    std::vector<std::string> notes_;
    std::map<std::string, Warning> warnings_;
};

}  // namespace cairn::client::importing
