#include "server/identity/jose.h"

#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>

#include <openssl/err.h>

#include "server/identity/jwt.h"

// meson.build makes the same choice.
#if __has_include(<cjose/cjose.h>)

#include <cjose/cjose.h>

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

#else

#define JWT_DISABLE_PICOJSON
#include <jwt-cpp/jwt.h>

namespace cairn::server {
namespace {

template <class Algorithm>
bool is_signed_with(const Algorithm& key, std::string_view text) {
    const std::size_t dot = text.rfind('.');
    std::error_code error;
    key.verify(std::string(text.substr(0, dot)),
               decode_jose_base64(text.substr(dot + 1)).value_or(""), error);
    ERR_clear_error();
    return !error;
}

template <class Algorithm>
SignatureCheck check_with(const std::string& pem) {
    return [key = Algorithm(pem)](std::string_view text, std::string_view /*algorithm*/) {
        return is_signed_with(key, text);
    };
}

// Throws if the key is invalid.
SignatureCheck import_with_jwt_cpp(const nlohmann::json& jwk) {
    using namespace jwt::algorithm;
    if (const std::string curve = string_member(jwk, "crv"); !curve.empty()) {
        const std::string pem = jwt::helper::create_public_key_from_ec_components(
            curve, string_member(jwk, "x"), string_member(jwk, "y"));
        return curve == "P-256"   ? check_with<es256>(pem)
               : curve == "P-384" ? check_with<es384>(pem)
                                  : check_with<es512>(pem);
    }
    const std::string pem = jwt::helper::create_public_key_from_rsa_components(
        string_member(jwk, "n"), string_member(jwk, "e"));
    const std::map<std::string_view, SignatureCheck> checks = {
        {"RS256", check_with<rs256>(pem)}, {"RS384", check_with<rs384>(pem)},
        {"RS512", check_with<rs512>(pem)}, {"PS256", check_with<ps256>(pem)},
        {"PS384", check_with<ps384>(pem)}, {"PS512", check_with<ps512>(pem)}};
    return [checks](std::string_view text, std::string_view algorithm) {
        return checks.at(algorithm)(text, algorithm);
    };
}

}  // namespace

SignatureCheck import_public_key(const nlohmann::json& jwk) {
    try {
        return import_with_jwt_cpp(jwk);
    } catch (const std::runtime_error&) {
        ERR_clear_error();
        return {};
    }
}

}  // namespace cairn::server

#endif
