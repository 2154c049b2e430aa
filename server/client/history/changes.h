// Reads the history of changes, and `cairn changes`. For the main thread; blocks.
#pragma once

#include <functional>
#include <string>

#include "server/client/endpoints.h"
#include "server/client/options.h"
#include "server/client/text.h"

namespace cairn::client {

// Passes on the pages of GET /v1/changes that `options` describe, until `sink` returns false. Their
// "changes" is an array, newest first. options.limit is only the size of the first page. Returns
// the exit status, after reporting a request that has failed.
//
// If options.since is a time before the history, the pages end where the history does, and the last
// one has "oldest". With options.json that is an error, because a program would miss the note.
int for_each_change_page(Options options, Endpoints& endpoints,
                         const std::function<bool(const Json& page)>& sink);

// "index 57  2026-12-26 14:05:00 +0100  by deploy", printable.
std::string change_heading(const Json& change);

// Returns the exit status.
int show_changes(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
