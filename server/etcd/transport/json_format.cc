#include "server/etcd/transport/json_format.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <memory>
#include <optional>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver.h>
#include <google/protobuf/util/type_resolver_util.h>

#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/base/reason_phrase.h"
#include "server/connections/http/http_problem.h"
#include "server/connections/http/json_errors.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {
namespace {

namespace json_util = google::protobuf::util;

constexpr std::string_view type_url_prefix = "type.googleapis.com";
constexpr std::string_view json_blanks = " \t\r\n";

json_util::TypeResolver* type_resolver() {
    static const std::unique_ptr<json_util::TypeResolver> resolver(
        json_util::NewTypeResolverForDescriptorPool(
            std::string(type_url_prefix), google::protobuf::DescriptorPool::generated_pool()));
    return resolver.get();
}

std::string type_url_of(const google::protobuf::Message& type) {
    return std::string(type_url_prefix) + "/" + std::string(type.GetDescriptor()->full_name());
}

// The size of the object that `text` begins with, going by its braces; all of it if they don't
// close. Protobuf's parser checks the rest.
std::size_t json_object_bytes(std::string_view text) {
    std::size_t depth = 0;
    bool is_in_string = false;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (is_in_string) {
            i += c == '\\' ? 1 : 0;
            is_in_string = c != '"';
        } else if (c == '"') {
            is_in_string = true;
        } else if (c == '{') {
            ++depth;
        } else if (c == '}' && --depth == 0) {
            return i + 1;
        }
    }
    return text.size();
}

// Lua's cjson writes 14 digits, so it rounds from 10^14 on. Protobuf reads a number with a point or
// an exponent as a double, which rounds from 2^53 on.
bool may_be_rounded(std::string_view number) {
    constexpr double exact_below = 1e14;
    constexpr double double_exact_below = 0x1p53;
    if (number.find_first_of(".eE") == std::string_view::npos) {
        return false;
    }
    const double size = std::abs(std::strtod(std::string(number).c_str(), nullptr));
    if (size < exact_below || size >= double_exact_below) {
        return size >= double_exact_below;
    }
    std::string_view digits = number.substr(0, number.find_first_of("eE"));
    digits.remove_prefix(digits.find_first_of("123456789"));
    const std::size_t written = digits.size() - (digits.contains('.') ? 1 : 0);
    return written < std::to_string(static_cast<std::uint64_t>(size)).size();
}

// All numbers of the API are integers, and a rounded one means another revision or lease.
std::optional<std::string_view> find_rounded_number(std::string_view text) {
    bool is_in_string = false;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (is_in_string) {
            i += c == '\\' ? 1 : 0;
            is_in_string = c != '"';
        } else if (c == '"') {
            is_in_string = true;
        } else if (c >= '0' && c <= '9') {
            const std::string_view number =
                text.substr(i, text.find_first_not_of("0123456789.eE+-", i) - i);
            if (may_be_rounded(number)) {
                return number;
            }
            i += number.size() - 1;
        }
    }
    return std::nullopt;
}

Status parse_json_request(const Method& method, std::string_view object, std::string& message) {
    constexpr std::size_t reason_bytes_max = 200;  // it may quote the request
    if (const auto number = find_rounded_number(object)) {
        return {GrpcCode::invalid_argument,
                "invalid JSON: the number " + std::string(number->substr(0, reason_bytes_max)) +
                    " may have lost digits; send it as a string with all its digits"};
    }
    json_util::JsonParseOptions options;
    options.ignore_unknown_fields = true;
    const auto result =
        json_util::JsonToBinaryString(type_resolver(), type_url_of(method.request),
                                      {object.data(), object.size()}, &message, options);
    if (result.ok()) {
        return {};
    }
    return {GrpcCode::invalid_argument,
            "invalid JSON: " + protobuf_json_error(object, *method.request.GetDescriptor(),
                                                   UnknownMembers::ignored)};
}

}  // namespace

JsonRequests parse_json_requests(const Method& method, std::string_view body) {
    JsonRequests requests;
    while (method.open != nullptr || requests.messages.empty()) {
        body.remove_prefix(std::min(body.find_first_not_of(json_blanks), body.size()));
        if (body.empty()) {
            break;
        }
        if (body.front() != '{') {
            return {{GrpcCode::invalid_argument, "invalid JSON: a request must be an object"}};
        }
        if (requests.messages.size() == json_requests_max) {
            return {request_too_large_status()};
        }
        const std::size_t bytes = json_object_bytes(body);
        const Status status =
            parse_json_request(method, body.substr(0, bytes), requests.messages.emplace_back());
        if (status.code != GrpcCode::ok) {
            return {status};
        }
        body.remove_prefix(bytes);
    }
    if (method.open == nullptr) {
        requests.messages.resize(1);
    }
    return requests;
}

Reply format_json_response(const Method& method, std::string_view message, PiecePlace place) {
    json_util::JsonPrintOptions options;
    options.preserve_proto_field_names = true;
    Reply reply{.message = method.open != nullptr && place.number == 0 ? R"({"result":)" : ""};
    std::string& json = reply.message;
    // Protobuf doubles the string and fills all of it. Large values need a third more as base64.
    json.reserve(message.size() + message.size() * 3 / 8 + 256);
    {
        google::protobuf::io::ArrayInputStream input(message.data(),
                                                     static_cast<int>(message.size()));
        google::protobuf::io::StringOutputStream output(&json);
        const auto result = json_util::BinaryToJsonStream(
            type_resolver(), type_url_of(method.response), &input, &output, options);
        if (!result.ok()) {
            return {{GrpcCode::internal, "can't write the response as JSON: " + result.ToString()}};
        }
    }
    // The pieces are {"header":…}, then {"kvs":[…]} again and again.
    if (place.number > 0) {
        json.replace(0, place.number == 1 ? 1 : json.find('[') + 1, ",");
    }
    if (!place.is_last) {
        json.resize(json.size() - (place.number == 0 ? 1 : 2));
    }
    json += method.open != nullptr && place.is_last ? "}\n" : "";
    return reply;
}

// Clients read "error" or "message", depending on the version of etcd that they were written for.
std::string format_json_error(const Status& status) {
    std::string text;
    append_json_string(status.message, text);
    std::string json;
    append_all(json, R"({"error":)", text, R"(,"code":)", static_cast<unsigned>(status.code),
               R"(,"message":)", text, "}");
    return json;
}

std::string format_json_stream_error(const Status& status) {
    const auto code = static_cast<unsigned>(status.code);
    const int http_status = http_status_of(status.code);
    std::string json;
    append_all(json, R"({"error":{"code":)", code, R"(,"grpc_code":)", code, R"(,"http_code":)",
               static_cast<unsigned>(http_status), R"(,"http_status":")",
               reason_phrase(http_status), R"(","message":)");
    append_json_string(status.message, json);
    return json + "}}\n";
}

}  // namespace cairn::server::etcd
