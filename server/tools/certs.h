// `cairn certs`: the certificates, keys and administrator token with which a secure cluster starts.
//
// Offline, for main. Keys are P-256. A server's certificate works for clients and for other
// members, as server and as client. A client's has no host name, so members don't accept it as one
// of them. Only a renewal changes files that exist.
#pragma once

#include <string>
#include <vector>

#include "server/base/expected.h"

namespace cairn::server {

struct CertsOptions {
    std::string directory;
    // Of each server, its host names and IP addresses in the form of parse_host(). The first one
    // names its files.
    std::vector<std::vector<std::string>> hosts;
    // The common name of a client certificate to create, as DIR/clients/NAME.crt; empty: none.
    std::string client = {};
    // Replaces their keys and certificates, which keep their names. With neither hosts nor a
    // client: of all servers.
    bool renews = false;
};

// Writes the files. Returns an empty string, or one line that says what is wrong. `text` gets the
// commands that use the files.
std::string make_certs(const CertsOptions& options, std::string& text);

// Runs the command on the main thread, and returns an exit status; see tool_output.h.
Expected<int> run_certs(const CertsOptions& options);

}  // namespace cairn::server
