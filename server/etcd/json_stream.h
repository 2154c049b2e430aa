// A method's stream with its responses as JSON, for transports that can't wait for a conversion.
//
// For the gateway thread.
#pragma once

#include <memory>

#include "server/etcd/methods.h"
#include "server/etcd/transport.h"
#include "server/gateway/connection.h"

namespace cairn::server::etcd {

// The result takes serialized requests. Its responses are those of format_json_response(). Close it
// before the end of the connection, which counts its memory.
std::shared_ptr<Stream> open_json_stream(const Method& method, const Call& call,
                                         Connection& connection, StreamCounts counts);

}  // namespace cairn::server::etcd
