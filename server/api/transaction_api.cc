#include "server/api/transaction_api.h"

#include <nlohmann/json.hpp>

#include "fsm/text.h"
#include "fsm/transaction.h"
#include "server/api/value_api.h"
#include "server/api/value_json.h"
#include "server/base/duration.h"
#include "server/base/json_text.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

using Message = v1::TransactionOperation;
using v1::TransactionFailure;
using Error = std::optional<std::string>;

void set_ttl(std::int64_t ttl_ns, google::protobuf::Duration& message) {
    message.set_seconds(ttl_ns / ns_per_s);
    message.set_nanos(static_cast<std::int32_t>(ttl_ns % ns_per_s));
}

void set_put(PutBody& body, Message::Put& put) {
    put.set_value(std::move(body.value));
    put.set_create(body.create);
    put.set_keep_expiry(body.keep_expiry);
    put.set_lease(std::move(body.lease));
    if (body.ttl_ns) {
        set_ttl(*body.ttl_ns, *put.mutable_ttl());
    }
    if (body.prev_index) {
        put.set_prev_index(*body.prev_index);
    }
}

// Takes {"name", `index_name`?}. An empty `index_name` means none.
template <typename Part>
Error take_named(const nlohmann::json& json, std::string_view index_name, Part set_index) {
    for (const auto& [name, member] : json.items()) {
        if (name == "name") {
            continue;
        }
        if (name.empty() || name != index_name) {
            return "has an unknown member " + shown(name);
        }
        if (!member.is_number_unsigned()) {
            return shown(name) + " must be a whole number";
        }
        set_index(member.template get<fsm::Index>());
    }
    return std::nullopt;
}

// One operation, such as {"check":{"name":"c","index":7}}.
Error take_operation(nlohmann::json& json, Message& message) {
    if (!json.is_object() || json.size() != 1) {
        return "must be an object with one member: put, delete, check or get";
    }
    const std::string kind = json.begin().key();
    nlohmann::json& content = json.begin().value();
    if (!content.is_object() || !content.contains("name") || !content["name"].is_string()) {
        return shown(kind) + " must be an object with a \"name\"";
    }
    const std::string name = content["name"];
    if (kind == "put") {
        PutBody body;
        content.erase("name");
        if (Error error = parse_put_members(content, body)) {
            return "put: " + *error;
        }
        set_put(body, *message.mutable_put());
        message.mutable_put()->set_name(name);
        return std::nullopt;
    }
    if (kind == "delete") {
        message.mutable_delete_()->set_name(name);
        return take_named(content, "prev_index", [&](fsm::Index index) {
            message.mutable_delete_()->set_prev_index(index);
        });
    }
    if (kind == "check") {
        message.mutable_check()->set_name(name);
        if (!content.contains("index")) {
            return "check has no \"index\"; 0 means that the value must not exist";
        }
        return take_named(content, "index",
                          [&](fsm::Index index) { message.mutable_check()->set_index(index); });
    }
    if (kind == "get") {
        message.mutable_get()->set_name(name);
        return take_named(content, "", [](fsm::Index) {});
    }
    return "has an unknown type " + shown(kind) + "; supported: put, delete, check, get";
}

Error parse_json_transaction(std::string_view body, v1::Transaction& transaction) {
    std::string fault;
    nlohmann::json json = parse_json_body(body, fault, transaction_json_values_max);
    if (!fault.empty()) {
        return "The body " + fault + ".";
    }
    if (!json.is_object() || json.size() != 1 || !json.contains("operations") ||
        !json["operations"].is_array()) {
        return "The body must be {\"operations\":[…]}.";
    }
    int number = 0;
    for (nlohmann::json& operation : json["operations"]) {
        if (const Error error = take_operation(operation, *transaction.add_operations())) {
            return "Operation " + std::to_string(number) + " " + *error + ".";
        }
        ++number;
    }
    return std::nullopt;
}

Decision begin(const v1::Transaction& transaction, Render* render, const ApiOptions& options,
               Operation& operation, Exchange& exchange) {
    for (const Message& message : transaction.operations()) {
        if (refuse_size(message.put().value().size(), options, exchange)) {
            return Decision::respond;
        }
    }
    if (const std::string fault = fsm::transaction_fault(transaction); !fault.empty()) {
        return respond_invalid(exchange, fault);
    }
    exchange.uses.clear();
    for (const fsm::NameUse& use : fsm::uses_of(transaction)) {
        exchange.uses.emplace_back(use.access, use.name);
    }
    exchange.render = render;
    begin_write(exchange, options, operation, [&](const fsm::Idempotency& idempotency) {
        fsm::encode_transaction(transaction, operation.command, idempotency);
    });
    operation.kind = Operation::Kind::transaction;
    operation.needed_version = fsm::version_needed(transaction);
    return Decision::operate;
}

// ---- results

std::string reason_text(const TransactionFailure& failure) {
    const std::string name = shown(failure.name());
    switch (failure.reason()) {
        case TransactionFailure::NO_LEASE:
            return "The lease " + name + " doesn't exist.";
        case TransactionFailure::LEASE_FULL:
            return "The lease " + name + " has " + std::to_string(fsm::tied_values_max) +
                   " values already.";
        case TransactionFailure::LEASE_TIED:
            return "A lease can't have a lease itself: " + name + ".";
        case TransactionFailure::TOO_MANY:
            return "With " + name + ", the request deletes more than " +
                   std::to_string(fsm::deleted_together_max) +
                   " values, including those that end with their lease; delete fewer at once.";
        default:
            return failure.current_index() == 0
                       ? "The condition failed: " + name + " doesn't exist."
                       : "The condition failed: the current index of " + name + " is " +
                             std::to_string(failure.current_index()) + ".";
    }
}

std::string failed_json(const v1::TransactionOutput& output) {
    std::string json = "[";
    for (const TransactionFailure& failure : output.failed()) {
        json += json.size() > 1 ? ",{\"operation\":" : "{\"operation\":";
        json += std::to_string(failure.operation());
        json += ",\"name\":";
        append_json_string(failure.name(), json);
        json += ",\"current_index\":" + std::to_string(failure.current_index()) + "}";
    }
    return json + "]";
}

// Reads the output; true if the transaction changed nothing and the response says why.
bool respond_failure(const Operation& operation, bool has_list, v1::TransactionOutput& output,
                     Exchange& exchange) {
    if (!operation.error.empty()) {
        ProblemExtras extras;
        extras.retry_after_s = 1;
        respond_problem(exchange, Code::unavailable, operation.error, extras);
        return true;
    }
    const fsm::Output& result = operation.output;
    if (result.kind == fsm::Output::Kind::transaction && result.status == fsm::Status::invalid) {
        respond_invalid(exchange, "The transaction would return more than " +
                                      std::to_string(fsm::returned_bytes_max) +
                                      " bytes of values; get fewer at once.");
        return true;
    }
    if (!result.value || !output.ParseFromArray(result.value->bytes.data(),
                                                static_cast<int>(result.value->bytes.size()))) {
        render_output_problem(result, exchange);
        return true;
    }
    if (output.failed_size() == 0) {
        return false;
    }
    // What no other state would allow comes first.
    const auto& failures = output.failed();
    const TransactionFailure& failure =
        *std::ranges::max_element(failures, {}, [](const TransactionFailure& one) {
            return one.reason() == TransactionFailure::LEASE_TIED ? 2
                   : one.reason() == TransactionFailure::CONDITION ||
                           one.reason() == TransactionFailure::NO_LEASE
                       ? 0
                       : 1;
        });
    ProblemExtras extras;
    const bool is_condition = failure.reason() == TransactionFailure::CONDITION;
    const std::string failed = has_list ? failed_json(output) : "";
    extras.failed = failed;
    if (is_condition && !has_list && failure.current_index() != 0) {
        extras.current_index = failure.current_index();
    }
    if (failure.reason() == TransactionFailure::LEASE_FULL ||
        failure.reason() == TransactionFailure::TOO_MANY) {
        extras.status = 409;
    }
    respond_problem(
        exchange,
        failure.reason() == TransactionFailure::LEASE_TIED ? Code::invalid : Code::conflict,
        reason_text(failure) + std::string(is_condition && failure.current_index() == 0
                                               ? missing_value_hint(exchange)
                                               : ""),
        extras);
    return true;
}

fsm::Value value_of(const atomix::multiraft::atomic::value::v1::Value& message,
                    std::string_view lease) {
    return {fsm::Bytes(message.value()), message.index(), 0, fsm::Bytes::or_null(lease)};
}

void append_found(const v1::TransactionResult::Get& get, std::string& out) {
    append_value_member(get.value().value(), out);
    out += ",\"index\":" + std::to_string(get.value().index());
    if (get.has_expire()) {
        const std::int64_t expire_ns = get.expire().seconds() * ns_per_s + get.expire().nanos();
        out += ",\"expire\":\"" + rfc3339_text(expire_ns) + '"';
    }
    append_lease_member(fsm::Bytes::or_null(get.lease()), out);
}

void append_result(const v1::TransactionResult& result, std::string& out) {
    out += '{';
    if (result.has_put()) {
        out += "\"index\":" + std::to_string(result.put().index());
        if (result.put().has_prev_value()) {
            out += ",\"prev_value\":";
            append_bare_value_json(value_of(result.put().prev_value(), result.put().prev_lease()),
                                   out);
        }
    } else if (result.has_delete_()) {
        out += result.delete_().deleted() > 0 ? "\"deleted\":true" : "\"deleted\":false";
    } else if (result.has_get() && !result.get().has_value()) {
        out += "\"value\":null";
    } else if (result.has_get()) {
        append_found(result.get(), out);
    }
    out += '}';
}

void render_transaction(const Operation& operation, Exchange& exchange) {
    v1::TransactionOutput output;
    if (respond_failure(operation, true, output, exchange)) {
        return;
    }
    std::string& body = exchange.response.body;
    if (exchange.is_binary) {
        exchange.response.content_type = protobuf_type;
        body = *operation.output.value->bytes;
        return;
    }
    body = "{\"index\":" + std::to_string(output.index()) + ",\"results\":[";
    for (int i = 0; i < output.results_size(); ++i) {
        body += i == 0 ? "" : ",";
        append_result(output.results(i), body);
    }
    body += "]}";
}

// Of a transaction with one put or touch.
void render_put(const Operation& operation, Exchange& exchange) {
    v1::TransactionOutput output;
    if (respond_failure(operation, false, output, exchange)) {
        return;
    }
    const v1::TransactionResult::Put& put = output.results(0).put();
    exchange.response.status = put.created() ? 201 : 200;
    set_entity_tag(put.index(), exchange.response);
    const fsm::Value prev_value = value_of(put.prev_value(), put.prev_lease());
    append_written_json(exchange.name, put.index(), put.has_prev_value() ? &prev_value : nullptr,
                        exchange.response.body);
}

// Of a touch, or a put with keep_expiry: both need a value.
void render_changed(const Operation& operation, Exchange& exchange) {
    v1::TransactionOutput output;
    const bool is_missing =
        operation.output.status == fsm::Status::conflict && operation.output.value &&
        output.ParseFromArray(operation.output.value->bytes.data(),
                              static_cast<int>(operation.output.value->bytes.size())) &&
        output.failed(0).current_index() == 0;
    if (is_missing) {
        render_output_problem({.status = fsm::Status::not_found}, exchange);
    } else {
        render_put(operation, exchange);
    }
}

void render_prefix_deleted(const Operation& operation, Exchange& exchange) {
    v1::TransactionOutput output;
    if (!respond_failure(operation, false, output, exchange)) {
        exchange.response.body =
            "{\"deleted\":" + std::to_string(output.results(0).delete_().deleted()) +
            ",\"index\":" + std::to_string(output.index()) + "}";
    }
}

}  // namespace

Decision begin_transaction(const v1::Transaction& transaction, const ApiOptions& options,
                           Operation& operation, Exchange& exchange) {
    exchange.has_prev_index_0 =
        std::ranges::any_of(transaction.operations(), [](const Message& message) {
            return message.put().has_prev_index() && message.put().prev_index() == 0;
        });
    return begin(transaction, render_transaction, options, operation, exchange);
}

Decision decide_transaction(const HttpRequest& request, const ApiOptions& options,
                            Operation& operation, Exchange& exchange) {
    v1::Transaction transaction;
    exchange.is_binary =
        equal_ignoring_case(media_type(request.header("Content-Type")), protobuf_type);
    if (exchange.is_binary) {
        if (!transaction.ParseFromArray(request.body.data(),
                                        static_cast<int>(request.body.size()))) {
            return respond_invalid(exchange, "The body is not a valid Transaction.");
        }
        transaction.DiscardUnknownFields();  // must not get into the log
    } else if (refuse_content_type(request, exchange)) {
        return Decision::respond;
    } else if (const Error error = parse_json_transaction(request.body, transaction)) {
        return respond_invalid(exchange, *error);
    }
    return begin_transaction(transaction, options, operation, exchange);
}

Decision decide_single_put(const ApiOptions& options, Operation& operation, Exchange& exchange) {
    v1::Transaction transaction;
    Message::Put& put = *transaction.add_operations()->mutable_put();
    set_put(exchange.put_body, put);
    put.set_name(exchange.name);
    return begin(transaction, put.keep_expiry() ? render_changed : render_put, options, operation,
                 exchange);
}

Decision decide_touch(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                      Exchange& exchange) {
    if (refuse_content_type(request, exchange)) {
        return Decision::respond;
    }
    std::string fault;
    const nlohmann::json json = parse_json_body(request.body, fault);
    if (!fault.empty()) {
        return respond_invalid(exchange, "The body " + fault + ".");
    }
    if (!json.is_object() || json.size() != 1 || !json.contains("ttl") ||
        !json["ttl"].is_string()) {
        return respond_invalid(exchange, "The body must be {\"ttl\":\"30s\"}.");
    }
    const std::string text = json["ttl"];
    const std::optional<std::int64_t> ttl_ns = parse_duration(text);
    if (!ttl_ns) {
        return respond_invalid(exchange, ttl_error(text));
    }
    v1::Transaction transaction;
    Message::Touch& touch = *transaction.add_operations()->mutable_touch();
    touch.set_name(exchange.name);
    touch.set_prev_index(exchange.if_match.index);
    set_ttl(*ttl_ns, *touch.mutable_ttl());
    return begin(transaction, render_changed, options, operation, exchange);
}

Decision decide_delete_prefix(const HttpRequest& /*request*/, const ApiOptions& options,
                              Operation& operation, Exchange& exchange) {
    exchange.name = exchange.parameters.prefix;
    if (exchange.name.empty()) {
        return respond_invalid(exchange, "Name a prefix: DELETE /v1/values?prefix=app/.");
    }
    v1::Transaction transaction;
    transaction.add_operations()->mutable_delete_prefix()->set_prefix(exchange.name);
    return begin(transaction, render_prefix_deleted, options, operation, exchange);
}

}  // namespace cairn::server
