#include "server/gateway/refused_connection.h"

#include <atomic>
#include <chrono>
#include <string>
#include <utility>

#include "server/gateway/http/stream_transport.h"
#include "server/gateway/routes/router.h"
#include "server/gateway/standard_headers.h"

namespace cairn::server {
namespace {

// Of the whole process, which keeps few file descriptors in reserve.
constexpr int waiting_refusals_max = 32;
std::atomic<int> waiting_refusals{0};

std::string overloaded_bytes(const GatewayState& gateway, std::string request,
                             std::string_view reason) {
    Problem problem = passing(Cause::overloaded, reason);
    problem.outcome = Outcome::not_applied;
    HttpResponse response(std::move(problem));
    add_node_headers(gateway.service->view(), 0, response);
    RequestHead head;
    if (parse_head(request, gateway.options.gate, head).head_bytes > 0 &&
        is_event_source(head.request)) {
        add_cors_headers(head.request, gateway.options.api.origins, response);
        response.add_header("Retry-After", "1");
        make_retry_later(response, head.minor_version > 0);
    }
    return last_response_bytes(std::move(response));
}

Task answer_overloaded(std::shared_ptr<GatewayState> gateway, std::shared_ptr<Socket> socket,
                       std::string_view reason) {
    boost::system::error_code ignored;  // it is closed in any case
    if (++waiting_refusals <= waiting_refusals_max) {
        Timer timer(gateway->executor, std::chrono::milliseconds(200));
        timer.async_wait([socket](boost::system::error_code error) { socket->cancel(error); });
        co_await socket->async_wait(Socket::wait_read, as_value);
    }
    --waiting_refusals;
    socket->non_blocking(true, ignored);
    const GateLimits& limits = gateway->options.gate;
    std::string request(limits.target_bytes_max + limits.fields_bytes_max, '\0');
    request.resize(socket->read_some(net::buffer(request), ignored));
    // What the socket doesn't take at once is not said.
    socket->write_some(net::buffer(overloaded_bytes(*gateway, std::move(request), reason)),
                       ignored);
    socket->shutdown(Socket::shutdown_both, ignored);
    socket->close(ignored);
}

}  // namespace

void refuse_connection(std::shared_ptr<GatewayState> gateway, Socket socket,
                       std::string_view reason) {
    const Executor executor = gateway->executor;
    spawn(
        executor,
        answer_overloaded(std::move(gateway), std::make_shared<Socket>(std::move(socket)), reason),
        "refused connection");
}

}  // namespace cairn::server
