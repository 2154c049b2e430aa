// A connection that is one too many.
//
// For the gateway thread.
#pragma once

#include <memory>
#include <string_view>

#include "server/gateway/connection.h"

namespace cairn::server {

// Answers 503, or the time to retry if it is an EventSource, and closes it. Only the request says
// which, so a few connections may wait a moment for it. `reason` has static storage.
void refuse_connection(std::shared_ptr<GatewayState> gateway, Socket socket,
                       std::string_view reason);

}  // namespace cairn::server
