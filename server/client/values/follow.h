// `cairn watch` and `cairn events`: the messages that a user gets of a stream.
#pragma once

#include <cstdint>

#include "server/client/api/endpoints.h"
#include "server/client/api/stream.h"
#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"

namespace cairn::client {

// As read_stream(), but with few `progress` messages. After a gap, a watch also gets a `value` of
// null for each name that it has reported and that is gone. Any thread.
Asked read_for_user(const Subscribe& request, Endpoints& endpoints, const MessageSink& sink);

// Prints the stream until enough messages were printed or no node could resume it in time. For the
// main thread. Returns the exit status.
int follow(const Subscribe& request, std::uint64_t count, Session& session);

}  // namespace cairn::client
