#include "server/etcd/front_end.h"

#include <utility>

#include "server/etcd/json_session.h"

namespace cairn::server::etcd {

// gRPC clients offer only h2. Clients that also offer HTTP/1.1, such as curl, want JSON.
FrontEnd front_end() {
    return {.protocols = "\x08http/1.1\x02h2",
            .start = [streams = StreamCounts()](std::shared_ptr<GatewayState> gateway,
                                                ClientSocket socket) {
                socket.keep_alive(gateway->options.websocket_idle_timeout_ms);
                JsonSession::start(std::move(gateway), std::move(socket), streams);
            }};
}

}  // namespace cairn::server::etcd
