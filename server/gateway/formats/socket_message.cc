#include "server/gateway/formats/socket_message.h"

#include <nlohmann/json.hpp>

#include "fsm/command.h"
#include "fsm/transaction.h"
#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/base/reason_phrase.h"
#include "server/connections/client_protobuf.h"
#include "server/connections/http/http_problem.h"
#include "server/connections/http/json_body.h"
#include "server/connections/http/json_errors.h"
#include "server/gateway/formats/atomic_value.h"
#include "server/gateway/formats/plain_subscribe.h"
#include "server/gateway/formats/socket_shorthands.h"
#include "server/gateway/formats/transaction_json.h"
#include "server/gateway/formats/value_json.h"
#include "server/service/value_calls.h"

namespace cairn::server {
namespace {

std::optional<Problem> decode_protobuf_json(std::string_view text, v1::ClientMessage& message) {
    if (!parse_protobuf_json(text, message)) {
        return invalid("The message is invalid: " +
                       protobuf_json_error(text, *v1::ClientMessage::descriptor()));
    }
    return std::nullopt;
}

std::optional<Problem> decode_document(nlohmann::json& json, v1::ClientMessage& message) {
    // An index is a cursor, and replies give indexes as numbers.
    if (const auto subscribe = json.find("subscribe");
        subscribe != json.end() && subscribe->contains("cursor") &&
        (*subscribe)["cursor"].is_number_unsigned()) {
        (*subscribe)["cursor"] = (*subscribe)["cursor"].dump();
    }
    return decode_protobuf_json(json.dump(), message);
}

// Decodes a message that isn't a command.
std::optional<Problem> decode_other_message(nlohmann::json& json, v1::ClientMessage& message) {
    std::optional<Problem> problem = decode_document(json, message);
    if (problem && expand_shorthands(json)) {
        problem = decode_document(json, message);
    }
    if (problem) {
        problem->detail += example_for(json);
    }
    return problem;
}

// Decodes a message with "operations" as in POST /v1/txn. Its other members are those of any
// message.
std::optional<Problem> decode_plain_transaction(nlohmann::json& json, v1::ClientMessage& message) {
    nlohmann::json operations = std::move(json["operations"]);
    json.erase("operations");
    const Result<bool> omits_prev_values = take_omits_prev_values(json);
    if (!omits_prev_values) {
        return omits_prev_values.error();
    }
    if (auto problem = decode_protobuf_json(json.dump(), message);
        problem || operations.is_null()) {
        return problem;
    }
    if (message.request_case() != v1::ClientMessage::REQUEST_NOT_SET ||
        !fsm::any_name(message).empty()) {
        return invalid(
            "Beside \"operations\", the message can have only \"id\", \"timeout\", \"wait\", "
            "\"comment\", \"prev_values\" and \"idempotency_key\".");
    }
    message.mutable_txn()->set_omits_prev_values(*omits_prev_values);
    return operations.is_array() ? take_operations(operations, *message.mutable_txn())
                                 : invalid("\"operations\" must be an array.");
}

// Sets the message or the error.
void decode_client_message(std::string_view bytes, StreamEncoding encoding, ParsedMessage& parsed) {
    if (encoding == StreamEncoding::protobuf) {
        if (const auto fault = parse_client_protobuf(bytes, parsed.message);
            fault != ProtobufFault::none) {
            parsed.error =
                invalid("The message " + protobuf_fault_text(fault, parsed.message) + ".");
        }
        parsed.message.DiscardUnknownFields();
        if (parsed.message.has_txn()) {
            drop_excess_operations(*parsed.message.mutable_txn());
        }
        return;
    }
    if (parse_plain_subscribe(bytes, parsed.message)) {
        return;
    }
    auto [json, fault, id] =
        parse_json_body(bytes, transaction_json_values_max, ValuePlace::operations);
    parsed.id = id;
    if (!fault.empty()) {
        parsed.error = invalid("The message " + fault + ".");
    } else if (json.contains("operations")) {
        parsed.error = decode_plain_transaction(json, parsed.message);
        if (parsed.error) {
            parsed.error->outcome = Outcome::not_applied;
        }
    } else if (json.contains("subscribe") || (!json.contains("input") && !json.contains("txn"))) {
        parsed.error = decode_other_message(json, parsed.message);
    } else {
        json = nullptr;  // protobuf makes its own copy of a large value
        parsed.error = decode_protobuf_json(bytes, parsed.message);
        if (parsed.error) {
            parsed.error->detail += example_for(json);
        }
    }
}

template <class Message>
bool has_two_names(const Message& message) {
    return !message.name().empty() && !message.name_bytes().empty();
}

std::string begin_output_json(std::uint64_t id, const Receipt& receipt) {
    return id_prefix(id, StreamEncoding::json) +
           (receipt.is_replayed ? "\"replayed\":true,\"output\":" : "\"output\":");
}

v1::ServerMessage reply_to(std::uint64_t id, const Receipt& receipt) {
    v1::ServerMessage message;
    message.set_id(id);
    message.set_replayed(receipt.is_replayed);
    return message;
}

}  // namespace

ParsedMessage parse_client_message(std::string_view bytes, StreamEncoding encoding) {
    ParsedMessage parsed;
    decode_client_message(bytes, encoding, parsed);
    if (parsed.error) {
        return parsed;
    }
    parsed.id = parsed.message.has_id() ? MessageId(parsed.message.id()) : std::nullopt;
    if (!parsed.id) {
        parsed.error = invalid("The message must have an \"id\", a whole number that you choose.");
    } else if (parsed.message.request_case() == v1::ClientMessage::REQUEST_NOT_SET) {
        parsed.error = invalid(
            "The message must have one of \"subscribe\", \"unsubscribe\", \"operations\", "
            "\"input\" and \"txn\".");
    } else if (!parsed.message.wait().empty() && !parsed.message.has_txn()) {
        parsed.error = invalid(only_creates_wait);
        parsed.error->outcome = Outcome::not_applied;
    } else if (has_two_names(parsed.message) || has_two_names(parsed.message.subscribe())) {
        parsed.error =
            invalid("The message has the name both as text and as bytes; send only one of them.");
    }
    return parsed;
}

std::string id_prefix(std::uint64_t id, StreamEncoding encoding) {
    if (encoding == StreamEncoding::json) {
        return "{\"id\":" + std::to_string(id) + ",";
    }
    return reply_to(id, {}).SerializeAsString();
}

std::string result_message(std::uint64_t id, const fsm::Output& output, const Receipt& receipt,
                           StreamEncoding encoding) {
    // The AtomicValue protocol has no place for its deadline, lease and mark.
    const fsm::Value found = output.kind == fsm::Output::Kind::get ? *output.value : fsm::Value();
    const std::int64_t utc_offset_ns = receipt.served->utc_offset_ns;
    if (encoding == StreamEncoding::json) {
        std::string json = begin_output_json(id, receipt) + output_bytes(output, false);
        append_expire_member(found, utc_offset_ns, json);
        append_lease_member(found.lease, json);
        append_lock_member(found.is_lock(), json);
        return std::move(json) + '}';
    }
    v1::ServerMessage message = reply_to(id, receipt);
    fsm::set_any_lease(found.lease.or_empty(), message);
    message.set_lock(found.is_lock());
    if (found.deadline_ns != 0) {
        fsm::set_timestamp(fsm::utc_of(found.deadline_ns, utc_offset_ns),
                           *message.mutable_expire());
    }
    fsm::encode_value_output(output, *message.mutable_output());
    return message.SerializeAsString();
}

std::string result_message(std::uint64_t id, const v1::TransactionOutput& output,
                           const Receipt& receipt, StreamEncoding encoding) {
    if (encoding == StreamEncoding::json) {
        std::string json = begin_output_json(id, receipt);
        append_transaction_json(output, json);
        return std::move(json) + '}';
    }
    v1::ServerMessage message = reply_to(id, receipt);
    *message.mutable_txn() = output;
    return message.SerializeAsString();
}

std::string error_message(MessageId id, const Problem& problem, StreamEncoding encoding,
                          const std::optional<fsm::Cursor>& cursor) {
    if (encoding == StreamEncoding::json) {
        std::string json = id ? id_prefix(*id, encoding) : "{\"id\":null,";
        if (cursor) {
            append_all(json, "\"cursor\":\"", cursor->format(), "\",");
        }
        json += "\"error\":";
        append_problem_json(problem, json);
        return std::move(json) + '}';
    }
    v1::ServerMessage message = reply_to(id.value_or(0), {});
    message.set_cursor(cursor ? cursor->format() : "");
    v1::Problem& error = *message.mutable_error();
    error.set_type("about:blank");
    error.set_status(problem.status());
    error.set_title(std::string(reason_phrase(error.status())));
    error.set_detail(valid_utf8(problem.detail));
    error.set_code(std::string(name_of(problem.code())));
    error.set_reason(std::string(name_of(problem.reason)));
    error.set_max_value_bytes(problem.max_value_bytes);
    error.set_outcome(std::string(name_of(problem.outcome)));
    error.set_current_index(problem.current_index);
    error.set_leader(problem.leader);
    return message.SerializeAsString();
}

std::string unsubscribed_message(std::uint64_t id, const std::optional<fsm::Cursor>& cursor,
                                 StreamEncoding encoding) {
    if (encoding == StreamEncoding::json) {
        return id_prefix(id, encoding) + "\"type\":\"unsubscribed\"" +
               (cursor ? ",\"cursor\":\"" + cursor->format() + "\"}" : "}");
    }
    v1::ServerMessage message = reply_to(id, {});
    message.mutable_unsubscribed();
    message.set_cursor(cursor ? cursor->format() : "");
    return message.SerializeAsString();
}

}  // namespace cairn::server
