#include "server/gateway/formats/atomic_value.h"

#include <stdexcept>
#include <utility>

#include <google/protobuf/util/json_util.h>
#include <nlohmann/json.hpp>

#include "fsm/command.h"
#include "server/base/name_check.h"
#include "server/connections/client_protobuf.h"
#include "server/connections/http/json_body.h"
#include "server/connections/http/json_errors.h"

namespace cairn::server {

Result<AtomicValueInput> parse_input(std::string_view body, bool is_binary) {
    AtomicValueInput input;
    if (is_binary) {
        if (const auto fault = parse_client_protobuf(body, input); fault != ProtobufFault::none) {
            return invalid("The body " + protobuf_fault_text(fault, input) + ".");
        }
        input.DiscardUnknownFields();
        return input;
    }
    if (const std::string fault = parse_json_body(body).fault; !fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    if (!parse_protobuf_json(body, input)) {
        return invalid(protobuf_json_error(body, *AtomicValueInput::descriptor()) +
                       " POST takes an AtomicValueInput; plain values are set with PUT.");
    }
    return input;
}

Awaitable<Result<fsm::Output>> call_input(Service& service, Context& context, WriteInput command) {
    if (command.input.has_watch() || command.input.has_events()) {
        const std::string target =
            name_target(command.input.has_watch() ? "/v1/watch/" : "/v1/events/",
                        std::string_view(command.name).substr(0, fsm::any_name_bytes_max));
        Problem problem =
            invalid("This command opens a stream and can't be sent here; use GET " + target + ".");
        problem.outcome = Outcome::not_applied;
        co_return problem;
    }
    if (!command.input.has_get()) {
        co_return co_await service.call(context, std::move(command));
    }
    if (std::optional<Problem> problem = check_idempotency_key(command.guard)) {
        co_return std::move(*problem);
    }
    Get get{.name = command.name};
    Result<Get::Answer> found = co_await service.call(context, std::move(get));
    if (!found) {
        co_return found.error();
    }
    if (!found->value) {
        co_return missing_value(command.name);
    }
    co_return fsm::Output{.kind = fsm::Output::Kind::get,
                          .index = found->value->index,
                          .value = std::move(found->value)};
}

std::string output_bytes(const fsm::Output& output, bool is_binary) {
    atomix::multiraft::atomic::value::v1::AtomicValueOutput message;
    std::string bytes;
    const bool is_written =
        fsm::encode_value_output(output, message) &&
        (is_binary ? message.SerializeToString(&bytes)
                   : google::protobuf::util::MessageToJsonString(message, &bytes).ok());
    if (!is_written) {
        throw std::logic_error("an output of the service is not an AtomicValueOutput");
    }
    return bytes;
}

}  // namespace cairn::server
