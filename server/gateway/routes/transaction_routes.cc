// POST /v1/txn: several operations that apply together or not at all.
#include <utility>

#include "fsm/transaction.h"
#include "server/gateway/formats/transaction_json.h"
#include "server/gateway/routes/route.h"
#include "server/service/value_calls.h"

namespace cairn::server {
namespace {

Result<Transact> parse_transaction(const ApiRequest& request) {
    Transact call{.guard = {request.idempotency_key}};
    const std::string_view body = request.http.body;
    if (!request.has_content_type(protobuf_type)) {
        if (const auto error = parse_transaction_json(body, call.transaction)) {
            return *error;
        }
        return call;
    }
    if (!call.transaction.ParseFromArray(body.data(), static_cast<int>(body.size()))) {
        return invalid("The body is not a valid Transaction.");
    }
    call.transaction.DiscardUnknownFields();
    drop_excess_operations(call.transaction);
    return call;
}

HttpResponse transaction_response(const ApiRequest& request, const v1::TransactionOutput& output) {
    HttpResponse response;
    if (request.has_content_type(protobuf_type)) {
        response.content_type = protobuf_type;
        output.SerializeToString(&response.body);
    } else {
        append_transaction_json(output, response.body);
    }
    return response;
}

Awaitable<HttpResponse> post_transaction(ApiRequest& request) {
    if (!request.has_content_type(protobuf_type) && !request.has_content_type(json_type)) {
        co_return unsupported_media_type();
    }
    Result<Transact> transaction = co_await request.parse(parse_transaction);
    if (!transaction) {
        co_return transaction.error();
    }
    // is_write stays set: clients rely on the outcome in the errors of every transaction.
    request.is_read = fsm::only_reads(transaction->transaction);
    const Result<v1::TransactionOutput> output = co_await request.call(std::move(*transaction));
    co_return co_await request.render(output, transaction_response);
}

}  // namespace

std::span<const Route> transaction_routes() {
    static constexpr Route routes[] = {
        {"/v1/txn", "POST", Input::write | Input::body, post_transaction},
    };
    return routes;
}

}  // namespace cairn::server
