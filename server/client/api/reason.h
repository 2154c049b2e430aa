// Why a node refused a request. Commands decide by this, never by the text of an error.
//
// A pure function for any thread.
#pragma once

#include "server/base/problem_reason.h"
#include "server/client/api/http_client.h"

namespace cairn::client {

using server::Reason;

// Reason::none for a success, a proxy's error, or a reason of a newer version.
Reason problem_reason(const server::HttpReply& reply);

}  // namespace cairn::client
