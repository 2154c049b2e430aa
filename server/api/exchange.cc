#include "server/api/exchange.h"

#include <algorithm>
#include <memory>
#include <new>
#include <utility>

namespace cairn::server {

void Exchange::reset() {
    response.reset();
    cors.reset();
    route = 0;
    method = 0;
    is_multiplexed = false;
    render = nullptr;
    name.clear();
    is_public = false;
    is_write = false;
    is_read = false;
    is_binary = false;
    is_conditional = false;
    has_prev_index_0 = false;
    idempotency_key.clear();
    if_match = {};
    if_none_match.kind = IfNoneMatch::Kind::absent;
    if_none_match.indexes.clear();
    new_tokens.clear();
}

Decision respond_problem(Exchange& exchange, Code code, std::string_view detail,
                         ProblemExtras extras) {
    if (exchange.is_write && extras.outcome == Outcome::none) {
        extras.outcome = Outcome::not_applied;
    }
    make_problem(code, detail, extras, exchange.response);
    return Decision::respond;
}

Decision begin_operation(const Exchange& exchange, const ApiOptions& options, Operation::Kind kind,
                         Operation& operation) {
    std::string command = std::move(operation.command);  // keeps its memory
    std::string name = std::move(operation.name);
    // Half the cost of assigning a new one.
    std::destroy_at(&operation);
    Operation& next = *new (&operation) Operation;
    next.command = std::move(command);
    next.command.clear();
    next.name = std::move(name);
    next.name = exchange.name;
    next.kind = kind;
    const Parameters& parameters = exchange.parameters;
    next.timeout_ms =
        parameters.timeout_ms != 0 ? parameters.timeout_ms : options.default_timeout_ms;
    next.after = parameters.after;
    next.delimiter = parameters.delimiter;
    next.search = parameters.search;
    next.limit = parameters.limit;
    next.at_index = parameters.at_index;
    next.details = parameters.details;
    next.min_index = parameters.min_index;
    next.consistency = parameters.consistency;
    if (next.consistency == Consistency::lease && !options.lease_reads) {
        next.consistency = Consistency::linearizable;
    }
    return Decision::operate;
}

std::size_t result_bytes(const Operation& operation) {
    const auto size_of = [](const fsm::Bytes& bytes) { return bytes ? bytes.size() : 0; };
    std::size_t total = operation.output.value_bytes();
    for (const fsm::ListItem& item : operation.page.items) {
        total += item.name.size() + size_of(item.value.bytes);
    }
    for (const fsm::PastValue& version : operation.versions) {
        total += size_of(version.bytes);
    }
    return total;
}

bool refuse_idempotency_key(std::string_view key, Exchange& exchange) {
    constexpr std::size_t key_bytes_max = 255;
    const bool visible = std::ranges::all_of(key, [](char c) { return c > ' ' && c < '\x7f'; });
    if (key.empty() || key.size() > key_bytes_max || !visible) {
        respond_invalid(
            exchange,
            "An idempotency key must have 1 to 255 visible ASCII characters, without spaces.");
        return true;
    }
    exchange.idempotency_key.assign(key);
    return false;
}

bool refuse_content_type(const HttpRequest& request, Exchange& exchange) {
    if (equal_ignoring_case(media_type(request.header("Content-Type")), "application/json")) {
        return false;
    }
    respond_problem(exchange, Code::unsupported_media_type,
                    "Send the body as JSON with Content-Type: application/json.");
    return true;
}

// FNV-1a.
std::uint64_t request_fingerprint(std::string_view command, bool is_conditional) {
    constexpr std::uint64_t prime = 0x100000001b3U;
    std::uint64_t hash = 0xcbf29ce484222325U;
    for (const char c : command) {
        hash = (hash ^ static_cast<unsigned char>(c)) * prime;
    }
    return (hash ^ (is_conditional ? 1U : 0U)) * prime;
}

}  // namespace cairn::server
