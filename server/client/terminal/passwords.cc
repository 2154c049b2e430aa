// Finds passwords inside of texts. It uses no std::regex, which overflows the stack on long ones.
#include <algorithm>
#include <array>
#include <cctype>

#include <boost/algorithm/string/predicate.hpp>

#include "server/client/terminal/secrets.h"

namespace cairn::client {
namespace {

// A key or token that its issuer has made recognizable. Letters, digits and `punctuation` follow
// its `start`. A start that ordinary words have too needs the usual length.
struct KnownForm {
    std::string_view start;
    std::string_view punctuation;
    std::size_t rest_bytes_min;
};

constexpr auto known_forms = std::to_array<KnownForm>({
    // Cairn
    {"cairn_", "_-", 43},
    {"cairn_user.", "_-", 43},
    // JWT
    {"eyJ", "._-+/=", 20},
    // Stripe
    {"sk_live_", "_", 8},
    {"sk_test_", "_", 8},
    {"rk_live_", "_", 8},
    {"rk_test_", "_", 8},
    {"whsec_", "_", 8},
    // GitHub and GitLab
    {"ghp_", "_", 8},
    {"gho_", "_", 8},
    {"ghu_", "_", 8},
    {"ghs_", "_", 8},
    {"ghr_", "_", 8},
    {"github_pat_", "_", 8},
    {"glpat-", "._-", 8},
    // Slack and Discord
    {"xoxb-", "-", 8},
    {"xoxp-", "-", 8},
    {"xapp-", "-", 8},
    {"hooks.slack.com", "/\\_-", 12},
    {"discord.com/api/webhooks", "/_-", 8},
    // AWS and Google
    {"AKIA", "", 16},
    {"ASIA", "", 16},
    {"AIza", "_-", 35},
    {"GOCSPX-", "_-", 8},
    // OpenAI and Anthropic
    {"sk-", "_-", 32},
    // npm, PyPI, SendGrid, Vault and age
    {"npm_", "", 36},
    {"pypi-AgE", "_-", 8},
    {"SG.", "._-", 60},
    {"hvs.", "_-", 24},
    {"AGE-SECRET-KEY-", "", 8},
});

class PasswordFinder {
 public:
    explicit PasswordFinder(std::string_view text) : text_(text) {}

    std::vector<SecretRange> find() {
        for (std::size_t at = 0; (at = text_.find('@', at)) != none;) {
            const std::size_t begin = text_.find_last_of(address_ends, at) + 1;
            at = until(address_ends, at);
            add_addresses(text_.substr(begin, at - begin));
        }
        for (std::size_t at = 0; at < text_.size();) {
            const std::size_t end = at + name_bytes(from(at));
            at = end == at ? at + 1 : add_keyed_value(at, end);
        }
        for (std::size_t at = 0; (at = text_.find('<', at)) != none;) {
            at = add_xml_setting(at + 1);
        }
        for (std::size_t at = 0; at < text_.size();) {
            at = starts_word(at) ? add_known_form(at) : at + 1;
        }
        for (std::size_t at = 0; (at = text_.find(pem_begin, at)) != none;) {
            at = add_private_key(at + pem_begin.size());
        }
        return std::move(ranges_);
    }

 private:
    static constexpr std::size_t none = std::string_view::npos;
    static constexpr std::string_view spaces = " \t\r\n";
    static constexpr std::string_view address_ends = " \t\r\n\"";

    static constexpr std::string_view pem_begin = "-----BEGIN ";

    static bool is_in_name(unsigned char letter) {
        return std::isalnum(letter) != 0 || letter == '_' || letter == '.' || letter == '-';
    }
    static std::size_t name_bytes(std::string_view text) {
        return static_cast<std::size_t>(std::ranges::find_if_not(text, is_in_name) - text.begin());
    }

    std::string_view from(std::size_t at) const { return text_.substr(std::min(at, text_.size())); }
    bool is_any(std::string_view letters, std::size_t at) const {
        return at < text_.size() && letters.find(text_[at]) != none;
    }
    std::size_t until(std::string_view letters, std::size_t at) const {
        return std::min(text_.find_first_of(letters, at), text_.size());
    }
    std::size_t after(std::string_view letters, std::size_t at) const {
        return std::min(text_.find_first_not_of(letters, at), text_.size());
    }

    void add(std::string_view part) {
        if (const auto begin = static_cast<std::size_t>(part.data() - text_.data());
            !part.empty()) {
            ranges_.push_back({begin, begin + part.size()});
        }
    }

    bool is_alphanumeric(std::size_t at) const {
        return at < text_.size() && std::isalnum(static_cast<unsigned char>(text_[at])) != 0;
    }

    // A word can also follow an escape such as \n.
    bool starts_word(std::size_t at) const {
        return is_alphanumeric(at) &&
               (at == 0 || !is_alphanumeric(at - 1) || (at > 1 && text_[at - 2] == '\\'));
    }

    // Returns where the search goes on.
    std::size_t add_known_form(std::size_t begin) {
        for (const auto& [start, punctuation, rest_bytes_min] : known_forms) {
            if (start.front() != text_[begin] || !from(begin).starts_with(start)) {
                continue;
            }
            std::size_t end = begin + start.size();
            while (is_alphanumeric(end) || is_any(punctuation, end)) {
                ++end;
            }
            if (end - begin >= start.size() + rest_bytes_min) {
                ranges_.push_back({begin, end});
                return end;
            }
        }
        return begin + 1;
    }

    // `label` is after the "BEGIN" of a PEM block. Returns where the search goes on.
    std::size_t add_private_key(std::size_t label) {
        const std::size_t dashes = until("-", label);
        if (text_.substr(label, dashes - label).find("PRIVATE KEY") == none) {
            return label;
        }
        const std::size_t begin = after("-", dashes);
        const std::size_t end = std::min(text_.find("-----END ", begin), text_.size());
        add(text_.substr(begin, end - begin));
        return end;
    }

    // `word` can have several URLs, whose slashes JSON may have escaped.
    void add_addresses(std::string_view word) {
        std::size_t begin = 0;
        std::string_view before;
        for (std::size_t at = 0; at <= word.size(); ++at) {
            const std::string_view rest = word.substr(at);
            if (rest.empty() || rest.starts_with("://") || rest.starts_with(R"(:\/\/)")) {
                const std::string_view part = word.substr(begin, at - begin);
                if (part.find('@') != none) {
                    add(begin == 0 ? password_without_scheme(part) : url_password(before, part));
                }
                before = part;
                begin = at + (rest.starts_with("://") ? 3 : 5);
            }
        }
    }

    // A user can have @ in it, and a password also /, but digits before a slash are a port.
    static std::string_view url_password(std::string_view scheme, std::string_view rest) {
        const std::string_view login = rest.substr(0, rest.rfind('@'));
        if (const std::size_t colon = login.find_first_of(":/[");
            colon != none && login[colon] == ':') {
            const std::string_view password = login.substr(colon + 1);
            const std::size_t digits = password.find_first_not_of("0123456789");
            if (digits == 0 || digits == none || digits != password.find_first_of("/?#,;\\")) {
                return password;
            }
        }
        // A token can take the place of the user, and redis-cli takes a lone word for the password.
        const std::string_view user = rest.substr(0, rest.find('@'));
        const bool is_secret =
            scheme.ends_with("redis") || scheme.ends_with("rediss")
                ? user.find_first_of(":/") == none
                : user.size() >= 20 && name_bytes(user) == user.size() && user.find('.') == none;
        return user.substr(0, is_secret ? none : 0);
    }

    // This is for user:password@host, and for Oracle's user/password@host.
    static std::string_view password_without_scheme(std::string_view word) {
        const std::string_view login = word.substr(0, word.rfind('@'));
        if (const std::size_t oracle = login.find("jdbc:oracle:"); oracle != none) {
            return login.substr(std::min(login.find('/', oracle), login.size() - 1) + 1);
        }
        const bool is_image = word.substr(login.size()).starts_with("@sha256:");
        for (std::size_t at = 0; at < login.size() && !is_image;
             at = std::min(login.find_first_of("'=", at), login.size()) + 1) {
            const std::string_view user = login.substr(at, name_bytes(login.substr(at)));
            if (!user.empty() && user != "mailto" &&
                login.substr(at + user.size()).starts_with(':')) {
                return login.substr(at + user.size() + 1);
            }
        }
        return login.substr(0, 0);
    }

    // Returns where the value after a key begins, as in JSON, also inside a string of JSON; in a
    // connection string or a query; in YAML; or in {"name": KEY, "value": …}.
    std::size_t value_begin(std::size_t at) const {
        if (const std::size_t sign = after(" \t", at); is_any("=", sign)) {
            return after(" \t", sign + 1);
        }
        if (is_any(":", at) && is_any(spaces, at + 1)) {
            return yaml_begin(at);
        }
        if (from(at).starts_with("\",") &&
            boost::istarts_with(from(after(spaces, at + 2)), "\"value")) {
            at = after(spaces, at + 2) + 6;
        }
        at = after("\\", at);
        const std::size_t colon = after(spaces, at + 1);
        return is_any("\"'", at) && is_any(":", colon) ? after(spaces, colon + 1) : none;
    }

    // The argument after an option such as --password, in a command line or a JSON list.
    std::size_t argument_begin(std::string_view key, std::size_t key_end) const {
        if (!key.starts_with("--") || key.starts_with("---")) {
            return none;
        }
        if (from(key_end).starts_with("\",")) {
            const std::size_t quote = after(spaces, key_end + 2);
            return is_any("\"", quote) && !is_any("-", quote + 1) ? quote : none;
        }
        const std::size_t begin = after(" \t", key_end);
        return begin > key_end && !is_any("-\r\n", begin) ? begin : none;
    }

    // In Kubernetes' YAML, "name: KEY" is followed by "value: …". Returns the position of that
    // colon, or else `key_end`.
    std::size_t named_value_colon(std::size_t key_begin, std::size_t key_end) const {
        std::size_t at = after(" \t", key_end + (is_any("\"'", key_end) ? 1 : 0));
        if (!is_any("#,\r\n", at)) {
            return key_end;
        }
        at = after(" \t\r\n,", at);
        // The limits keep a text full of comments linear.
        for (int comments = 0; comments < 5 && is_any("#", at); ++comments) {
            const std::size_t length = from(at).substr(0, 200).find_first_of("\r\n");
            at = after(spaces, at + std::min(length, std::size_t{200}));
        }
        if (!from(at).starts_with("value:")) {
            return key_end;
        }
        const std::string_view before = text_.substr(0, key_begin);
        const std::string_view label = before.substr(0, before.find_last_not_of(" \t\"'") + 1);
        return label.ends_with("name:") || label.ends_with("key:") ? at + 5 : key_end;
    }

    // The name can also follow its value.
    bool is_before_secret_name(std::size_t value_end) const {
        const std::size_t label = after(" \t\r\n,\"'", value_end);
        const std::string_view word = from(label).substr(0, name_bytes(from(label)));
        const std::size_t colon = after("\"", label + word.size());
        if ((word != "name" && word != "key") || !is_any(":", colon)) {
            return false;
        }
        const std::string_view name = from(after(" \t\"'", colon + 1));
        return is_secret_name(name.substr(0, name_bytes(name)));
    }

    // Returns where the search goes on.
    std::size_t add_keyed_value(std::size_t key_begin, std::size_t name_end) {
        const std::string_view key = text_.substr(key_begin, name_end - key_begin);
        const std::size_t key_end = named_value_colon(key_begin, name_end);
        std::size_t begin = value_begin(key_end);
        const bool is_argument = begin == none;
        if (is_argument) {
            begin = argument_begin(key, key_end);
        }
        const bool may_be_named_later = key == "value" && key_begin >= unnamed_value_end_;
        if (begin == none ||
            !(may_be_named_later || is_secret_name(key) || boost::iequals(key, "Authorization") ||
              boost::iequals(key, "sig") || boost::iequals(key, "SharedAccessSignature"))) {
            return name_end;
        }
        std::size_t end = 0;
        if (const std::size_t quote = from(begin).starts_with("\\\"") ? 2
                                      : is_any("\"'", begin)          ? 1
                                                                      : 0;
            quote > 0) {
            end = quoted_end(text_.substr(begin, quote), begin + quote);
            begin += quote;
        } else if (is_argument) {
            end = until(address_ends, begin);
        } else if (is_any("=", after(" \t", key_end))) {
            end = key_begin > 0 && is_any("?&", key_begin - 1) ? until("& \t\r\n\"", begin)
                                                               : assigned_end(begin);
        } else if (is_any("{[", begin)) {
            end = brackets_end(begin);
        } else {
            end = is_any(":", key_end) ? yaml_end(key_end, begin) : until(" \t\r\n,}]", begin);
        }
        if (may_be_named_later && !is_before_secret_name(end)) {
            unnamed_value_end_ = end;
            return name_end;
        }
        const std::string_view value = text_.substr(begin, end - begin);
        const auto empty_values = {"null", "true", "false", "{}", "[]"};
        if (std::ranges::none_of(empty_values,
                                 [value](auto word) { return boost::iequals(value, word); })) {
            add(value);
        }
        return end;
    }

    // A connection string doubles a quote.
    std::size_t quoted_end(std::string_view quote, std::size_t at) const {
        while (at < text_.size()) {
            if (!from(at).starts_with(quote)) {
                at += text_[at] == '\\' ? 2U : 1U;
            } else if (const std::size_t next = at + 2 * quote.size();
                       next < text_.size() && from(at + quote.size()).starts_with(quote) &&
                       !is_any(" \t\r\n,;}]", next)) {
                at = next;
            } else {
                return at;
            }
        }
        return text_.size();
    }

    // Only a connection string ends its values with a semicolon, and another key follows it there.
    std::size_t assigned_end(std::size_t at) const {
        if (is_any("{", at)) {
            for (at = until("}\n", at); from(at).starts_with("}}");) {
                at = until("}\n", at + 2);
            }
        }
        for (; is_any(";\"", at = until(";\"\r\n", at)); ++at) {
            const std::size_t quote = text_[at] == ';' ? at + 1 : at;
            const std::string_view next = from(after(spaces, at + 1)).substr(0, 41);
            const std::string_view key = next.substr(0, next.find('='));
            const bool is_key =
                !key.empty() && key != next && std::ranges::all_of(key, [](unsigned char letter) {
                    return std::isalnum(letter) != 0 || letter == '_' || letter == ' ';
                });
            if ((text_[at] == ';' && (next.empty() || is_key)) ||
                (is_any("\"", quote) && is_any(",}]", after(spaces, quote + 1)))) {
                break;
            }
        }
        return at;
    }

    std::size_t brackets_end(std::size_t at) const {
        for (std::size_t depth = 0; (at = until("\"{}[]", at)) < text_.size(); ++at) {
            if (text_[at] == '"') {
                at = quoted_end("\"", at + 1);
            } else if (is_any("{[", at)) {
                ++depth;
            } else if (--depth == 0) {
                return at + 1;
            }
        }
        return text_.size();
    }

    // Returns the indentation of the line that has `at`, which isn't a line end. The dash of a
    // list's item belongs to it.
    std::size_t indent_of(std::size_t at) const {
        const std::size_t line = text_.find_last_of("\r\n", at) + 1;
        return after(" \t-", line) - line;
    }

    // A value can be on the next line. A mapping there has keys of its own to be judged by.
    std::size_t yaml_begin(std::size_t colon) const {
        const std::size_t begin = after(" \t", colon + 1);
        const std::size_t next = after(spaces, begin);
        if (next == begin || next == text_.size() || indent_of(next) <= indent_of(colon)) {
            return begin;
        }
        const std::string_view line = text_.substr(next, until("\r\n", next) - next);
        return line.starts_with('#') || line.ends_with(':') || line.find(": ") != none ? begin
                                                                                       : next;
    }

    // A block of text, which may have a tag or an anchor, goes on while its lines are indented
    // further than its key.
    std::size_t yaml_end(std::size_t colon, std::size_t begin) const {
        std::size_t end = until("\r\n", begin);
        if (is_any("|>!&", begin) || begin > after(" \t", colon + 1)) {
            const std::size_t key_indent = indent_of(colon);
            for (std::size_t next = 0; (next = after(spaces, end)) < text_.size() &&
                                       next - text_.find_last_of("\r\n", next) - 1 > key_indent;) {
                end = until("\r\n", next);
            }
        }
        return end;
    }

    // Returns the value of an attribute, or the empty end of `tag`.
    static std::string_view attribute_of(std::string_view tag, std::string_view name) {
        for (std::size_t at = 0; (at = tag.find_first_of(spaces, at)) != none;) {
            const std::string_view rest = tag.substr(++at);
            if (!boost::istarts_with(rest, name)) {
                continue;
            }
            const std::size_t sign = rest.find_first_not_of(spaces, name.size());
            const std::size_t quote =
                sign == none ? none : rest.find_first_not_of(spaces, sign + 1);
            if (quote != none && rest[sign] == '=' && (rest[quote] == '"' || rest[quote] == '\'')) {
                return rest.substr(quote + 1, rest.find(rest[quote], quote + 1) - quote - 1);
            }
        }
        return tag.substr(tag.size());
    }

    // Returns the position after `tag` if that follows, or else `at`.
    std::size_t after_tag(std::string_view tag, std::size_t at) const {
        const std::size_t begin = after(spaces, at);
        return boost::istarts_with(from(begin), tag) ? begin + tag.size() : at;
    }

    // The value of an attribute can contain ">", but not "<".
    std::size_t tag_end(std::size_t at) const {
        while (is_any("=", at = until("<>=", at))) {
            at = after(spaces, at + 1);
            if (is_any("\"'", at)) {
                const std::size_t closing = until(text_[at] == '"' ? "\"<" : "'<", at + 1);
                at = is_any("\"'", closing) ? closing : at;
            }
        }
        return at;
    }

    // The name of a setting is that of its element, of an attribute, or the text of the element
    // before it. `begin` is after a "<". Returns where the search goes on.
    std::size_t add_xml_setting(std::size_t begin) {
        const std::size_t end = tag_end(begin);
        const std::string_view tag = text_.substr(begin, end - begin);
        if (!is_any(">", end) || name_bytes(tag) == 0) {
            return end;
        }
        if (boost::iequals(tag, "key") || boost::iequals(tag, "name")) {
            const std::size_t name_end = until("<", end);
            const std::size_t closed = after_tag(tag.size() == 3 ? "</key>" : "</name>", name_end);
            const std::size_t value =
                std::max(after_tag("<value>", closed), after_tag("<string>", closed));
            if (value > closed && is_secret_name(text_.substr(end + 1, name_end - end - 1))) {
                return add_xml_content(value);
            }
        }
        const bool has_secret_key =
            is_secret_name(attribute_of(tag, "key")) || is_secret_name(attribute_of(tag, "name"));
        if (has_secret_key) {
            add_unless_switch(attribute_of(tag, "value"));
        }
        const bool is_secret_element =
            has_secret_key || is_secret_name(tag.substr(0, tag.find_first_of(spaces)));
        return is_secret_element && !tag.ends_with('/')
                   ? add_xml_content(after_tag("<value>", end + 1))
                   : end;
    }

    // Without an end tag, the text is rather a usage line such as "login <password> now".
    std::size_t add_xml_content(std::size_t begin) {
        const bool is_cdata = after_tag("<![CDATA[", begin) > begin;
        const std::size_t end =
            is_cdata ? std::min(text_.find("]]>", begin), text_.size() - 3) + 3 : until("<", begin);
        if (is_cdata || from(end).starts_with("</")) {
            add_unless_switch(text_.substr(begin, end - begin));
        }
        return end;
    }

    void add_unless_switch(std::string_view value) {
        const std::size_t begin = value.find_first_not_of(spaces);
        if (begin == none) {
            return;
        }
        const std::string_view word =
            value.substr(begin, value.find_last_not_of(spaces) + 1 - begin);
        if (!boost::iequals(word, "true") && !boost::iequals(word, "false")) {
            add(value);
        }
    }

    std::string_view text_;
    std::vector<SecretRange> ranges_;
    // Values inside a value that had no secret name aren't measured again, to stay linear.
    std::size_t unnamed_value_end_ = 0;
};

}  // namespace

std::vector<SecretRange> find_passwords(std::string_view text) {
    return PasswordFinder(text).find();
}

}  // namespace cairn::client
