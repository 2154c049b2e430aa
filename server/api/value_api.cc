#include "server/api/value_api.h"

#include "fsm/command.h"
#include "server/api/transaction_api.h"
#include "server/api/value_json.h"
#include "server/base/percent.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

// A page of a list ends at about this size.
constexpr std::size_t list_bytes_max = std::size_t{2} << 20;

bool has_if_none_match(const Exchange& exchange) {
    return exchange.if_none_match.kind != IfNoneMatch::Kind::absent;
}

// 0 for If-Match: *, which means any index.
fsm::Index prev_index_of(const IfMatch& match) {
    return match.kind == IfMatch::Kind::any ? 0 : match.index;
}

// Writes exchange.put_body.
Decision write_value(const ApiOptions& options, Operation& operation, Exchange& exchange) {
    PutBody& body = exchange.put_body;
    if (refuse_size(body.value.size(), options, exchange)) {
        return Decision::respond;
    }
    const int conditions = int{exchange.is_conditional} + int{has_if_none_match(exchange)} +
                           int{body.prev_index.has_value()} + int{body.create};
    if (conditions > 1) {
        return respond_invalid(
            exchange, "Use only one of If-Match, If-None-Match, \"prev_index\" and \"create\".");
    }
    if (exchange.if_none_match.kind == IfNoneMatch::Kind::tags) {
        return respond_invalid(
            exchange, "Writes only support If-None-Match: *, for a value that must not exist yet.");
    }
    exchange.has_prev_index_0 = body.prev_index == fsm::Index{0};
    if (exchange.is_conditional) {
        body.prev_index = prev_index_of(exchange.if_match);
    }
    body.create = body.create || has_if_none_match(exchange);
    if (!body.lease.empty() || body.keep_expiry) {
        return decide_single_put(options, operation, exchange);
    }
    return begin_write(exchange, options, operation, [&](const fsm::Idempotency& idempotency) {
        if (body.prev_index) {
            fsm::encode_update(exchange.name, body.value, body.ttl_ns, *body.prev_index,
                               operation.command, idempotency);
        } else {
            fsm::encode_set(exchange.name, body.value, body.ttl_ns, body.create, operation.command,
                            idempotency);
        }
    });
}

void respond_conflict(fsm::Index current_index, Exchange& exchange) {
    ProblemExtras extras;
    extras.current_index = current_index;
    respond_problem(
        exchange, Code::conflict,
        "The condition failed: the current index is " + std::to_string(current_index) + ".",
        extras);
}

// Browsers must not run a value as a page of this node (CVE-2020-25864).
void set_raw_body(const fsm::Value& value, HttpResponse& response) {
    response.content_type = "application/octet-stream";
    response.add_header("X-Content-Type-Options", "nosniff");
    response.add_header("Content-Security-Policy", "sandbox; default-src 'none'");
    response.body = *value.bytes;
}

void add_name_header(std::string_view field, const fsm::Bytes& name, HttpResponse& response) {
    if (name) {
        std::string encoded;
        percent_encode_path(*name, encoded);
        response.add_header(field, encoded);
    }
}

// The value that a GET returns; null if the response is complete without it.
const fsm::Value* find_value(const Operation& operation, Exchange& exchange) {
    const fsm::Output& output = operation.output;
    HttpResponse& response = exchange.response;
    if (operation.unchanged) {
        response.status = 304;
        if (output.index != 0) {
            set_entity_tag(output.index, response);
        }
        return nullptr;
    }
    if (output.status != fsm::Status::ok || !output.value) {
        render_output_problem(output, exchange);
        return nullptr;
    }
    const fsm::Value& value = *output.value;
    const IfMatch& match = exchange.if_match;
    if (match.kind == IfMatch::Kind::index && match.index != value.index) {
        respond_conflict(value.index, exchange);
        return nullptr;
    }
    set_entity_tag(value.index, response);
    if (exchange.if_none_match.names(value.index)) {
        response.status = 304;
        return nullptr;
    }
    return &value;
}

// The value that a DELETE has deleted; null if there was none and the response says so.
const fsm::Value* find_deleted(const fsm::Output& output, Exchange& exchange) {
    if (output.status != fsm::Status::ok || !output.value) {
        render_output_problem(output, exchange);
        return nullptr;
    }
    set_entity_tag(output.value->index, exchange.response);
    return &*output.value;
}

constexpr std::string_view websocket_version = "13";  // the only one, RFC 6455

Decision respond_upgrade_required(std::string_view detail, Exchange& exchange) {
    ProblemExtras extras;
    extras.status = 426;
    respond_problem(exchange, Code::invalid, detail, extras);
    exchange.response.add_header("Upgrade", "websocket");
    exchange.response.add_header("Sec-WebSocket-Version", websocket_version);
    return Decision::respond;
}

Decision check_websocket_version(const HttpRequest& request, Exchange& exchange) {
    return request.header("Sec-WebSocket-Version") == websocket_version
               ? Decision::stream
               : respond_upgrade_required("Sec-WebSocket-Version must be 13.", exchange);
}

Decision open_stream(StreamKind kind, const HttpRequest& request, Exchange& exchange) {
    StreamRequest& stream = exchange.stream;
    stream.kind = kind;
    stream.name = exchange.name;
    stream.prefix = exchange.parameters.is_prefix;
    stream.cursor = exchange.parameters.cursor;
    stream.parameters = exchange.parameters.stream;
    stream.transport = transport_of(request);
    stream.encoding = StreamEncoding::json;  // the handshake may choose another
    if (stream.transport == StreamTransport::websocket) {
        return check_websocket_version(request, exchange);
    }
    if (const auto error = take_last_event_id(request, stream.cursor)) {
        return respond_invalid(exchange, *error);
    }
    return Decision::stream;
}

}  // namespace

bool refuse_size(std::size_t value_bytes, const ApiOptions& options, Exchange& exchange) {
    if (value_bytes <= options.max_value_bytes) {
        return false;
    }
    respond_problem(exchange, Code::too_large,
                    "The value is too large; the limit is " +
                        std::to_string(options.max_value_bytes) + " bytes (--max-value-bytes).");
    return true;
}

Decision decide_get(const HttpRequest& /*request*/, const ApiOptions& options, Operation& operation,
                    Exchange& exchange) {
    begin_operation(exchange, options, Operation::Kind::get, operation);
    if (const auto known_index = exchange.parameters.known_index) {
        const int wait_ms = exchange.parameters.wait_ms;
        operation.known_index = *known_index;
        operation.wait_ms = wait_ms != 0 ? wait_ms : operation.timeout_ms;
    }
    return Decision::operate;
}

Decision decide_put(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                    Exchange& exchange) {
    const auto content_type = request.header("Content-Type");
    if (content_type.data() != nullptr &&
        !equal_ignoring_case(media_type(content_type), "application/json")) {
        return respond_problem(exchange, Code::unsupported_media_type,
                               "Send the body as JSON with Content-Type: application/json, or send "
                               "plain bytes to /v1/raw/NAME.");
    }
    if (const auto error = parse_put_body(request.body, exchange.put_body)) {
        return respond_invalid(exchange, *error);
    }
    return write_value(options, operation, exchange);
}

Decision decide_put_bytes(const HttpRequest& request, const ApiOptions& options,
                          Operation& operation, Exchange& exchange) {
    exchange.put_body = {.value = std::move(exchange.put_body.value)};  // keeps its memory
    exchange.put_body.value.assign(request.body);
    exchange.put_body.ttl_ns = exchange.parameters.ttl_ns;
    exchange.put_body.keep_expiry = exchange.parameters.keep_expiry;
    return write_value(options, operation, exchange);
}

Decision decide_delete(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                       Exchange& exchange) {
    if (request.count("If-None-Match") > 0) {
        return respond_invalid(exchange, "DELETE does not support If-None-Match; use If-Match.");
    }
    return begin_write(exchange, options, operation, [&](const fsm::Idempotency& idempotency) {
        fsm::encode_delete(exchange.name, prev_index_of(exchange.if_match), operation.command,
                           idempotency);
    });
}

Decision decide_list(const HttpRequest& /*request*/, const ApiOptions& options,
                     Operation& operation, Exchange& exchange) {
    exchange.name = exchange.parameters.prefix;
    return begin_operation(exchange, options, Operation::Kind::list, operation);
}

Decision decide_watch(const HttpRequest& request, const ApiOptions& /*options*/,
                      Operation& /*operation*/, Exchange& exchange) {
    return open_stream(StreamKind::watch, request, exchange);
}

Decision decide_events(const HttpRequest& request, const ApiOptions& /*options*/,
                       Operation& /*operation*/, Exchange& exchange) {
    return open_stream(StreamKind::events, request, exchange);
}

Decision decide_socket(const HttpRequest& request, const ApiOptions& /*options*/,
                       Operation& /*operation*/, Exchange& exchange) {
    if (!request.upgrade_websocket) {
        return respond_upgrade_required("This path requires a WebSocket connection.", exchange);
    }
    exchange.is_multiplexed = true;
    exchange.stream.transport = StreamTransport::websocket;
    return check_websocket_version(request, exchange);
}

void render_value(const Operation& operation, Exchange& exchange) {
    if (const fsm::Value* value = find_value(operation, exchange)) {
        append_value_json(exchange.name, *value, operation.utc_offset_ns, exchange.response.body,
                          operation.notes);
    }
}

void add_attribute_headers(const Operation& operation, HttpResponse& response) {
    if (operation.kind != Operation::Kind::get || !operation.output.value) {
        return;
    }
    const fsm::Value& value = *operation.output.value;
    if (value.deadline_ns != 0) {
        response.add_header("Cairn-Expire",
                            rfc3339_text(expire_utc_ns(value, operation.utc_offset_ns)));
    }
    add_name_header("Cairn-Lease", value.lease, response);
    if (operation.notes.time_ns != 0) {
        response.add_header("Cairn-Time", rfc3339_text(operation.notes.time_ns));
    }
    add_name_header("Cairn-By", operation.notes.by, response);
}

void render_bytes(const Operation& operation, Exchange& exchange) {
    if (const fsm::Value* value = find_value(operation, exchange)) {
        set_raw_body(*value, exchange.response);
        add_attribute_headers(operation, exchange.response);
    }
}

void render_written(const Operation& operation, Exchange& exchange) {
    const fsm::Output& output = operation.output;
    if (output.status != fsm::Status::ok) {
        render_output_problem(output, exchange);
        return;
    }
    HttpResponse& response = exchange.response;
    response.status = output.created ? 201 : 200;
    set_entity_tag(output.index, response);
    append_written_json(exchange.name, output.index,
                        output.prev_value ? &*output.prev_value : nullptr, response.body);
}

void render_deleted(const Operation& operation, Exchange& exchange) {
    if (const fsm::Value* value = find_deleted(operation.output, exchange)) {
        const fsm::Value without_ttl = {value->bytes, value->index, 0, value->lease};
        append_value_json(exchange.name, without_ttl, 0, exchange.response.body);
    }
}

void render_deleted_bytes(const Operation& operation, Exchange& exchange) {
    if (const fsm::Value* value = find_deleted(operation.output, exchange)) {
        set_raw_body(*value, exchange.response);
        add_name_header("Cairn-Lease", value->lease, exchange.response);
    }
}

void render_list(const Operation& operation, Exchange& exchange) {
    if (operation.page.too_old) {
        ProblemExtras extras;
        extras.status = 410;
        respond_problem(exchange, Code::not_found,
                        "This node's history doesn't reach back to at_index " +
                            std::to_string(operation.at_index) + "; start the list again.",
                        extras);
        return;
    }
    const bool has_folders = operation.delimiter != 0;
    ListPage page{operation.page.items, operation.page.next, 0, has_folders};
    if (!has_folders && operation.search.empty()) {
        page.at_index = operation.served_index;
    }
    append_list_json(page, exchange.parameters.keys_only, operation.utc_offset_ns, list_bytes_max,
                     exchange.response.body);
}

Decision decide_history(const HttpRequest& /*request*/, const ApiOptions& options,
                        Operation& operation, Exchange& exchange) {
    return begin_operation(exchange, options, Operation::Kind::history, operation);
}

void render_history(const Operation& operation, Exchange& exchange) {
    const fsm::Index before = exchange.parameters.known_index.value_or(UINT64_MAX);
    std::string& body = exchange.response.body;
    const fsm::PastValue* last = nullptr;
    std::size_t count = 0;
    body = "{\"versions\":[";
    for (const fsm::PastValue& version : operation.versions) {
        if (version.index >= before) {
            continue;
        }
        if (count == exchange.parameters.limit || (count > 0 && body.size() > list_bytes_max)) {
            body += "],\"next\":" + std::to_string(last->index) + "}";
            return;
        }
        body += count++ > 0 ? "," : "";
        last = &version;
        append_version_json(version, body);
    }
    if (last == nullptr) {
        render_output_problem({.status = fsm::Status::not_found}, exchange);
        return;
    }
    body += last->notes.is_truncated ? "],\"truncated\":true}" : "]}";
}

std::string_view missing_value_hint(const Exchange& exchange) {
    return exchange.has_prev_index_0 ? " \"prev_index\":0 means any existing value; to create a "
                                       "value only if it doesn't exist, use \"create\":true."
                                     : "";
}

void render_output_problem(const fsm::Output& output, Exchange& exchange) {
    ProblemExtras extras;
    switch (output.status) {
        case fsm::Status::not_found:
            // RFC 9110 §13.1.1: If-Match fails if there is no value.
            extras.status = exchange.is_conditional ? 412 : 404;
            respond_problem(exchange, Code::not_found,
                            "The value " + shown(exchange.name) + " does not exist." +
                                std::string(missing_value_hint(exchange)),
                            extras);
            return;
        case fsm::Status::conflict:
            respond_conflict(output.index, exchange);
            return;
        case fsm::Status::already_exists:
            extras.current_index = output.index;
            respond_problem(exchange, Code::already_exists,
                            "The value " + shown(exchange.name) + " already exists.", extras);
            return;
        case fsm::Status::idempotency_mismatch:
            respond_problem(exchange, Code::idempotency_mismatch,
                            "The idempotency key " + shown(exchange.idempotency_key) +
                                " was used for another request; use a new one.");
            return;
        case fsm::Status::invalid:
            respond_invalid(exchange, "The cluster rejected the command as invalid.");
            return;
        case fsm::Status::unauthorized:
            respond_problem(exchange, Code::unauthorized,
                            "The token is not valid; it may have been revoked or have expired.");
            exchange.response.add_header("WWW-Authenticate", "Bearer");
            return;
        case fsm::Status::forbidden:
            respond_problem(exchange, Code::forbidden, "Your token doesn't allow this.");
            return;
        case fsm::Status::ok:
            break;
    }
    // Another node broke the protocol.
    if (exchange.is_write) {
        extras.outcome = Outcome::unknown;
    }
    respond_problem(exchange, Code::internal,
                    "The leader's response doesn't match the request; check that all nodes run the "
                    "same version.",
                    extras);
}

}  // namespace cairn::server
