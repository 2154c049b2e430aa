// What a client sends over HTTP, from the bytes of a connection to the bytes of the answers: the
// session with its parser and checks, bodies of either framing, routes, service and state machine.
//
// However the bytes are cut the answers are the same; what the gate lets through is framed as a
// second, simpler reader understands it; nothing a client sent gets a line of its own into an
// answer.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/connections/gateway_options.h"
#include "server/connections/http/chunked_body.h"
#include "server/connections/http/credentials.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/formats/flag_json.h"
#include "server/service/service.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/quiet_log.h"
#include "tests/support/local_connection.h"

namespace cairn::fuzz {
namespace {

using namespace cairn::server;  // NOLINT: the whole file is about it

constexpr std::size_t value_bytes_max = 4096;
constexpr std::size_t body_bytes_max = 6 * value_bytes_max + (std::size_t{64} << 10);

// What framed a request, read back from a head that passed, by other means than the gate's.
struct Framing {
    int hosts = 0;
    int lengths = 0;
    int codings = 0;
    std::string length;
    std::string coding;
};

std::string lower(std::string_view text) {
    std::string result(text);
    std::transform(result.begin(), result.end(), result.begin(),
                   [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; });
    return result;
}

std::string without_blanks(std::string_view text) {
    std::string result;
    for (const char c : text) {
        if (c != ' ' && c != '\t') {
            result += c;
        }
    }
    return result;
}

Framing framing_of(std::string_view head) {
    Framing framing;
    require(head.ends_with("\r\n\r\n"), "a head ends with an empty line");
    head.remove_suffix(2);
    bool is_request_line = true;
    while (!head.empty()) {
        const std::size_t end = head.find("\r\n");
        require(end != std::string_view::npos && end > 0, "every line of a head ends with CRLF");
        const std::string_view line = head.substr(0, end);
        head.remove_prefix(end + 2);
        for (const char c : line) {
            const auto byte = static_cast<unsigned char>(c);
            require((byte >= 0x20 || c == '\t') && byte != 0x7f, "no control byte in a head");
        }
        if (std::exchange(is_request_line, false)) {
            continue;
        }
        require(line.front() != ' ' && line.front() != '\t', "no folded line");
        const std::size_t colon = line.find(':');
        require(colon != std::string_view::npos && colon > 0, "every field has a name");
        require(line[colon - 1] != ' ' && line[colon - 1] != '\t', "no blank before the colon");
        const std::string name = lower(line.substr(0, colon));
        const std::string value = without_blanks(line.substr(colon + 1));
        if (name == "host") {
            ++framing.hosts;
        } else if (name == "content-length") {
            ++framing.lengths;
            framing.length = value;
        } else if (name == "transfer-encoding") {
            ++framing.codings;
            framing.coding = lower(value);
        }
    }
    return framing;
}

void check_framing(std::string_view bytes, const RequestHead& head) {
    const Framing framing = framing_of(bytes);
    require(framing.hosts == 1 || (framing.hosts == 0 && head.minor_version == 0), "one Host");
    require(framing.lengths + framing.codings <= 1, "one framing of the body");
    require(head.chunked == (framing.codings == 1), "chunked only when it says so");
    require(framing.codings == 0 || (framing.coding == "chunked" && head.minor_version == 1),
            "no coding but chunked, and only in HTTP/1.1");
    require(head.content_length.has_value() == (framing.lengths == 1), "a length when it says so");
    if (head.content_length) {
        std::string number = framing.length;
        number.erase(0, std::min(number.find_first_not_of('0'), number.size() - 1));
        require(number == std::to_string(*head.content_length), "the length that it says");
    }
}

// What was parsed and written again is parsed the same.
void check_rewritten(const RequestHead& head) {
    const HttpRequest& request = head.request;
    std::string bytes(request.method);
    bytes.append(" ").append(request.target).append(" HTTP/1.");
    bytes.append(std::to_string(head.minor_version)).append("\r\n");
    for (const auto& [name, value] : request.headers) {
        bytes.append(name).append(":").append(value).append("\r\n");
    }
    bytes += "\r\n";
    RequestHead again;
    require(parse_head(bytes, {}, again).head_bytes == bytes.size(),
            "an accepted head is accepted when it is written again");
    require(again.request.method == request.method && again.request.target == request.target &&
                again.request.headers == request.headers && again.chunked == head.chunked &&
                again.content_length == head.content_length && again.keep_alive == head.keep_alive,
            "and means the same");
}

// The body and where it ends, as the specification has it (RFC 9112 §7.1); nothing when this isn't
// a whole chunked body.
std::optional<std::string> plainly_decoded(std::string_view bytes) {
    std::string body;
    while (true) {
        std::size_t digits = 0;
        std::size_t size = 0;
        while (digits < bytes.size() && digits < 8 &&
               std::string_view("0123456789abcdefABCDEF").find(bytes[digits]) !=
                   std::string_view::npos) {
            size = size * 16 +
                   static_cast<std::size_t>(std::stoi(std::string(1, bytes[digits]), nullptr, 16));
            ++digits;
        }
        std::size_t line = bytes.find("\r\n");
        if (digits == 0 || line == std::string_view::npos) {
            return std::nullopt;
        }
        // Extensions may hold a quoted CRLF by nobody's rules: a line ends where it ends.
        bytes.remove_prefix(line + 2);
        if (size == 0) {
            break;
        }
        if (bytes.size() < size + 2 || bytes.substr(size, 2) != "\r\n") {
            return std::nullopt;
        }
        body += bytes.substr(0, size);
        bytes.remove_prefix(size + 2);
    }
    while (true) {
        const std::size_t line = bytes.find("\r\n");
        if (line == std::string_view::npos) {
            return std::nullopt;
        }
        bytes.remove_prefix(line + 2);
        if (line == 0) {
            return bytes.empty() ? std::optional(body) : std::nullopt;
        }
    }
}

void check_stranger(const HttpRequest& request) {
    auto tokens = std::make_shared<fsm::TokenTable>();
    tokens->add({.id = 1,
                 .hash = std::string(fsm::token_hash_bytes, 'x'),
                 .name = "root",
                 .grants = {{"", fsm::Access::admin}}});
    TokenView guarded;
    guarded.set_single_store(std::move(tokens), std::make_shared<StoreView>());
    Caller stranger;
    stranger.identify(credentials_of(request), guarded);
    require(!stranger.is_admitted(), "nobody guesses a token");
    require(login_of(request, stranger).empty(), "nor a cookie");
}

// What the session has to answer.
enum class Due : std::uint8_t { nothing, refusal, response, upgrade };

struct DueAnswer {
    Due due = Due::nothing;
    bool is_for_head = false;
};

// Removes the body from `input`. Returns `whole` if it is complete.
Due take_body(const RequestHead& head, std::string& input, Due whole) {
    std::size_t used = head.content_length.value_or(0);
    if (head.chunked) {
        ChunkedBody chunks(body_bytes_max);
        const ChunkedBody::Status status = chunks.put(input, used);
        require(used <= input.size(), "no more is used than there is");
        if (status != ChunkedBody::Status::complete) {
            return status == ChunkedBody::Status::need_more ? Due::nothing : Due::refusal;
        }
        require(plainly_decoded(input.substr(0, used)) == chunks.body(),
                "chunks mean what a plain reader reads");
    } else if (used > input.size()) {
        return used > body_bytes_max ? Due::refusal : Due::nothing;
    }
    input.erase(0, used);
    return whole;
}

// Removes the first request from `input`, and checks how it was parsed.
DueAnswer take_request(std::string& input) {
    input.erase(0, input.starts_with("\r\n") ? 2 : 0);
    if (input.empty() || input == "\r") {
        return {};
    }
    const GateLimits limits;
    std::string bytes = input;
    RequestHead head;
    const HeadParse parse = parse_head(bytes, limits, head);
    if (parse.head_bytes == 0) {
        require(parse.refusal || input.size() <= 3 * limits.target_bytes_max, "a head is bounded");
        return {parse.refusal ? Due::refusal : Due::nothing};
    }
    check_framing(input.substr(0, parse.head_bytes), head);
    check_rewritten(head);
    check_stranger(head.request);
    input.erase(0, parse.head_bytes);
    const Due whole = head.request.upgrade_websocket ? Due::upgrade : Due::response;
    return {take_body(head, input, whole), head.request.method == "HEAD"};
}

// Checks that the head holds what it should and nothing else. Leaves out what depends on the time.
std::string checked_text(const ReceivedResponse& answer) {
    require(answer.head.starts_with("HTTP/1.1 "), "an answer's head");
    std::string text;
    for (std::string_view head = answer.head; !head.empty();) {
        const std::string_view line = head.substr(0, head.find("\r\n"));
        head.remove_prefix(line.size() + 2);
        for (const char c : line) {
            const auto byte = static_cast<unsigned char>(c);
            require(byte >= 0x20 && byte != 0x7f, "no control byte in an answer's head");
        }
        const std::string name = lower(line.substr(0, line.find(':')));
        require(name != "injected", "no header that a client has made up");
        if (name != "date" && name != "server-timing" && name != "x-request-id") {
            text.append(line).append("\n");
        }
    }
    return text + answer.body;
}

// Creates no tokens, since their secrets are random.
class NodeWithoutTokens : public MachineNode {
 public:
    void submit(AnyRequest request) override {
        const auto* const write = std::get_if<AskedPointer<Write>>(&request);
        const bool is_token = write != nullptr && fsm::changes_tokens((*write)->query.command);
        failure = is_token ? Failure::no_leader : Failure::none;
        MachineNode::submit(std::move(request));
    }
};

std::vector<std::string> answers_to(std::string_view input, const std::vector<DueAnswer>& all_due,
                                    bool in_pieces) {
    const ServiceOptions service{.max_value_bytes = value_bytes_max};
    const GatewayOptions gateway{.api = {{"cairn.example"}, {{"https://app.example.com"}}}};
    NodeWithoutTokens node;
    LocalConnection connection(node, service, gateway);
    connection.start_http();
    Cuts cuts(input);
    while (!input.empty()) {
        const std::size_t bytes = in_pieces ? cuts.next(input.size()) : input.size();
        connection.send(input.substr(0, bytes));
        input.remove_prefix(bytes);
    }
    std::vector<std::string> answers;
    bool is_stream = false;
    for (const auto& [due, is_for_head] : all_due) {
        const auto answer = connection.take_response(is_for_head);
        require(answer.has_value(), "every request is answered");
        answers.push_back(checked_text(*answer));
        require(due != Due::refusal || (answer->status >= 400 && answer->is_last()),
                "a refusal ends the connection");
        is_stream = answer->is_stream;
        // Bytes after an upgrade are refused if they come before its answer.
        if (due == Due::upgrade && (is_stream || answer->status == 400)) {
            answers.back() = "upgrade";
        }
        if (answer->is_last()) {
            break;
        }
    }
    require(is_stream || connection.received.empty() ||
                connection.received == "HTTP/1.1 100 Continue\r\n\r\n",
            "nothing else is answered");
    require(connection.disconnect(), "the session ends with its connection");
    return answers;
}

// Any JSON that a client gives as a value means the same when it is stored.
void check_json_value(std::string_view text) {
    constexpr std::size_t bytes_max = 1000;  // the comparison recurses
    const std::string body = "{\"value\":[" + std::string(text.substr(0, bytes_max)) + "]}";
    const nlohmann::json sent = nlohmann::json::parse(body, nullptr, false);
    Put put;
    if (!parse_put_body(body, put)) {
        require(nlohmann::json::parse(put.value) == sent.at("value"), "a value keeps its meaning");
    }
}

}  // namespace

void run_input(std::string_view input) {
    check_json_value(input);
    std::string flag;
    require(append_flag("a", input, parse_flag_context(input).value_or(FlagContext{"u"}), flag) ||
                nlohmann::json::accept(flag),
            "a flag is JSON");
    const QuietLog log;
    std::vector<DueAnswer> all_due;
    std::string rest(input);
    for (DueAnswer next = take_request(rest); next.due != Due::nothing; next = take_request(rest)) {
        all_due.push_back(next);
        if (next.due == Due::refusal) {
            break;
        }
    }
    require(answers_to(input, all_due, false) == answers_to(input, all_due, true),
            "the answers don't depend on how the bytes are cut");
}

std::vector<std::string> seed_inputs() {
    const std::string host = "Host: localhost:8080\r\n";
    const std::string form = "Content-Type: application/x-www-form-urlencoded\r\n";
    const auto with_body = [&](std::string_view line, std::string_view headers,
                               std::string_view body) {
        return std::string(line) + " HTTP/1.1\r\n" + host + std::string(headers) +
               "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + std::string(body);
    };
    const auto bare = [&](std::string_view line, std::string_view headers) {
        return std::string(line) + " HTTP/1.1\r\n" + host + std::string(headers) + "\r\n";
    };
    const std::string put = with_body("PUT /v1/values/a/b?timeout=2s", "Idempotency-Key: k1\r\n",
                                      R"({"value":"x","ttl":"5s","prev_index":0})");
    const std::string raw =
        with_body("PUT /v1/raw/r%C3%A9?ttl=1m", "If-None-Match: *\r\n", "bytes");
    const std::string chunked = bare("PUT /v1/raw/chunked", "Transfer-Encoding: chunked\r\n") +
                                "5;name=value\r\nhello\r\n1\r\n!\r\n0\r\nTrailer: x\r\n\r\n";
    const std::string get = bare("GET /v1/values/a/b?consistency=local&min_index=1",
                                 "If-None-Match: \"1\"\r\nAccept: */*\r\n");
    return {
        put,
        raw,
        chunked,
        get,
        put + get + raw + chunked + bare("DELETE /v1/values/a/b", "If-Match: \"1\"\r\n"),
        bare("GET /v1/values?prefix=a&limit=2&keys_only=true&after=a", ""),
        bare("HEAD /v1/raw/r%C3%A9", "") + bare("OPTIONS /v1/values/x", ""),
        bare("GET /v1/watch/a",
             "Connection: Upgrade\r\nUpgrade: websocket\r\n"
             "Sec-WebSocket-Version: 13\r\nOrigin: https://app.example.com\r\n"
             "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"),
        with_body("POST /v1/values/a", "Content-Type: application/x-protobuf\r\n",
                  "\x0a\x02\x08\x01"),
        with_body("POST /v1/values/a", "Content-Type: application/json\r\n", R"({"get":{}})"),
        bare("GET /v1/cluster", "Connection: close\r\n") + get,
        with_body("POST /v1/cluster/members", "Content-Type: application/json\r\n",
                  R"({"id":4,"raft_address":"127.0.0.1:7084"})"),
        with_body("POST /v1/txn", "Content-Type: application/json\r\n",
                  R"({"operations":[{"put":{"name":"a","value":"x"}},{"get":{"name":"a"}}]})") +
            with_body("PATCH /v1/values/a", "Content-Type: application/json\r\n",
                      R"({"ttl":"1s"})") +
            bare("GET /v1/history/a?limit=1", "") + bare("GET /v1/events/a?cursor=1", ""),
        with_body("PUT /v1/values/a/b", form,
                  R"({"value":{"a":[-0,1.0,"\u00e9",null]},"ttl":null})") +
            bare("GET /v1/values/a/?keys_only=True&after_index=0&cluster=0", "") +
            bare("DELETE /v1/values/a/b", "If-Match: 1\r\n") + bare("GET /v1/watch/a/", ""),
        with_body("POST /v1/txn", form, R"({"operations":[{"put":{"name":"a","value":[{},1]}}]})"),
        R"({"a":[true,-0,1e2,"\"{:"],"value":{}})",
        with_body("PUT /v1/raw/flags/a", "", "25%") +
            with_body("POST /ofrep/v1/evaluate/flags/a", "",
                      R"({"context":{"targetingKey":"u"}})") +
            with_body("POST /ofrep/v1/evaluate/flags", "Cairn-Prefix: flags\r\n", "{}"),
        "GET /livez HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
        with_body("PUT /v1/raw/e", "Expect: 100-continue\r\n", "later"),
        bare("PUT /v1/raw/bad", "Transfer-Encoding: gzip\r\n") + put,
        bare("GET /v1/values/%0d%0aInjected:%20x", "Origin: https://evil.example\r\n"),
    };
}

}  // namespace cairn::fuzz
