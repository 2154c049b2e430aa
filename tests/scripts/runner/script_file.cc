#include "tests/scripts/runner/script_file.h"

#include <algorithm>
#include <utility>

#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {

Script parse_script(const std::string& path, std::string_view text) {
    Script script;
    Lines pending;  // comments and empty lines; the next line decides what they belong to
    std::size_t number = 0;
    for (std::string& line : split_lines(text)) {
        const std::string place = path + ":" + std::to_string(++number) + ": ";
        if (line.empty() || line.starts_with('#')) {
            pending.push_back(std::move(line));
        } else if (line == "|" || line.starts_with("| ")) {
            if (script.steps.empty() || !pending.empty() || !script.steps.back().output.empty()) {
                throw ScriptError(place + "input must directly follow its command");
            }
            script.steps.back().input.push_back(line.erase(0, 2));
        } else if (line.starts_with("  ")) {
            if (script.steps.empty() || pending != Lines(pending.size())) {
                throw ScriptError(place + "output must follow its command, without a comment");
            }
            Lines& output = script.steps.back().output;
            output.resize(output.size() + std::exchange(pending, {}).size());
            output.push_back(line.substr(2));
        } else if (line.find_first_of(" \t|") == 0) {
            throw ScriptError(place + "input begins with \"| \", and output with two spaces");
        } else {
            script.steps.push_back({std::exchange(pending, {}), number, std::move(line), {}, {}});
        }
    }
    script.ending = std::move(pending);
    return script;
}

std::string script_text(const Script& script) {
    std::string text;
    const auto add = [&text](const Lines& lines, std::string_view start, std::string_view empty) {
        for (const std::string& line : lines) {
            text.append(line.empty() ? empty : start).append(line).append("\n");
        }
    };
    for (const Step& step : script.steps) {
        add(step.preamble, "", "");
        text += step.command + "\n";
        add(step.input, "| ", "|");
        add(step.output, "  ", "");
    }
    add(script.ending, "", "");
    return text;
}

Lines as_expectation(Lines output) {
    if (!output.empty() && output.back().empty()) {
        output.back() = "<EMPTY>";
    }
    return output;
}

std::string difference(const std::string& path, const Step& step, const Lines& actual) {
    constexpr std::size_t shown_max = 40;
    const Lines& expected = step.output;
    const std::size_t shorter = std::min(expected.size(), actual.size());
    std::size_t head = 0;
    while (head < shorter && expected[head] == actual[head]) {
        ++head;
    }
    std::size_t tail = 0;
    while (head + tail < shorter &&
           expected[expected.size() - 1 - tail] == actual[actual.size() - 1 - tail]) {
        ++tail;
    }
    const std::size_t line_number = step.line_number + step.input.size() + 1 + head;
    std::string text = path + ":" + std::to_string(line_number) + ": " + step.command + "\n";
    const auto add = [&](const Lines& lines, const std::string& sign) {
        const std::size_t count = lines.size() - tail - head;
        for (std::size_t at = 0; at < std::min(count, shown_max); ++at) {
            text += sign + lines[head + at] + "\n";
        }
        if (count > shown_max) {
            text += sign + "(and " + std::to_string(count - shown_max) + " more lines)\n";
        }
    };
    add(expected, "- ");
    add(actual, "+ ");
    return text;
}

}  // namespace cairn::scripts
