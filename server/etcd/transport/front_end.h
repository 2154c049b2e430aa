// The port of the etcd API: HTTP/2 and HTTP/1.1, told apart by a connection's first bytes.
#pragma once

#include "server/connections/connection.h"

namespace cairn::server::etcd {

// One for all gateways of a node.
FrontEnd front_end();

}  // namespace cairn::server::etcd
