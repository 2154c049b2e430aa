#include "server/gateway/standard_headers.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "server/base/append.h"

namespace cairn::server {

void add_node_headers(const StoreView& view, fsm::Index index, HttpResponse& response) {
    response.add_lines(
        "Cairn-Index: ", index != 0 ? index : view.applied_index.load(std::memory_order_relaxed),
        "\r\nCairn-Node: ", view.node,
        "\r\nCairn-Leader: ", view.leader.load(std::memory_order_relaxed));
}

void add_standard_headers(const ApiRequest& request, HttpResponse& response) {
    const Receipt& receipt = request.context.receipt;
    add_node_headers(request.service.view(request.context),
                     receipt.served ? receipt.served->index : 0, response);
    add_cors_headers(request.http, request.options.origins, response);
    if (request.context.caller.access().stores.size() > 1) {
        // Two stores can have the same ETag for a name.
        response.add_header("Vary", "Authorization, Cairn-Store");
    }
    if (receipt.is_replayed) {
        response.add_header("Idempotency-Replayed", "true");
    }
    if (request.is_read) {
        const Consistency consistency =
            receipt.served ? receipt.served->consistency : request.parameters.read.consistency;
        // A cached response wouldn't have this consistency. Checking its ETag isn't enough, because
        // a recreated cluster gives the same index to other values.
        response.add_lines("Cairn-Consistency: ",
                           Parameters::consistency_names[static_cast<std::size_t>(consistency)],
                           "\r\nCache-Control: no-cache, no-store");
    }
}

void add_server_timing(const WriteTiming& timing, std::int64_t received_ns, std::int64_t now_ns,
                       HttpResponse& response) {
    std::array<char, 160> text;  // for four metrics, each with up to 19 digits
    char* end = text.data();
    const auto append = [&](std::string_view name, std::int64_t ns) {
        // Hundredths of a millisecond, cut.
        const auto hundredths = static_cast<std::uint64_t>(std::max<std::int64_t>(ns, 0) / 10'000);
        end = write_parts(end, ", ", name, ";dur=", hundredths / 100, ".");
        *end++ = static_cast<char>('0' + hundredths / 10 % 10);
        *end++ = static_cast<char>('0' + hundredths % 10);
    };
    if (timing.started_ns != 0) {
        append("queue", timing.started_ns - received_ns);
        if (timing.forwarded) {
            append("forward", now_ns - timing.started_ns);
        }
        if (timing.commit_ns != 0) {
            append("commit", timing.commit_ns);
        }
    }
    append("total", now_ns - received_ns);
    response.add_lines("Server-Timing: ", std::string_view(text.data() + 2, end));
}

}  // namespace cairn::server
