#include "server/base/token_text.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <system_error>
#include <utility>

#include <unistd.h>

#include "raft/base/private_file.h"
#include "server/base/backup_trailer.h"
#include "server/base/base64.h"

namespace cairn::server {
namespace {

constexpr std::string_view password_token_start = "cairn_user.";
constexpr std::size_t secret_bytes = 32;
constexpr std::size_t token_characters_min = 32;
constexpr std::size_t token_characters_max = 255;
constexpr std::string_view token_white_space = " \t\r\n\v\f";

bool is_token_character(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '_' || c == '~' || c == '-';
}

std::string token_text_of(std::string_view start, std::string_view secret) {
    std::string text(start);
    append_base64(secret, text);
    text.pop_back();  // the padding
    std::ranges::replace(text, '+', '-');
    std::ranges::replace(text, '/', '_');
    return text;
}

std::string bare_token_text(std::string_view text) {
    std::string token(text);
    if (text.starts_with("\xEF\xBB\xBF")) {
        token.erase(0, 3);
    } else if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF")) {  // UTF-16
        token.erase(0, 2);
        std::erase(token, '\0');
    }
    token.erase(token.find_last_not_of(token_white_space) + 1);
    token.erase(0, token.find_first_not_of(token_white_space));
    return token;
}

// Reads at most `bytes_max` + 1 bytes, so that the caller can recognize a larger file.
Expected<std::string> start_of_token_file(const std::string& path, std::size_t bytes_max) {
    std::ifstream file(path, std::ios::binary);
    std::string text(bytes_max + 1, '\0');
    file.read(text.data(), std::ssize(text));
    if (!file.is_open() || file.bad()) {
        return parse_error(path + ": " + std::strerror(errno));
    }
    text.resize(static_cast<std::size_t>(file.gcount()));
    return Expected<std::string>(std::move(text));
}

}  // namespace

std::string make_token() {
    std::string secret(secret_bytes, '\0');
    if (::getentropy(secret.data(), secret.size()) != 0) {
        throw std::system_error(errno, std::generic_category(), "no random numbers");
    }
    return token_text_of("cairn_", secret);
}

std::string make_password_token(std::string_view key) {
    return token_text_of(password_token_start, token_hash(key));
}

bool is_password_token_text(std::string_view text) {
    return text.starts_with(password_token_start) && is_token_text(text);
}

bool is_etcd_token_text(std::string_view text) {
    constexpr std::size_t simple_letters = 16;  // then a dot and an index
    const bool is_simple =
        text.size() > simple_letters + 1 && text.find('.') == simple_letters &&
        text.find_first_not_of("0123456789", simple_letters + 1) == std::string_view::npos;
    return is_simple || (text.starts_with("eyJ") && std::ranges::count(text, '.') == 2);
}

std::string token_hash(std::string_view token) {
    Sha256 hash;
    hash.add(token);
    return hash.finish();
}

bool is_token_text(std::string_view text) {
    return text.size() >= token_characters_min && text.size() <= token_characters_max &&
           std::ranges::all_of(text, is_token_character);
}

bool is_jwt_text(std::string_view text) {
    return text.starts_with("eyJ") && std::ranges::count(text, '.') == 2 && !text.contains('~') &&
           std::ranges::all_of(text, is_token_character);
}

Expected<std::string> parse_token(std::string_view text) {
    std::string token = bare_token_text(text);
    if (is_token_text(token)) {
        return Expected<std::string>(std::move(token));
    }
    // The text may be a secret, so it isn't shown.
    const auto other = std::ranges::find_if_not(token, is_token_character);
    std::string fault = "has " + std::to_string(token.size()) + " characters";
    if (token.empty()) {
        fault = "is empty";
    } else if (token.find_first_of(token_white_space) != std::string::npos) {
        fault = "has several words or lines";
    } else if (other != token.end()) {
        fault = "has another character at position " + std::to_string(other - token.begin() + 1);
    }
    return parse_error("must be one token, 32 to 255 letters, digits or ._~-, but " + fault);
}

namespace {

// Reads the file only once, because it can be a pipe.
Expected<std::string> read_secret_file(const std::string& path, bool accepts_jwt) {
    const std::size_t bytes_max = accepts_jwt ? 4 * jwt_bytes_max : 4096;
    // The other errors would repeat it, maybe in a public log.
    const bool is_secret = (path.starts_with("cairn_") && is_token_text(path)) || is_jwt_text(path);
    if (is_secret && ::access(path.c_str(), F_OK) != 0) {
        return parse_error("needs the name of a file, but this looks like the token itself");
    }
    std::string fault = raft::private_file_fault(path);
    if (!fault.empty() && !accepts_jwt) {
        return parse_error(std::move(fault));
    }
    Expected<std::string> text = start_of_token_file(path, bytes_max);
    if (!fault.empty() && !(text && is_jwt_text(bare_token_text(*text)))) {
        return parse_error(std::move(fault));
    }
    if (!text) {
        return text;
    }
    if (text->size() > bytes_max) {
        return parse_error(path + ": must be one token, but is a large file");
    }
    Expected<std::string> token = accepts_jwt ? parse_token_or_jwt(*text) : parse_token(*text);
    return token ? std::move(token) : parse_error(path + ": " + token.error().text);
}

}  // namespace

Expected<std::string> read_token_file(const std::string& path) {
    return read_secret_file(path, false);
}

Expected<std::string> parse_token_or_jwt(std::string_view text) {
    std::string token = bare_token_text(text);
    if (!is_jwt_text(token)) {
        return parse_token(text);
    }
    if (token.size() > jwt_bytes_max) {
        return parse_error("is a JWT of " + std::to_string(token.size()) +
                           " bytes, but the limit is " + std::to_string(jwt_bytes_max));
    }
    return Expected<std::string>(std::move(token));
}

Expected<std::string> read_token_or_jwt_file(const std::string& path) {
    return read_secret_file(path, true);
}

}  // namespace cairn::server
