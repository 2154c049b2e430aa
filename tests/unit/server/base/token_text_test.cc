#include "server/base/token_text.h"

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include <doctest/doctest.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/base/base64.h"

using namespace cairn::server;

TEST_CASE("tokens: random, and text for a header, a shell and a WebSocket protocol") {
    std::set<std::string> made;
    for (int i = 0; i < 100; ++i) {
        const std::string token = make_token();
        CAPTURE(token);
        CHECK(token.size() == 49);
        CHECK(token.starts_with("cairn_"));
        CHECK(is_token_text(token));
        CHECK(made.insert(token).second);
    }
}

TEST_CASE("tokens: what can be one") {
    const std::string shortest(32, 'a');
    CHECK(is_token_text(shortest));
    CHECK(is_token_text(std::string(255, '9')));
    CHECK(is_token_text(shortest + "AZ09._~-"));
    CHECK_FALSE(is_token_text(""));
    CHECK_FALSE(is_token_text(std::string(31, 'a')));
    CHECK_FALSE(is_token_text(std::string(256, 'a')));
    for (const char c : {' ', '\n', '\0', '+', '/', '=', ',', '"', '\x7f', '\xe4'}) {
        CHECK_FALSE(is_token_text(shortest + c));
    }
}

TEST_CASE("tokens: the hash is SHA-256") {
    std::string text;
    append_base64(token_hash("abc"), text);
    CHECK(text == "ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=");
    CHECK(token_hash("").size() == 32);
}

TEST_CASE("tokens: read from a file that others can't read") {
    const std::string path =
        std::filesystem::temp_directory_path() / ("cairn-token-" + std::to_string(::getpid()));
    const auto read = [&](const std::string& content, ::mode_t mode = 0600) {
        std::ofstream(path) << content;
        ::chmod(path.c_str(), mode);
        return read_token_file(path);
    };
    const std::string token = make_token();
    CHECK(*read(token) == token);
    CHECK(*read(" \n" + token + "\r\n", 0640) == token);
    for (const std::string& wrong :
         {std::string(), token + " x", token + "/", std::string("secret")}) {
        const ParseResult<std::string> refused = read(wrong);
        REQUIRE_FALSE(refused.has_value());
        CHECK(refused.error().text.starts_with(
            path + ": must be one token, 32 to 255 letters, digits or ._~-, but "));
    }
    CHECK(read(token, 0644).error().text.ends_with("run chmod 600 " + path));
    std::remove(path.c_str());
    CHECK(read_token_file(path).error().text == path + ": No such file or directory");
}
