// One HTTP/1.1 connection: reads a request, has its route handle it, writes the response.
//
// Used on the gateway thread and owned by its coroutine. Pipelined requests are handled one after
// the other. Routes only get requests that are valid and complete. If it is unclear where a request
// ends, the connection ends after the response.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/connections/http_connection.h"
#include "server/gateway/response_batch.h"
#include "server/gateway/routes/router.h"

namespace cairn::server {

class HttpSession : public HttpConnection, public std::enable_shared_from_this<HttpSession> {
 public:
    static void start(std::shared_ptr<GatewayState> gateway, ClientSocket socket);

    HttpSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket);

    void turn_away() override;

 private:
    static Task run(std::shared_ptr<HttpSession> self);
    static Task watch_client(std::shared_ptr<HttpSession> self);

    // Answers a request whose head has come. It sets no response if the client is gone before the
    // rest.
    Task respond(std::optional<HttpResponse>& response);
    // check_request(), which needn't check the same host again.
    std::optional<HttpResponse> check(ApiRequest& request);
    // None: the node doesn't begin to read the body.
    std::optional<std::size_t> allowed_body_bytes(const ApiRequest& request) const;
    Awaitable<HttpResponse> refuse_body(ApiRequest& request);
    // For room to work on a large body, and for the cluster's word on an unknown token. Returns the
    // response if the request can't go on.
    Awaitable<std::optional<HttpResponse>> wait_for_node(const ApiRequest& request);
    // Adds what every response has, counts it and logs it.
    void complete(const ApiRequest& request, std::int64_t received_ns, HttpResponse& response);
    // The last response, to a request whose head couldn't be read.
    HttpResponse refuse(HttpProblem problem);
    // Also adds the id of the request to the response, if it has or needs one.
    void log(const HttpRequest& http, const Context& context, bool is_cluster_change,
             std::int64_t duration_ns, HttpResponse& response);
    void become_stream(HttpResponse response);
    // False if the connection is lost.
    Awaitable<bool> write_download(std::shared_ptr<const Download> download);

    ResponseBatch& responses_;
    std::string allowed_host_;  // of an earlier request; empty: none
    std::string head_;          // of the response, with a small body; keeps its memory
    bool is_polling_ = false;
};

}  // namespace cairn::server
