// A client's connection to the real gateway and service, over a pair of sockets.
//
// The gateway runs on the caller's thread, and only within these functions. Its connections never
// time out. Errors of the sockets are exceptions.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "tests/support/machine_node.h"

namespace cairn::server {

class ClientSocket;
struct GatewayOptions;
struct GatewayState;
struct ServiceOptions;

struct ReceivedResponse {
    int status = 0;
    std::string head;  // without the empty line
    std::string body;
    bool is_stream = false;  // it has no end, so `body` is empty

    // The values of all headers of that name, joined by commas.
    std::string header(std::string_view name) const;
    bool is_last() const { return is_stream || header("Connection") == "close"; }
};

class LocalConnection {
 public:
    // The node outlives it.
    LocalConnection(MachineNode& node, const ServiceOptions& service,
                    const GatewayOptions& gateway);
    ~LocalConnection();
    LocalConnection(const LocalConnection&) = delete;
    LocalConnection& operator=(const LocalConnection&) = delete;

    const std::shared_ptr<GatewayState>& gateway() const;
    // Call one of these two, once: the server's end goes to an HttpSession, or to the caller.
    void start_http();
    ClientSocket take_server_socket();

    // Returns when the gateway has nothing to do on its thread. What the server no longer takes is
    // dropped.
    void send(std::string_view bytes);
    // Takes the next final response from `received`. None if the connection ends before it.
    std::optional<ReceivedResponse> take_response(bool is_for_head);
    // Closes the client's end. Returns whether all sessions have ended then.
    bool disconnect();

    std::string received;

 private:
    struct Server;

    void run();
    // False if the connection ends first. Throws after a minute.
    bool run_until(const std::function<bool()>& is_done);

    MachineNode& node_;
    std::unique_ptr<Server> server_;
    int socket_ = -1;
    bool is_ended_ = false;  // the server sends no more
};

}  // namespace cairn::server
