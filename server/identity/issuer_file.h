// The file of --issuers. For any thread; the functions that read files block.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/expected.h"

namespace cairn::server {

// One table of the file. An empty member isn't set.
struct IssuerSettings {
    std::string name;
    std::string url;
    std::string audience;  // by default `client_id`
    std::string client_id;
    std::vector<std::string> scopes;
    std::string name_claim;
    std::string keys_url;
    // The node reads these files for each use, so they can be replaced at any time.
    std::string client_secret_file;
    std::string ca;
    std::string keys_token_file;
    std::string keys_file;

    friend bool operator==(const IssuerSettings&, const IssuerSettings&) = default;
};

// Returns the issuers in the order of their names. Relative paths start at `folder`.
Expected<std::vector<IssuerSettings>> parse_issuer_file(std::string_view text,
                                                        const std::filesystem::path& folder);

// Fails if a file that the issuer names can't be read.
Expected<> check_named_files(const IssuerSettings& issuer);

// Reads a regular file of at most 1 MiB. The error has the path.
Expected<std::string> read_issuer_text(const std::string& path);
// Reads a file with one line, and removes the white space around it.
Expected<std::string> read_issuer_secret(const std::string& path);

}  // namespace cairn::server
