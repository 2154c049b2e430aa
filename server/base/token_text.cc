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

Expected<std::string> parse_token(std::string_view text) {
    std::string token(text);
    if (text.starts_with("\xEF\xBB\xBF")) {
        token.erase(0, 3);
    } else if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF")) {  // UTF-16
        token.erase(0, 2);
        std::erase(token, '\0');
    }
    constexpr std::string_view white_space = " \t\r\n\v\f";
    token.erase(token.find_last_not_of(white_space) + 1);
    token.erase(0, token.find_first_not_of(white_space));
    if (is_token_text(token)) {
        return Expected<std::string>(std::move(token));
    }
    // The text may be a secret, so it isn't shown.
    const auto other = std::ranges::find_if_not(token, is_token_character);
    std::string fault = "has " + std::to_string(token.size()) + " characters";
    if (token.empty()) {
        fault = "is empty";
    } else if (token.find_first_of(white_space) != std::string::npos) {
        fault = "has several words or lines";
    } else if (other != token.end()) {
        fault = "has another character at position " + std::to_string(other - token.begin() + 1);
    }
    return parse_error("must be one token, 32 to 255 letters, digits or ._~-, but " + fault);
}

Expected<std::string> read_token_file(const std::string& path) {
    constexpr std::size_t file_bytes_max = 4096;
    // The other errors would repeat it, maybe in a public log.
    if (path.starts_with("cairn_") && is_token_text(path) && ::access(path.c_str(), F_OK) != 0) {
        return parse_error("needs the name of a file, but this looks like the token itself");
    }
    if (std::string fault = raft::private_file_fault(path); !fault.empty()) {
        return parse_error(std::move(fault));
    }
    std::ifstream file(path, std::ios::binary);
    std::string text(file_bytes_max + 1, '\0');
    file.read(text.data(), std::ssize(text));
    if (!file.is_open() || file.bad()) {
        return parse_error(path + ": " + std::strerror(errno));
    }
    text.resize(static_cast<std::size_t>(file.gcount()));
    if (text.size() > file_bytes_max) {
        return parse_error(path + ": must be one token, but is a large file");
    }
    Expected<std::string> token = parse_token(text);
    return token ? std::move(token) : parse_error(path + ": " + token.error().text);
}

}  // namespace cairn::server
