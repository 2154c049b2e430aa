// What a client sends to the port of the etcd API, as gRPC or JSON: the sessions, the formats, the
// methods, the service and the state machine.
//
// Whatever comes in, what goes out is well-formed, and the session ends with its connection and
// gives its memory back.
#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/etcd/transport/grpc_format.h"
#include "server/etcd/transport/json_format.h"
#include "server/etcd/transport/json_session.h"
#include "server/etcd/transport/transport.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/quiet_log.h"
#include "tests/support/local_connection.h"

namespace cairn::fuzz {
namespace {

using namespace cairn::server;  // NOLINT: the whole file is about it

constexpr std::string_view preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
constexpr std::size_t frame_header_bytes = 9;

// The first byte of an input. Few random bytes get through HTTP/2, so `calls` has the framing made.
enum class Mode : std::uint8_t { bytes, calls, json };
constexpr int mode_count = 3;

std::string frame(char type, char flags, std::size_t stream, std::string_view payload) {
    const etcd::GrpcPrefix size = etcd::grpc_prefix_for(payload.size());
    const etcd::GrpcPrefix id = etcd::grpc_prefix_for(stream);
    return std::string(&size[2], 3) + type + flags + std::string(&id[1], 4) + std::string(payload);
}

// A literal of HPACK, for short texts.
std::string field(std::string_view name, std::string_view value) {
    return std::string(1, '\0') + static_cast<char>(name.size()) + std::string(name) +
           static_cast<char>(value.size()) + std::string(value);
}

// Each call is a method, a size and a request.
std::string frames_for(Fields fields) {
    std::string bytes = std::string(preface) + frame(4, 0, 0, {});
    for (std::size_t stream = 1; !fields.empty(); stream += 2) {
        const etcd::Method& method = etcd::methods()[fields.byte() % etcd::methods().size()];
        const std::string_view request = fields.bytes(fields.byte());
        const etcd::GrpcPrefix prefix = etcd::grpc_prefix_for(request.size());
        bytes += frame(1, 4, stream,
                       field(":method", "POST") + field(":path", method.grpc_path) +
                           field("content-type", "application/grpc") + field("grpc-timeout", "9S"));
        bytes +=
            frame(0, 1, stream, std::string(prefix.data(), prefix.size()) + std::string(request));
    }
    return bytes;
}

void check_frames(std::string_view bytes) {
    while (!bytes.empty()) {
        require(bytes.size() >= frame_header_bytes, "a frame has a header");
        const std::size_t size = etcd::grpc_message_bytes(std::string(2, '\0').append(bytes, 0, 3));
        require(size <= bytes.size() - frame_header_bytes, "a frame is complete");
        bytes.remove_prefix(frame_header_bytes + size);
    }
}

void check_session(std::string_view input) {
    MachineNode node;
    LocalConnection connection(node, {}, {});
    etcd::JsonSession::start(connection.gateway(), connection.take_server_socket());
    const bool is_grpc = input.starts_with("PRI ");
    for (Cuts cuts(input); !input.empty();) {
        const std::size_t bytes = cuts.next(input.size());
        connection.send(input.substr(0, bytes));
        input.remove_prefix(bytes);
    }
    if (is_grpc) {
        check_frames(connection.received);
    } else {
        require(connection.received.empty() || connection.received.starts_with("HTTP/1.1 "),
                "an answer's head");
    }
    // The worker's thread may have something to finish.
    while (!connection.disconnect()) {
        require(connection.gateway()->executor.context().run_one_for(std::chrono::seconds(10)) > 0,
                "the session ends with its connection");
    }
    require(connection.gateway()->service->pool().balance().total() == 0,
            "all memory is given back");
}

void check_json(Fields fields) {
    const etcd::Method& method = etcd::methods()[fields.byte() % etcd::methods().size()];
    const etcd::JsonRequests requests = etcd::parse_json_requests(method, fields.rest());
    require(requests.status.code != GrpcCode::ok || method.open != nullptr ||
                requests.messages.size() == 1,
            "a call has one request");
    require(nlohmann::json::accept(etcd::format_json_error(requests.status)), "an error is JSON");
    const std::string encoded = etcd::encode_grpc_message(fields.rest());
    require(std::ranges::all_of(encoded, [](char c) { return c >= ' ' && c <= '~'; }),
            "grpc-message is printable");
}

char number_of(std::string_view json_path) {
    return static_cast<char>(etcd::find_json_method(json_path) - etcd::methods().data());
}

std::string first_byte(Mode mode) {
    return {static_cast<char>(mode)};
}

// Takes paths and JSON bodies. Returns all of them as the input of frames_for().
std::string add_seeds(const std::vector<std::pair<std::string, std::string>>& requests,
                      std::vector<std::string>& seeds) {
    std::string calls;
    std::string http = "GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n";
    for (const auto& [path, body] : requests) {
        seeds.push_back(first_byte(Mode::json) + number_of(path) + body);
        const std::string message =
            etcd::parse_json_requests(*etcd::find_json_method(path), body).messages.at(0);
        calls += std::string{number_of(path), static_cast<char>(message.size())} + message;
        http += "POST " + path +
                " HTTP/1.1\r\nHost: localhost\r\nContent-Length: " + std::to_string(body.size()) +
                "\r\n\r\n" + body;
        seeds.push_back(first_byte(Mode::calls) + calls);
        seeds.push_back(first_byte(Mode::bytes) + http);
    }
    return calls;
}

// Each builds on those before it. They have no passwords, because a hash takes 85 ms.
void add_auth_seeds(std::vector<std::string>& seeds) {
    const std::vector<std::pair<std::string, std::string>> requests = {
        {"/v3/auth/user/add", R"({"name":"root","options":{"no_password":true}})"},
        {"/v3/auth/role/add", R"({"name":"r"})"},
        {"/v3/auth/role/grant",
         R"({"name":"r","perm":{"permType":"WRITE","key":"YQ==","range_end":"Yg=="}})"},
        {"/v3/auth/user/grant", R"({"user":"root","role":"r"})"},
        {"/v3/auth/user/changepw", R"({"name":"root","hashedPassword":"JDJhJDA0JA=="})"},
        {"/v3/auth/user/get", R"({"name":"root"})"},
        {"/v3/auth/user/list", "{}"},
        {"/v3/auth/role/get", R"({"role":"r"})"},
        {"/v3/auth/role/list", "{}"},
        {"/v3/auth/role/revoke", R"({"role":"r","key":"YQ==","range_end":"Yg=="})"},
        {"/v3/auth/user/revoke", R"({"name":"root","role":"r"})"},
        {"/v3/auth/role/delete", R"({"role":"r"})"},
        {"/v3/auth/user/delete", R"({"name":"a"})"},
        {"/v3/auth/disable", "{}"},
        {"/v3/auth/user/grant", R"({"user":"root","role":"root"})"},
        {"/v3/auth/enable", "{}"},
        {"/v3/auth/status", "{}"}};
    add_seeds(requests, seeds);
}

}  // namespace

void run_input(std::string_view input) {
    const QuietLog log;
    Fields fields(input);
    switch (static_cast<Mode>(fields.byte() % mode_count)) {
        case Mode::bytes:
            return check_session(fields.rest());
        case Mode::calls:
            return check_session(frames_for(fields));
        case Mode::json:
            return check_json(fields);
    }
}

std::vector<std::string> seed_inputs() {
    const std::vector<std::pair<std::string, std::string>> requests = {
        {"/v3/lease/grant", R"({"TTL":30,"ID":"7"})"},
        {"/v3/kv/put", R"({"key":"YQ==","value":"eA==","lease":7,"prev_kv":true})"},
        {"/v3/kv/range", R"({"key":"YQ==","range_end":"AA==","limit":2,"sort_order":"DESCEND"})"},
        {"/v3/kv/txn",
         R"({"compare":[{"key":"YQ==","target":"MOD","mod_revision":0}],)"
         R"("failure":[{"request_txn":{"success":[{"request_put":{"key":"Yg=="}}]}}]})"},
        {"/v3/lease/keepalive", R"({"ID":7} {"ID":8})"},
        {"/v3/lease/timetolive", R"({"ID":7,"keys":true})"},
        {"/v3/kv/deleterange", R"({"key":"YQ==","range_end":"Yw==","prev_kv":true})"},
        {"/v3/kv/compaction", R"({"revision":2})"},
        {"/v3/cluster/member/list", "{}"},
        {"/v3/auth/authenticate", R"({"name":"a","password":"b"})"},
        {"/v3/watch", R"({"create_request":{"key":"YQ==","start_revision":1}})"}};
    std::vector<std::string> seeds;
    const std::string calls = add_seeds(requests, seeds);
    const std::string controls = frame(6, 0, 0, "12345678") +
                                 frame(8, 0, 0, std::string_view("\0\0\1\0", 4)) +
                                 frame(3, 0, 21, std::string_view("\0\0\0\10", 4)) +
                                 frame(4, 0, 0, std::string_view("\0\4\0\0\0\1", 6));
    seeds.push_back(first_byte(Mode::bytes) + frames_for(Fields(calls)) + controls);
    add_auth_seeds(seeds);
    return seeds;
}

}  // namespace cairn::fuzz
