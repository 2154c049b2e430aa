// Tokens that change while a command runs. The sources are for any thread, and block.
#pragma once

#include <string>

#include "server/base/parse_result.h"
#include "server/client/api/http_client.h"

namespace cairn::client {

// Reads the file for each request. While it is missing or half written, the last token stays in
// use, which at first is `token`. `advice` is a sentence for when a node refuses the token.
server::TokenSource token_file_source(std::string path, std::string token, std::string advice);

// Gets the job's JWT from GitHub Actions, and a new one after half of its lifetime. Call it on the
// main thread, because it reads the job's environment variables.
server::Expected<server::TokenSource> github_token_source(const std::string& audience);

}  // namespace cairn::client
