#include <algorithm>
#include <array>
#include <cctype>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/expected.h"
#include "server/client/import/decoding.h"
#include "server/client/import/formats.h"

namespace cairn::client::importing {
namespace {

// How many bytes at the front can be a name. Invisible characters and punctuation can't.
std::size_t env_name_bytes(std::string_view text) {
    std::size_t size = 0;
    while (size < text.size()) {
        const fsm::DecodedCharacter character = fsm::decode_utf8(text.substr(size));
        const char32_t code = character.code_point;
        const bool is_allowed =
            code < 0x80 ? std::isalnum(static_cast<int>(code)) != 0 ||
                              std::string_view("_.-/[]").find(text[size]) != std::string_view::npos
                        : code >= 0xc0 && (code < 0x2000 || code > 0x3000) && code != 0xfeff;
        if (!character.valid || !is_allowed) {
            break;
        }
        size += character.size_bytes;
    }
    return size;
}

// Whether Compose or a shell would replace something at the front of `text`.
bool starts_expansion(std::string_view text) {
    return text.size() >= 2 && text[0] == '$' &&
           (std::isalnum(static_cast<unsigned char>(text[1])) != 0 ||
            std::string_view("_{($").find(text[1]) != std::string_view::npos);
}

// What a backslash and `letter` stand for within `quote`. 0: themselves.
char env_escape(char quote, char letter) {
    constexpr std::string_view letters = "abfnrtv\\$";
    constexpr std::string_view meanings = "\a\b\f\n\r\t\v\\$";
    const std::size_t found = letters.find(letter);
    return letter == quote                                   ? quote
           : quote == '"' && found != std::string_view::npos ? meanings[found]
                                                             : '\0';
}

// The warnings are for lines that Compose, godotenv, python-dotenv, npm's dotenv and Node.js don't
// all read the same way. A shell counts only for lines with `export`.
constexpr const char* expansion_warning =
    "$ is stored as it is written, not expanded; single quotes around the value turn this warning "
    "off";
constexpr const char* hash_warning =
    ".env parsers disagree on whether this # starts a comment; put the value in quotes";
constexpr const char* escape_warning =
    R"(.env parsers disagree on backslashes in double quotes; here \t, \", \\ and the like are )"
    "escapes; put the value in single quotes";
constexpr const char* path_warning =
    R"(\n in double quotes is a line break; put a Windows path in single quotes)";
constexpr const char* single_escape_warning =
    R"(.env parsers disagree on \' and \\ in single quotes; here \' is a quote, and \\ stays)";
constexpr const char* last_backslash_warning =
    "the backslash before the closing quote is part of the value; for Docker Compose it is an "
    "escape";
constexpr const char* backtick_warning =
    "the backticks are part of the value; for Node.js they are quotes, and a shell runs a command";
constexpr const char* colon_warning =
    "NAME: VALUE is read as NAME=VALUE; some .env parsers skip such a line";
constexpr const char* space_warning =
    "an invisible space at the start or end is part of the value; some .env parsers remove it";
constexpr const char* shell_warning =
    "a shell would read this line differently; write export NAME='VALUE'";

bool has_odd_space_at_edge(std::string_view text) {
    return std::ranges::any_of(std::array<std::string_view, 4>{"\v", "\u00a0", "\u202f", "\u3000"},
                               [text](std::string_view space) {
                                   return text.starts_with(space) || text.ends_with(space);
                               });
}

bool is_comment_or_empty(std::string_view text) {
    text = without_indent(text);
    return text.empty() || text.front() == '#';
}

class EnvReader {
 public:
    EnvReader(const Spool& text, InputReport& report) : cursor_(text), report_(report) {}

    void read(const EntrySink& sink);

 private:
    // These take from `rest_`.
    server::Expected<> take_assignment(Entry& entry);
    server::Expected<> take_quoted(std::string& value);
    server::Expected<> take_to_closing_quote(std::string& value);
    void take_unquoted(std::string& value);
    // Takes a backslash and the character after it.
    void take_escape(char quote, std::string& value);
    void warn_if(bool condition, const char* warning);
    bool take_line() {
        line_offset_ = cursor_.offset();
        return cursor_.take_line(line_);
    }
    // `part` is in `line_`.
    TextSpan span_of(std::string_view part) const {
        const std::size_t begin =
            line_offset_ + static_cast<std::size_t>(part.data() - line_.data());
        return TextSpan::of(begin, begin + part.size());
    }

    TextCursor cursor_;
    InputReport& report_;
    std::string line_;
    std::string_view rest_;  // of `line_`
    std::uint64_t line_offset_ = 0;
    // These describe the current assignment.
    TextSpan value_span_;
    std::uint64_t start_line_ = 0;
    bool is_exported_ = false;
    std::vector<const char*> warnings_;
};

void EnvReader::read(const EntrySink& sink) {
    for (InputPosition place = cursor_.place(); take_line(); place = cursor_.place()) {
        rest_ = without_indent(line_);
        if (rest_.empty() || rest_.front() == '#') {
            continue;
        }
        Entry entry{.place = {place.line}, .name_offset = span_of(rest_).begin};
        start_line_ = place.line;
        is_exported_ = false;
        warnings_.clear();
        const bool is_utf8 = fsm::is_valid_utf8(rest_);
        server::Expected<> taken = take_assignment(entry);
        if (taken ? !fsm::is_valid_utf8(entry.value) : !is_utf8) {
            taken = server::Error::invalid("the text is not UTF-8; save the file as UTF-8");
        }
        if (!taken) {
            report_.error(entry.place, entry.name, taken.error().text);
            continue;
        }
        for (const char* const warning : warnings_) {
            report_.warn(entry.place, entry.name, warning);
        }
        entry.value_span = value_span_;
        sink(entry);
    }
}

void EnvReader::warn_if(bool condition, const char* warning) {
    if (condition && std::ranges::find(warnings_, warning) == warnings_.end()) {
        warnings_.push_back(warning);
    }
}

server::Expected<> EnvReader::take_assignment(Entry& entry) {
    constexpr std::string_view keyword = "export";
    if (rest_.starts_with("export ") || rest_.starts_with("export\t")) {
        const std::string_view after = without_indent(rest_.substr(keyword.size()));
        is_exported_ = !after.starts_with('=');
        rest_ = is_exported_ ? after : rest_;
    }
    const std::string_view name = rest_.substr(0, env_name_bytes(rest_));
    warn_if(is_exported_ && !rest_.substr(name.size()).starts_with('='), shell_warning);
    rest_ = without_indent(rest_.substr(name.size()));
    // The line isn't quoted in the message: it may be a part of a secret.
    if (name.empty() || !(rest_.starts_with('=') || rest_.starts_with(": ") || rest_ == ":")) {
        return server::Error::invalid(
            rest_.empty() ? "expected NAME=VALUE; a name alone takes nothing from the environment"
                          : "expected NAME=VALUE, with a name of letters, digits and _ . - /");
    }
    entry.name = name;
    warn_if(rest_.front() == ':', colon_warning);
    rest_.remove_prefix(1);
    warn_if(is_exported_ && rest_ != without_indent(rest_) && !is_comment_or_empty(rest_),
            shell_warning);
    if (const std::string_view value = without_indent(rest_);
        value.starts_with('"') || value.starts_with('\'')) {
        rest_ = value;
        return take_quoted(entry.value);
    }
    take_unquoted(entry.value);
    return {};
}

void EnvReader::take_unquoted(std::string& value) {
    const std::size_t comment = std::min(rest_.find(" #"), rest_.find("\t#"));
    std::string_view text = without_indent(rest_.substr(0, comment));
    text = text.substr(0, text.find_last_not_of(" \t\f") + 1);
    value = text;
    value_span_ = span_of(text.empty() ? rest_.substr(0, 0) : text);
    warn_if(text.find('#') != std::string_view::npos ||
                (comment != std::string_view::npos && (text.empty() || rest_[comment] == '\t')),
            hash_warning);
    warn_if(text.starts_with('`'), backtick_warning);
    warn_if(has_odd_space_at_edge(text), space_warning);
    warn_if(is_exported_ && (text.starts_with('~') ||
                             text.find_first_of(" \t\\'\"`;&|<>()") != std::string_view::npos),
            shell_warning);
    for (std::size_t at = text.find('$'); at != std::string_view::npos;
         at = text.find('$', at + 1)) {
        warn_if(starts_expansion(text.substr(at)), expansion_warning);
    }
}

// Most parsers accept 'C:\folder\'. Here that counts only if \' as an escape gives no valid value.
server::Expected<> EnvReader::take_quoted(std::string& value) {
    const char quote = rest_.front();
    const std::size_t next = rest_.find(quote, 1);
    const TextSpan to_next_quote = span_of(rest_.substr(0, next + 1));
    value_span_ = to_next_quote;
    if (next == std::string_view::npos || rest_[next - 1] != '\\' ||
        !is_comment_or_empty(rest_.substr(next + 1))) {
        return take_to_closing_quote(value);
    }
    const TextCursor after_line = cursor_;
    const std::vector<const char*> earlier_warnings = warnings_;
    std::string literal(rest_.substr(1, next - 1));
    if (!take_to_closing_quote(value)) {
        cursor_ = after_line;
        value_span_ = to_next_quote;
        warnings_ = earlier_warnings;
        warn_if(true, last_backslash_warning);
        value = std::move(literal);
    }
    return {};
}

void EnvReader::take_escape(char quote, std::string& value) {
    const char letter = rest_[1];
    if (quote == '"') {
        const bool is_path = value.size() >= 2 && value[1] == ':' &&
                             std::isalpha(static_cast<unsigned char>(value[0])) != 0 &&
                             (value.size() == 2 || value[2] == '\\');
        warn_if(letter != 'n', escape_warning);
        warn_if(letter == 'n' && is_path, path_warning);
        warn_if(letter == 'n' && is_exported_, shell_warning);
    } else {
        warn_if(letter == '\'' || letter == '\\', single_escape_warning);
    }
    const char meaning = env_escape(quote, letter);
    value += meaning != '\0' ? std::string_view(&meaning, 1) : rest_.substr(0, 2);
    rest_.remove_prefix(2);
}

server::Expected<> EnvReader::take_to_closing_quote(std::string& value) {
    const char quote = rest_.front();
    rest_.remove_prefix(1);
    bool is_one_line = true;
    std::uint64_t last_line = 0;
    PieceLimit limit({start_line_});
    while (!rest_.starts_with(quote)) {
        if (rest_.empty()) {
            is_one_line = false;
            last_line = cursor_.place().line;
            limit.check(value);
            if (!take_line()) {
                return server::Error::invalid(fmt::format("the closing {} is missing", quote));
            }
            value += '\n';
            rest_ = line_;
        } else if (rest_.size() >= 2 && rest_.front() == '\\') {
            take_escape(quote, value);
        } else {
            warn_if(quote == '"' && starts_expansion(rest_), expansion_warning);
            warn_if(quote == '"' && rest_.front() == '\\', escape_warning);  // at the end of a line
            warn_if(quote == '"' && is_exported_ && rest_.front() == '`', shell_warning);
            const std::string_view plain = rest_.substr(0, rest_.find_first_of("\"'\\$`", 1));
            value += plain;
            rest_.remove_prefix(plain.size());
        }
    }
    value_span_.end = span_of(rest_.substr(0, 1)).end;
    warn_if(is_exported_ && rest_.substr(1).starts_with('#'), shell_warning);
    if (is_comment_or_empty(rest_.substr(1))) {
        return {};
    }
    return server::Error::invalid(
        is_one_line ? fmt::format("text follows the closing {0}; within quotes, write \\{0}", quote)
                    : fmt::format("the closing {} is missing, or text follows it in line {}", quote,
                                  last_line));
}

}  // namespace

void read_env(const Spool& text, const EntrySink& sink, InputReport& report) {
    EnvReader(text, report).read(sink);
}

}  // namespace cairn::client::importing
