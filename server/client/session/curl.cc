#include "server/client/session/curl.h"

#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "server/base/shell_word.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

using server::is_plain_in_shell;
using server::shell_word;

// For printf, with bytes that aren't plain as \ooo.
std::string printf_format(std::string_view bytes) {
    std::string format;
    for (const char letter : bytes) {
        if (is_plain_in_shell(letter) && letter != '%' && letter != '-') {
            format += letter;
        } else {
            format += fmt::format("\\{:03o}", static_cast<unsigned char>(letter));
        }
    }
    return "'" + format + "'";
}

std::string file_option(std::string_view option, const std::string& path) {
    return path.empty() ? "" : fmt::format(" {} {}", option, shell_word(path));
}

}  // namespace

std::string curl_line(const Connection& connection, CurlRequest request) {
    server::HttpQuestion& http = request.http;
    server::add_store(connection.store, http);
    std::string line;
    std::string data;
    if (!request.input_file.empty()) {
        data = " --data-binary " + shell_word("@" + request.input_file);
    } else if (request.has_value && is_plain_text(http.body, "\n")) {
        data = " --data-raw " + shell_word(http.body);
    } else if (request.has_value) {
        line = "printf " + printf_format(http.body) + " | ";
        data = " --data-binary @-";
    } else if (!http.body.empty()) {
        std::string body = json_line(http.body);
        body.pop_back();
        data = " --data-raw " + shell_word(body);
    }
    line += "curl -sS";
    if (request.is_stream) {
        line += " -N";
    }
    if (connection.has_timeout) {
        line += fmt::format(
            " {} {}", request.is_stream || request.is_download ? "--connect-timeout" : "--max-time",
            static_cast<double>((connection.timeout + request.wait).count()) / 1000);
    }
    if (http.method != "GET") {
        line += " -X " + http.method;
    }
    for (const auto& [name, value] : http.headers) {
        line += " -H " + shell_word(name + ": " + value);
    }
    line += file_option("--cacert", connection.ca);
    line += file_option("--cert", connection.certificate);
    line += file_option("--key", connection.key);
    if (!connection.token_file.empty() || !connection.token.empty()) {
        // Not as an argument, which everybody on the machine can read.
        line +=
            " -H @<(echo \"Authorization: Bearer " +
            (connection.token_file.empty() ? "$CAIRN_TOKEN"
                                           : "$(cat " + shell_word(connection.token_file) + ")") +
            "\")";
    }
    line += data;
    line += file_option("-f -o", request.output_file);
    return line + " " + shell_word(connection.endpoints.front().url() + http.target) + "\n";
}

}  // namespace cairn::client
