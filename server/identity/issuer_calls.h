// The three requests to an issuer: its discovery document, its keys, and the ID token for a code.
//
// For any thread; all functions block. An error of the kind `refused` is a sentence for the client.
// Other errors are for the log, and may have paths.
#pragma once

#include <stop_token>
#include <string>

#include "server/base/expected.h"
#include "server/identity/issuer_file.h"
#include "server/identity/issuer_http.h"
#include "server/identity/issuers.h"

namespace cairn::server {

// OpenID Connect Discovery 1.0, section 3. An empty URL is missing, or isn't needed.
struct IssuerDocument {
    std::string keys_url;
    std::string authorization_endpoint;
    std::string token_endpoint;
    bool wants_secret_in_form = false;  // otherwise in the header
};

struct IssuerCalls {
    bool needs_document() const;
    Expected<IssuerDocument> get_document(const std::stop_token& stop) const;
    // Returns the JWKS, from keys-file if that is set.
    Expected<IssuerResponse> get_keys(const IssuerDocument& document,
                                      const std::stop_token& stop) const;
    Expected<std::string> get_id_token(const IssuerDocument& document, const CodeRequest& request,
                                       const std::stop_token& stop) const;

    IssuerSettings settings;
    IssuerHttp http;
};

}  // namespace cairn::server
