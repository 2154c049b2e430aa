#include "server/identity/jose.h"

#include <memory>
#include <string>

#include <cjose/cjose.h>
#include <openssl/err.h>

namespace cairn::server {

// Both functions clear OpenSSL's errors, which the thread's next TLS call would take for its own.
SignatureCheck import_public_key(const nlohmann::json& jwk) {
    const std::string text = jwk.dump();
    cjose_jwk_t* const imported = cjose_jwk_import(text.data(), text.size(), nullptr);
    ERR_clear_error();
    if (imported == nullptr) {
        return {};
    }
    const std::shared_ptr<const cjose_jwk_t> key(imported, cjose_jwk_release);
    return [key](std::string_view jwt, std::string_view algorithm) {
        const std::unique_ptr<cjose_jws_t, decltype(&cjose_jws_release)> jws(
            cjose_jws_import(jwt.data(), jwt.size(), nullptr), cjose_jws_release);
        // cjose takes the algorithm from the header, which it reads with another JSON parser.
        const char* const used =
            jws ? cjose_header_get(cjose_jws_get_protected(jws.get()), CJOSE_HDR_ALG, nullptr)
                : nullptr;
        const bool is_signed =
            used != nullptr && used == algorithm && cjose_jws_verify(jws.get(), key.get(), nullptr);
        ERR_clear_error();
        return is_signed;
    };
}

}  // namespace cairn::server
