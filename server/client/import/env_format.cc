#include <algorithm>
#include <cctype>
#include <string>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/expected.h"
#include "server/client/documents/odd_spaces.h"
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
                        : code >= 0xc0 && (code < 0x2000 || code > 0x3000) &&
                              !odd_space_at_start(text.substr(size));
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

// Whether a shell would take quotes, escapes, another command or another variable from the value.
bool has_shell_syntax(std::string_view unquoted) {
    return unquoted.find_first_of("\\'\"`;") != std::string_view::npos ||
           unquoted.find('=', unquoted.find_first_of(" \t")) != std::string_view::npos;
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
    void report_doubts(const Entry& entry);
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
    struct Doubts {
        bool has_expansion = false;
        bool has_hash = false;
        std::string refusal;  // empty: the value can be stored
    } doubts_;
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
        doubts_ = Doubts();
        const bool is_utf8 = fsm::is_valid_utf8(rest_);
        server::Expected<> taken = take_assignment(entry);
        if (taken ? !fsm::is_valid_utf8(entry.value) : !is_utf8) {
            taken = server::Error::invalid("the text is not UTF-8; save the file as UTF-8");
        }
        if (!taken) {
            report_.error(entry.place, entry.name, taken.error().text);
            continue;
        }
        report_doubts(entry);
        entry.value_span = value_span_;
        sink(entry);
    }
}

// The warnings are for values that some common parsers read as Cairn does, and others don't.
void EnvReader::report_doubts(const Entry& entry) {
    if (!doubts_.refusal.empty()) {
        report_.refuse_to_store(entry.place, entry.name, doubts_.refusal);
    }
    if (doubts_.has_expansion) {
        report_.warn(entry.place, entry.name,
                     "$ is stored as it is written, not expanded; single quotes around the value "
                     "turn this warning off");
    }
    if (doubts_.has_hash) {
        report_.warn(
            entry.place, entry.name,
            ".env parsers disagree on whether this # starts a comment; put the value in quotes");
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
    rest_ = without_indent(rest_.substr(name.size()));
    if (const auto odd = odd_space_at_start(rest_.substr(rest_.starts_with(':') ? 1 : 0))) {
        return server::Error::invalid("expected NAME=VALUE, but found " + *odd +
                                      "; remove it or use a normal space");
    }
    // The line isn't quoted in the message: it may be a part of a secret.
    if (name.empty() || !(rest_.starts_with('=') || rest_.starts_with(": ") || rest_ == ":")) {
        return server::Error::invalid(
            rest_.empty() ? "expected NAME=VALUE; a name alone takes nothing from the environment"
                          : "expected NAME=VALUE, with a name of letters, digits and _ . - /");
    }
    entry.name = name;
    rest_.remove_prefix(1);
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
    doubts_.has_hash = text.contains('#');
    for (std::size_t at = text.find('$'); at != std::string_view::npos;
         at = text.find('$', at + 1)) {
        doubts_.has_expansion = doubts_.has_expansion || starts_expansion(text.substr(at));
    }
    if (const std::optional<std::string> odd = odd_space_at_edge(text)) {
        doubts_.refusal =
            "the value starts or ends with " + *odd + "; remove it, or put the value in quotes";
    } else if (text.starts_with('`')) {
        doubts_.refusal =
            "backticks are quotes for Node.js, and a command for a shell; put the value in single "
            "quotes";
    } else if (is_exported_ && (text.starts_with('~') || has_shell_syntax(text))) {
        doubts_.refusal =
            "a shell would read this line differently; write export NAME='VALUE', with one "
            "variable in each line";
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
    std::string literal(rest_.substr(1, next - 1));
    if (!take_to_closing_quote(value)) {
        cursor_ = after_line;
        value_span_ = to_next_quote;
        doubts_ = Doubts();
        value = std::move(literal);
    }
    return {};
}

void EnvReader::take_escape(char quote, std::string& value) {
    const char meaning = env_escape(quote, rest_[1]);
    value += meaning != '\0' ? std::string_view(&meaning, 1) : rest_.substr(0, 2);
    rest_.remove_prefix(2);
}

server::Expected<> EnvReader::take_to_closing_quote(std::string& value) {
    const char quote = rest_.front();
    rest_.remove_prefix(1);
    const std::string_view first_line = rest_;  // valid while `is_one_line`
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
            doubts_.has_expansion =
                doubts_.has_expansion || (quote == '"' && starts_expansion(rest_));
            const std::string_view plain = rest_.substr(0, rest_.find_first_of("\"'\\$", 1));
            value += plain;
            rest_.remove_prefix(plain.size());
        }
    }
    value_span_.end = span_of(rest_.substr(0, 1)).end;
    if (is_one_line && quote == '"') {
        const std::string_view written = first_line.substr(0, first_line.size() - rest_.size());
        // A writer who knows about escapes doubles the backslashes of a path.
        const bool has_doubled = written.find(R"(\\)", 1) != std::string_view::npos;
        if (value.find_first_of("\a\b\f\n\r\t\v") != std::string::npos && !has_doubled &&
            value != written && is_unescaped_windows_path(written)) {
            doubts_.refusal =
                R"(in double quotes, \n, \t and the like are control characters; put a )"
                "Windows path in single quotes";
        }
    }
    if (is_comment_or_empty(rest_.substr(1))) {
        return {};
    }
    if (const auto odd = odd_space_at_start(without_indent(rest_.substr(1)))) {
        return server::Error::invalid(
            fmt::format("{} follows the closing {}; remove it", *odd, quote));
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
