// The text of a script: its commands, and the output that it expects. Pure functions, any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "tests/scripts/runner/notation.h"

namespace cairn::scripts {

struct Step {
    Lines preamble;               // the comments and empty lines before the command
    std::size_t line_number = 0;  // of the command, from 1
    std::string command;
    Lines input;   // without their "| "
    Lines output;  // without their indentation
};

struct Script {
    std::vector<Step> steps;
    Lines ending;  // the comments after the last step
};

// Throws ScriptError, whose text begins with `path` and the line.
Script parse_script(const std::string& path, std::string_view text);
std::string script_text(const Script& script);

// Returns the lines as parse_script() would read them back: an empty one at the end is <EMPTY>.
Lines as_expectation(Lines output);

// Names the place and the command, and shows the lines that differ.
std::string difference(const std::string& path, const Step& step, const Lines& actual);

}  // namespace cairn::scripts
