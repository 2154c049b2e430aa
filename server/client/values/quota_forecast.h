// Finds out whether transactions would exceed a quota. Nodes can't be asked that, because they
// check quotas only for writes that they then apply.
//
// For the main thread; blocks.
#pragma once

#include <cstddef>
#include <span>

#include "server/client/api/batch_writer.h"
#include "server/client/session/session.h"

namespace cairn::client {

// `ends` has the position after the last operation of each transaction. Returns the exit status,
// after reporting a quota that one of the transactions would exceed.
int forecast_quotas(Session& session, const BatchSource& source, std::span<const std::size_t> ends);

}  // namespace cairn::client
