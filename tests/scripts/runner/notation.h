// How a script spells bytes, ranges and variables; tests/scripts/README.md describes it.
//
// Pure functions, any thread. They throw ScriptError.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::scripts {

using Lines = std::vector<std::string>;
using Variables = std::map<std::string, std::string, std::less<>>;

// Without the line ends. Text after the last one is a line too.
Lines split_lines(std::string_view text);
std::string replaced(std::string text, std::string_view old, std::string_view with);

// Splits at spaces outside of quotes, and removes the quotes. With `has_json`, a word that begins
// with { or [ is moved to `json` with the rest of the line, unchanged.
struct Words {
    std::vector<std::string> words;
    std::string json;
};
Words split_words(std::string_view line, bool has_json);

// One copy of the text for each number of its ranges, such as <00..99>. Without a range, one copy.
Lines expand_ranges(std::string_view text);

// Replaces variables and markers. An unknown variable is an error if `is_strict`, and otherwise
// stays as it is.
std::string expand(std::string_view text, const Variables& variables, bool is_strict);

// Printable text that expand() turns into these bytes.
std::string spell(std::string_view bytes);
// The same for each line. A last line without a line end gets <NOEOL>.
Lines spell_lines(std::string_view bytes);

// Shortens runs of lines, or of groups of lines, whose numbers change in constant steps. The lines
// that remain determine those that are left out.
Lines fold(const Lines& lines);

}  // namespace cairn::scripts
