#include <cctype>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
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
           (std::isalpha(static_cast<unsigned char>(text[1])) != 0 ||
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

class EnvReader {
 public:
    EnvReader(const Spool& text, Report& report) : cursor_(text), report_(report) {}

    void read(const EntrySink& sink);

 private:
    // These take from `rest_`, and return an empty string or what is wrong.
    std::string take_assignment(Entry& entry);
    std::string take_quoted(std::string& value);
    void take_unquoted(std::string& value);

    TextCursor cursor_;
    Report& report_;
    std::string line_;
    std::string_view rest_;  // of `line_`
    bool has_expansion_ = false;
};

void EnvReader::read(const EntrySink& sink) {
    for (Place place = cursor_.place(); cursor_.take_line(line_); place = cursor_.place()) {
        rest_ = without_indent(line_);
        if (rest_.empty() || rest_.front() == '#') {
            continue;
        }
        Entry entry{.place = {place.line}};
        has_expansion_ = false;
        const bool is_utf8 = fsm::is_valid_utf8(rest_);
        std::string fault = take_assignment(entry);
        if (fault.empty() ? !fsm::is_valid_utf8(entry.value) : !is_utf8) {
            fault = "the text is not UTF-8; save the file as UTF-8";
        }
        if (!fault.empty()) {
            report_.error(entry.place, entry.name, fault);
            continue;
        }
        if (has_expansion_) {
            report_.warn(entry.place, entry.name,
                         "$ is stored as it is written, not expanded; single quotes around the "
                         "value turn this warning off");
        }
        sink(entry);
    }
}

std::string EnvReader::take_assignment(Entry& entry) {
    constexpr std::string_view keyword = "export";
    if (rest_.starts_with("export ") || rest_.starts_with("export\t")) {
        const std::string_view after = without_indent(rest_.substr(keyword.size()));
        rest_ = after.starts_with('=') ? rest_ : after;
    }
    const std::string_view name = rest_.substr(0, env_name_bytes(rest_));
    rest_ = without_indent(rest_.substr(name.size()));
    // The line isn't quoted in the message: it may be a part of a secret.
    if (name.empty() || !(rest_.starts_with('=') || rest_.starts_with(": ") || rest_ == ":")) {
        return rest_.empty()
                   ? "expected NAME=VALUE; a name alone takes nothing from the environment"
                   : "expected NAME=VALUE, with a name of letters, digits and _ . - /";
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
    std::string_view text =
        without_indent(rest_.substr(0, std::min(rest_.find(" #"), rest_.find("\t#"))));
    text = text.substr(0, text.find_last_not_of(" \t\f") + 1);
    value = text;
    for (; !text.empty() && !has_expansion_; text.remove_prefix(1)) {
        has_expansion_ = starts_expansion(text);
    }
}

std::string EnvReader::take_quoted(std::string& value) {
    const char quote = rest_.front();
    rest_.remove_prefix(1);
    bool is_one_line = true;
    std::uint64_t last_line = 0;
    while (!rest_.starts_with(quote)) {
        if (rest_.empty()) {
            is_one_line = false;
            last_line = cursor_.place().line;
            if (value.size() > fsm::value_bytes_max || !cursor_.take_line(line_)) {
                return fmt::format("the closing {} is missing", quote);
            }
            value += '\n';
            rest_ = line_;
        } else if (rest_.size() >= 2 && rest_.front() == '\\') {
            const char meaning = env_escape(quote, rest_[1]);
            value += meaning != '\0' ? std::string_view(&meaning, 1) : rest_.substr(0, 2);
            rest_.remove_prefix(2);
        } else {
            has_expansion_ = has_expansion_ || (quote == '"' && starts_expansion(rest_));
            value += rest_.front();
            rest_.remove_prefix(1);
        }
    }
    rest_ = without_indent(rest_.substr(1));
    if (rest_.empty() || rest_.front() == '#') {
        return {};
    }
    return is_one_line
               ? fmt::format("text follows the closing {0}; within quotes, write \\{0}", quote)
               : fmt::format("the closing {} is missing, or text follows it in line {}", quote,
                             last_line);
}

}  // namespace

void read_env(const Spool& text, const EntrySink& sink, Report& report) {
    EnvReader(text, report).read(sink);
}

}  // namespace cairn::client::importing
