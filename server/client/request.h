// The HTTP request of a command, as it is sent and as the curl command that `--curl` prints.
//
// Pure functions except new_idempotency_key(), any thread.
#pragma once

#include <chrono>
#include <string>
#include <string_view>

#include "server/client/http_client.h"
#include "server/client/options.h"

namespace cairn::client {

// Whether the body is a value.
bool takes_value(Verb verb);

std::string new_idempotency_key();

// `value` is the body of set and update, or the id of the upload to restore. Not for commands that
// send nothing.
server::HttpQuestion make_question(const Options& options, std::string value);

// Adds the time limit for the server. Not for streams, which have none.
void add_deadline(std::chrono::milliseconds deadline, server::HttpQuestion& question);

// For streams: sets how often a quiet one sends `progress`, and names the cluster of the cursor.
void add_heartbeat(std::chrono::milliseconds interval, std::string_view cluster,
                   server::HttpQuestion& question);

// For POSIX shells, or with a token for bash and zsh, with a line end. The only control characters
// in it are the line ends of a value, so that nothing acts on the terminal where it is pasted.
// `question` was made of `options`.
std::string curl_line(const Options& options, const server::Endpoint& endpoint,
                      const server::HttpQuestion& question);

}  // namespace cairn::client
