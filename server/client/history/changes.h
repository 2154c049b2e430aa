// Reads the history of changes. For the main thread; blocks.
#pragma once

#include <functional>
#include <string>

#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"
#include "server/client/values/change.h"

namespace cairn::client {

// Passes on the pages until `sink` returns false. request.limit is only the size of the first page.
// Throws Failure and RequestFailure.
//
// If request.since is a time before the history, the pages end where the history does, and the last
// one has `oldest`. With --json that is an error, because a program would miss the message.
void for_each_change_page(ListChanges request, Session& session,
                          const std::function<bool(const ChangePage& page)>& sink);

// 'moved from "a"' for a change or a version, or empty. It is printable.
std::string move_text(const Json& change);

}  // namespace cairn::client
