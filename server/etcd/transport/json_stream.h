// The responses of a stream as lines of JSON, for all transports of the JSON gateway.
//
// For the gateway thread. Large responses are converted on the worker, one at a time.
#pragma once

#include <memory>

#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

// Its requests are still serialized messages. Its rest_bytes() only says whether there is a rest.
std::shared_ptr<Stream> as_json_stream(std::shared_ptr<Stream> stream, const Method& method,
                                       const Call& call);

}  // namespace cairn::server::etcd
