// Sends the HTTP responses that become ready together, as those of one round of writes do. They
// share one handler of the event loop and one system call.
//
// Each io_context has one, which is used on its thread: see net::use_service(). It is apart from
// SendTurns, so that a response never waits behind a broadcast.
#pragma once

#include <cstddef>
#include <string_view>

#include <boost/asio/io_context.hpp>

#include "server/base/auto_unlink_hook.h"
#include "server/base/coroutine.h"
#include "server/connections/client_socket.h"
#include "server/connections/streams/send_ring.h"

namespace cairn::server {

// The socket and the bytes must stay valid until `done`. The socket may be closed meanwhile.
struct BatchedResponse : AutoUnlinkHook {
    BatchedResponse(ClientSocket& to, std::string_view bytes)
        : socket(to), rest(bytes), done(to.get_executor()) {}

    ClientSocket& socket;
    // Once it is done: what the socket didn't take at once, also after an error.
    std::string_view rest;
    Event done;
    // These two are the batch's.
    bool is_in_ring = false;
    std::size_t ring_bytes = 0;
};

class ResponseBatch : public net::execution_context::service {
 public:
    static inline net::execution_context::id id;

    explicit ResponseBatch(net::io_context& context)
        : service(context), executor_(context.get_executor()) {}

    // Other connections have their turn before the response is sent.
    void add(BatchedResponse& response);

 private:
    void shutdown() override;
    void schedule();
    void send_some();

    Executor executor_;
    AutoUnlinkList<BatchedResponse> queue_;  // at most one for each connection
    SendRing ring_;
    bool is_scheduled_ = false;
};

}  // namespace cairn::server
