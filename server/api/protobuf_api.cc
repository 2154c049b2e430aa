#include "server/api/protobuf_api.h"

#include <google/protobuf/util/json_util.h>

#include "atomix/multiraft/atomic/value/v1/fsm.pb.h"
#include "fsm/command.h"
#include "server/api/json_body.h"
#include "server/api/value_api.h"
#include "server/base/percent.h"

namespace cairn::server {
namespace {

namespace seed = ::atomix::multiraft::atomic::value::v1;

// Parses the body; returns an error message, or none.
std::optional<std::string> parse_input(std::string_view body, bool is_binary,
                                       seed::AtomicValueInput& input) {
    if (is_binary) {
        if (!input.ParseFromArray(body.data(), static_cast<int>(body.size()))) {
            return "The body is not a valid AtomicValueInput.";
        }
        input.DiscardUnknownFields();  // must not get into the log
        return std::nullopt;
    }
    if (const CheckedJson checked = check_json(body); !checked.fault.empty()) {
        return "The body " + checked.fault + ".";
    }
    const auto status =
        google::protobuf::util::JsonStringToMessage({body.data(), body.size()}, &input);
    if (status.ok()) {
        return std::nullopt;
    }
    constexpr std::size_t reason_bytes_max = 200;
    const std::string reason(status.message().data(), status.message().size());
    return "The body is not a valid AtomicValueInput in protobuf's JSON mapping: " +
           reason.substr(0, reason_bytes_max);
}

// True if the value or the ttl of a set or update was refused.
template <typename Command>
bool refuse_value(const Command& command, const ApiOptions& options, Exchange& exchange) {
    if (refuse_size(command.value().size(), options, exchange)) {
        return true;
    }
    if (command.has_ttl() && !fsm::ttl_ns_of(command.ttl())) {
        respond_invalid(exchange, "ttl must be a positive duration of at most 100 years.");
        return true;
    }
    return false;
}

Decision respond_is_stream(std::string_view kind, Exchange& exchange) {
    std::string detail = "This command opens a stream and can't be sent here; use GET /v1/";
    detail += kind;
    detail += '/';
    percent_encode_path(exchange.name, detail);
    return respond_invalid(exchange, detail + ".");
}

}  // namespace

Decision decide_post(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                     Exchange& exchange) {
    if (request.count("If-Match") > 0 || request.count("If-None-Match") > 0) {
        return respond_invalid(
            exchange,
            "POST does not support If-Match and If-None-Match; set prevIndex in the command.");
    }
    const auto type = media_type(request.header("Content-Type"));
    exchange.is_binary = equal_ignoring_case(type, protobuf_type);
    // Required, because pages of other sites can send a POST without one.
    if (!exchange.is_binary && !equal_ignoring_case(type, "application/json")) {
        return respond_problem(exchange, Code::unsupported_media_type,
                               "Send an AtomicValueInput as application/json (protobuf's JSON "
                               "mapping) or application/x-protobuf.");
    }
    seed::AtomicValueInput input;
    if (const auto error = parse_input(request.body, exchange.is_binary, input)) {
        return respond_invalid(exchange, *error);
    }
    return decide_input(input, options, operation, exchange);
}

Decision decide_input(const seed::AtomicValueInput& input, const ApiOptions& options,
                      Operation& operation, Exchange& exchange) {
    exchange.render = render_protobuf;
    switch (input.input_case()) {
        case seed::AtomicValueInput::kGet:
            exchange.is_write = false;
            exchange.is_read = true;
            return begin_operation(exchange, options, Operation::Kind::get, operation);
        case seed::AtomicValueInput::kSet:
            if (refuse_value(input.set(), options, exchange)) {
                return Decision::respond;
            }
            break;
        case seed::AtomicValueInput::kUpdate:
            exchange.has_prev_index_0 = input.update().prev_index() == 0;
            if (refuse_value(input.update(), options, exchange)) {
                return Decision::respond;
            }
            break;
        case seed::AtomicValueInput::kDelete:
            break;
        case seed::AtomicValueInput::kWatch:
            return respond_is_stream("watch", exchange);
        case seed::AtomicValueInput::kEvents:
            return respond_is_stream("events", exchange);
        case seed::AtomicValueInput::INPUT_NOT_SET:
            return respond_invalid(exchange,
                                   "The command is empty; it must be get, set, update or delete.");
    }
    const std::string bytes = input.SerializeAsString();
    return begin_write(exchange, options, operation, [&](const fsm::Idempotency& idempotency) {
        fsm::encode_input(exchange.name, bytes, operation.command, idempotency);
    });
}

void render_protobuf(const Operation& operation, Exchange& exchange) {
    seed::AtomicValueOutput output;
    if (!fsm::encode_value_output(operation.output, output)) {
        render_output_problem(operation.output, exchange);
        return;
    }
    HttpResponse& response = exchange.response;
    if (operation.output.index != 0) {
        set_entity_tag(operation.output.index, response);
    }
    add_attribute_headers(operation, response);
    if (exchange.is_binary) {
        response.content_type = protobuf_type;
        output.SerializeToString(&response.body);
        return;
    }
    const auto status = google::protobuf::util::MessageToJsonString(output, &response.body);
    if (!status.ok()) {
        ProblemExtras extras;
        // A write was applied, but an error can't say that.
        extras.outcome = exchange.is_write ? Outcome::unknown : Outcome::none;
        respond_problem(exchange, Code::internal,
                        "The result can't be written as JSON; use application/x-protobuf.", extras);
    }
}

}  // namespace cairn::server
