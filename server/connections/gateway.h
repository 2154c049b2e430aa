// One thread's client connections.
//
// All functions are called on the thread of its io_context, except adopt() and executor(). To end a
// gateway, call drain(), wait for `done` and destroy it. If it is destroyed earlier, it closes all
// connections and stops its service. The io_context outlives it, and either runs
// until the gateway's coroutines have ended or is destroyed with them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/base/coroutine.h"
#include "server/base/expected.h"
#include "server/connections/connection.h"
#include "server/connections/gateway_options.h"
#include "server/service/service.h"

namespace cairn::server {

class Gateway {
 public:
    Gateway(std::shared_ptr<Service> service, const GatewayOptions& options);
    ~Gateway();
    Gateway(const Gateway&) = delete;
    Gateway& operator=(const Gateway&) = delete;

    // Listens on this address; port 0 takes any free one. Resolving a host name may block. A
    // gateway that doesn't listen gets its connections from another one. It can listen on several
    // ports, whose connections share all limits.
    Expected<> listen(const std::string& host, std::uint16_t port, FrontEnd front_end);
    // Begins to serve. The connections that it accepts are shared among this gateway and the
    // `others`, which outlive its drain().
    void start(const std::vector<Gateway*>& others = {});

    Executor executor() { return state_->executor; }
    // Serves a connection whose socket uses executor(). For any thread.
    void adopt(ClientSocket socket, const FrontEnd& front_end);

    // Accepts no more connections, closes idle ones and WebSockets (1001), and finishes requests in
    // progress. Closes the rest and stops the service after a grace period, then calls `done`. To
    // be called once.
    void drain(std::function<void()> done);

    // Of the last listen().
    std::uint16_t port() const { return port_; }
    std::shared_ptr<const GatewayStatistics> statistics() const { return state_->statistics; }

 private:
    struct Listener;
    struct Sweeper;

    static void take(const std::shared_ptr<GatewayState>& state, ClientSocket socket,
                     const FrontEnd& front_end);
    static Task accept_loop(std::shared_ptr<Listener> listener);
    static Task sweep_loop(std::shared_ptr<Sweeper> sweeper);

    std::shared_ptr<GatewayState> state_;
    std::vector<std::shared_ptr<Listener>> listeners_;
    std::shared_ptr<Sweeper> sweeper_;
    std::uint16_t port_ = 0;
};

}  // namespace cairn::server
