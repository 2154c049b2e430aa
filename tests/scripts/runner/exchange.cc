#include "tests/scripts/runner/exchange.h"

#include <array>
#include <cerrno>

#include <fcntl.h>
#include <strings.h>
#include <sys/socket.h>

#include "server/client/api/json.h"
#include "server/client/terminal/output.h"
#include "tests/scripts/runner/notation.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

struct Recording {
    Descriptor file;
    std::string script;
};

Recording& recording() {
    static Recording only;
    return only;
}

client::Json message_json(const Message& message) {
    client::Json json = client::with_bytes("body", message.body);
    client::Json& headers = json["headers"] = client::Json::object();
    for (const auto& [name, value] : message.headers) {
        headers[name] = value;
    }
    return json;
}

void record_exchange(const Request& request, const Response& response) {
    if (!recording().file.is_open()) {
        return;
    }
    client::Json json;
    json["script"] = recording().script;
    json["method"] = request.method;
    json["target"] = request.target;
    json["request"] = message_json(request);
    json["status"] = response.status;
    json["response"] = message_json(response);
    const std::string line = json.dump(-1, ' ', false, client::Json::error_handler_t::replace);
    check_call(client::write_whole(recording().file.get(), line + "\n"), "--exchanges");
}

std::string request_bytes(const Request& request) {
    std::string bytes = request.method + " " + request.target + " HTTP/1.1\r\n";
    if (!request.header("Host")) {
        bytes += "Host: localhost\r\n";
    }
    for (const auto& [name, value] : request.headers) {
        bytes += name + ": " + value + "\r\n";
    }
    return bytes + "Content-Length: " + std::to_string(request.body.size()) + "\r\n\r\n" +
           request.body;
}

}  // namespace

std::optional<std::string> Message::header(std::string_view name) const {
    for (const auto& [own, value] : headers) {
        if (::strcasecmp(own.c_str(), std::string(name).c_str()) == 0) {
            return value;
        }
    }
    return std::nullopt;
}

void record_exchanges(const std::string& path) {
    recording().file =
        Descriptor(::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
    check_call(recording().file.is_open(), path);
}

void name_recorded_script(std::string name) {
    recording().script = std::move(name);
}

Exchange::Exchange(ScriptNode& node, Request request)
    : node_(node), request_(std::move(request)), socket_(node.connect()) {
    const std::string bytes = request_bytes(request_);
    std::string_view rest = bytes;
    const bool is_sent = node_.run_until([&] {
        while (!rest.empty()) {
            const ssize_t sent = ::send(socket_.get(), rest.data(), rest.size(), MSG_NOSIGNAL);
            if (sent < 0) {
                check_call(errno == EAGAIN || errno == EPIPE || errno == ECONNRESET, "send");
                // The node may refuse a request before it has read the body.
                return errno != EAGAIN || has_response();
            }
            rest.remove_prefix(static_cast<std::size_t>(sent));
        }
        return true;
    });
    if (!is_sent) {
        throw ScriptError("the node doesn't read the request");
    }
    node_.settle();
}

void Exchange::receive() {
    std::array<char, 65536> piece;
    while (!is_closed_) {
        const ssize_t size = ::recv(socket_.get(), piece.data(), piece.size(), 0);
        if (size < 0 && errno == EAGAIN) {
            return;
        }
        check_call(size >= 0 || errno == ECONNRESET, "recv");
        is_closed_ = size <= 0;
        received_.append(piece.data(), is_closed_ ? 0 : static_cast<std::size_t>(size));
    }
}

void Exchange::parse_head() {
    const std::size_t end = received_.find("\r\n\r\n");
    if (end == std::string::npos) {
        return;
    }
    const Lines lines = split_lines(replaced(received_.substr(0, end), "\r\n", "\n"));
    received_.erase(0, end + 4);
    response_.status = std::stoi(lines.at(0).substr(sizeof "HTTP/1.1"));
    for (std::size_t at = 1; at < lines.size(); ++at) {
        const std::size_t colon = lines[at].find(": ");
        response_.headers.emplace_back(lines[at].substr(0, colon), lines[at].substr(colon + 2));
    }
}

bool Exchange::has_response() {
    receive();
    if (response_.status == 0) {
        parse_head();
    }
    bool is_complete = false;
    if (request_.method == "HEAD" || response_.status == 204 || response_.status == 304) {
        is_complete = response_.status != 0;
    } else if (const std::optional<std::string> length = response_.header("Content-Length")) {
        is_complete = received_.size() >= std::stoul(*length);
    } else if (response_.status != 0) {
        throw ScriptError("the response is a stream; write a test in tests/cluster");
    }
    if (is_closed_ && !is_complete) {
        throw ScriptError("the node closed the connection before the end of its response");
    }
    return is_complete;
}

Response Exchange::finish() {
    if (!node_.run_until([this] { return has_response(); })) {
        throw ScriptError("no response; if the request waits, use start, advance and finish");
    }
    socket_.close();
    response_.body = std::move(received_);
    record_exchange(request_, response_);
    return std::move(response_);
}

}  // namespace cairn::scripts
