// POST /v1/txn: several operations that apply together or not at all.

#include "fsm/serialize.h"
#include "fsm/transaction.h"
#include "server/connections/client_protobuf.h"
#include "server/gateway/formats/transaction_json.h"
#include "server/gateway/routes/route.h"
#include "server/service/value_calls.h"

namespace cairn::server {
namespace {

Result<Transact> parse_transaction(ApiRequest& request) {
    Transact call{.guard = {request.idempotency_key}};
    const std::string_view body = request.http.body;
    if (request.has_json_body()) {
        if (const auto error = parse_transaction_json(body, call)) {
            return with_protobuf_hint(request, *error);
        }
    } else if (!request.has_content_type(protobuf_type)) {
        return unsupported_media_type();
    } else if (const auto fault = parse_client_protobuf(body, call.transaction);
               fault == ProtobufFault::none) {
        call.transaction.DiscardUnknownFields();
        drop_excess_operations(call.transaction);
    } else {
        return invalid("The body " + protobuf_fault_text(fault, call.transaction) + ".");
    }
    if (auto problem = add_query_comment(request, call.guard)) {
        return std::move(*problem);
    }
    // is_write stays set: clients rely on the outcome in the errors of every transaction.
    request.is_read = fsm::only_reads(call.transaction);
    return call;
}

HttpResponse transaction_response(const ApiRequest& request, const v1::TransactionOutput& output) {
    HttpResponse response;
    if (request.has_content_type(protobuf_type)) {
        response.content_type = protobuf_type;
        fsm::serialize_into(output, response.body);
    } else {
        append_transaction_json(output, response.body);
    }
    return response;
}

}  // namespace

std::span<const Route> transaction_routes() {
    static constexpr Route routes[] = {
        {"/v1/txn", "POST", Input::value_write | Input::body,
         serve_call<parse_transaction, transaction_response>},
    };
    return routes;
}

}  // namespace cairn::server
