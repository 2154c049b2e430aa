#include "server/client/terminal/secrets.h"

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <set>

#include "server/base/flag_text.h"
#include "server/client/terminal/line_diff.h"

namespace cairn::client {
namespace {

using Phrases = std::initializer_list<std::string_view>;

// Returns " app / db password " for app/DBPassword.
std::string spaced_words(std::string_view name) {
    const auto kind_at = [name](std::size_t at) {
        const int letter = at < name.size() ? static_cast<unsigned char>(name[at]) : 0;
        return std::isupper(letter) != 0   ? 'A'
               : std::islower(letter) != 0 ? 'a'
               : std::isdigit(letter) != 0 ? '0'
               : letter == '/'             ? '/'
                                           : ' ';
    };
    std::string words = " ";
    for (std::size_t at = 0; at < name.size(); ++at) {
        const char kind = kind_at(at);
        const char next = kind_at(at + 1);
        if (kind != ' ') {
            const bool goes_on = kind == 'A'
                                     ? next == 'a' || (next == 'A' && kind_at(at + 2) != 'a')
                                     : kind == next && kind != '/';
            words += static_cast<char>(std::tolower(name[at]));
            words += goes_on ? "" : " ";
        }
    }
    return words;
}

bool has_phrase(std::string_view words, Phrases phrases) {
    return std::ranges::any_of(phrases, [words](auto each) { return words.contains(each); });
}

bool ends_with_phrase(std::string_view words, Phrases phrases) {
    return std::ranges::any_of(phrases, [words](auto each) { return words.ends_with(each); });
}

bool names_secret_key(std::string_view words) {
    for (std::size_t at = 0; (at = words.find("key", at + 1)) != std::string_view::npos;) {
        const bool is_own_word = words[at - 1] == ' ';
        const std::string_view before = words.substr(0, is_own_word ? at - 1 : at);
        const std::string_view rest = words.substr(at);
        if ((rest.starts_with("key ") || rest.starts_with("keys ")) &&
            ends_with_phrase(
                before, {" api", " access", " auth", " encryption", " license", " master", " priv",
                         " private", " signing", " ssh", " tls"})) {
            return true;
        }
        if (is_own_word && !before.empty() && (rest == "key " || rest == "key pem ")) {
            return !ends_with_phrase(before, {" cache", " foreign", " partition", " primary",
                                              " public", " routing", " sort"});
        }
    }
    return false;
}

bool is_env_file(std::string_view name) {
    const std::size_t dot = name.rfind('.');
    return name.ends_with(".env") ||
           (name.substr(0, dot).ends_with(".env") && name.find('/', dot) == std::string_view::npos);
}

// Adds the text's secrets to `found`. With `known`, it marks those that aren't among them.
std::string with_masks(SecretText secret, const std::set<std::string_view>& known,
                       std::set<std::string_view>& found) {
    std::ranges::sort(secret.ranges, {}, &SecretRange::begin);
    std::string out;
    std::size_t done = 0;
    for (auto range = secret.ranges.begin(); range != secret.ranges.end();) {
        const std::size_t begin = range->begin;
        out += secret.text.substr(done, begin - done);
        for (done = begin; range != secret.ranges.end() && range->begin <= done; ++range) {
            done = std::max(done, range->end);
        }
        const std::string_view hidden =
            *found.insert(secret.text.substr(begin, done - begin)).first;
        out += known.empty() || known.contains(hidden) ? "••••••••" : "•••(new)";
    }
    return out.append(secret.text.substr(done));
}

}  // namespace

bool is_secret_name(std::string_view name) {
    const std::string words = spaced_words(name);
    // A name such as token_ttl is a setting about a secret.
    if (ends_with_phrase(words, {" count ", " enabled ", " expiry ", " length ", " lifetime ",
                                 " limit ", " timeout ", " ttl "}) &&
        !words.substr(0, words.rfind(' ', words.size() - 2)).ends_with('/')) {
        return false;
    }
    return has_phrase(words, {"password ", "passwords ", "passwd ", "passwds ", "passphrase ",
                              "passphrases ", "secret ", "secrets ", "credential ", "credentials ",
                              "token ", "pwd ", " creds ", " dsn ", "/ tokens /", " api tokens ",
                              " access tokens ", " auth tokens ", " refresh tokens "}) ||
           words.starts_with(" tokens /") || names_secret_key(words) ||
           (words.ends_with("pass ") &&
            !ends_with_phrase(words, {"bypass ", "compass ", "overpass ", "lowpass ", "highpass ",
                                      "multipass "})) ||
           ends_with_phrase(words, {"pw ", " auth ", " id rsa ", " id ecdsa ", " id ed 25519 ",
                                    " database url ", " database uri ", " db url ", " db uri ",
                                    " connection string ", " salt ", " webhook url "});
}

bool is_secret(std::string_view name, std::string_view bytes) {
    const std::string_view word = server::flag_text(bytes);
    return !bytes.empty() && !server::flag_switch(word).has_value() &&
           !server::flag_percentage(word) && (is_env_file(name) || is_secret_name(name));
}

std::vector<SecretRange> find_secrets(std::string_view name, std::string_view bytes) {
    return is_secret(name, bytes) ? std::vector<SecretRange>{{0, bytes.size()}}
                                  : find_passwords(bytes);
}

std::string masked_value(std::string_view name, std::string_view bytes) {
    std::set<std::string_view> found;
    return with_masks({bytes, find_secrets(name, bytes)}, {}, found);
}

std::string masked_diff(const SecretText& before, const SecretText& after) {
    if (before.ranges.empty() && after.ranges.empty()) {
        return line_diff(before.text, after.text);
    }
    std::set<std::string_view> old_secrets;
    std::set<std::string_view> new_secrets;
    const std::string old_text = with_masks(before, {}, old_secrets);
    const std::string new_text = with_masks(after, old_secrets, new_secrets);
    return old_text == new_text && before.text != after.text ? "    only hidden secrets differ\n"
                                                             : line_diff(old_text, new_text);
}

std::string value_diff(std::string_view name, std::string_view before, std::string_view after) {
    // The diff of binary data has only its sizes, which masks would change.
    if (!is_diffable(before) || !is_diffable(after)) {
        return line_diff(before, after);
    }
    return masked_diff({before, find_secrets(name, before)}, {after, find_secrets(name, after)});
}

}  // namespace cairn::client
