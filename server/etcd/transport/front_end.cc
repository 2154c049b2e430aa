#include "server/etcd/transport/front_end.h"

#include <utility>

#include "server/etcd/transport/json_session.h"

namespace cairn::server::etcd {

// Some gRPC clients also offer HTTP/1.1, so h2 comes first. Clients such as curl get JSON over it.
FrontEnd front_end() {
    return {.protocols = "\x02h2\x08http/1.1",
            .start = [](std::shared_ptr<GatewayState> gateway, ClientSocket socket) {
                socket.keep_alive(gateway->options.websocket_idle_timeout_ms);
                JsonSession::start(std::move(gateway), std::move(socket));
            }};
}

}  // namespace cairn::server::etcd
