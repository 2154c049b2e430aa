#include "server/identity/issuer_calls.h"

#include <algorithm>
#include <utility>

#include <boost/algorithm/string/replace.hpp>
#include <nlohmann/json.hpp>

#include "raft/disk/file_system.h"
#include "server/base/base64.h"
#include "server/base/percent.h"
#include "server/base/printable.h"
#include "server/identity/jwt.h"

namespace cairn::server {
namespace {

std::string issuer_form_text(std::string_view text) {
    std::string encoded;
    percent_encode_path(text, encoded);
    return boost::replace_all_copy(encoded, "/", "%2F");
}

Expected<IssuerResponse> send_to_issuer(const IssuerCalls& calls, const std::string& url,
                                        std::string authorization, std::string form,
                                        const std::stop_token& stop) {
    const Expected<IssuerUrl> parsed = parse_issuer_url(url);
    if (!parsed) {
        return Error::invalid("the issuer's discovery document isn't known");
    }
    Expected<IssuerResponse> response =
        calls.http({*parsed, calls.settings.ca, std::move(authorization), std::move(form)}, stop);
    if (!response) {
        return Error::unavailable(url + ": " + response.error().text);
    }
    return response;
}

Expected<IssuerResponse> get_from_issuer(const IssuerCalls& calls, const std::string& url,
                                         const std::stop_token& stop) {
    std::string authorization;
    if (!calls.settings.keys_token_file.empty()) {
        const Expected<std::string> token = read_issuer_secret(calls.settings.keys_token_file);
        if (!token) {
            return token.error();
        }
        authorization = "Bearer " + *token;
    }
    Expected<IssuerResponse> response = send_to_issuer(calls, url, authorization, "", stop);
    if (!response) {
        return response.error();
    }
    if (response->status != 200) {
        const bool is_redirect = response->status / 100 == 3;
        return Error::unavailable(url + ": status " + std::to_string(response->status) +
                                  (is_redirect ? "; Cairn follows no redirects" : ""));
    }
    return response;
}

// An issuer with TLS can't send the node to a plain port on the node's own machine.
Expected<> read_document_url(const nlohmann::json& document, const char* name,
                             const IssuerSettings& issuer, std::string& url) {
    url = string_member(document, name);
    const Expected<IssuerUrl> parsed = parse_issuer_url(url);
    if (parsed && (parsed->endpoint.tls || issuer.url.starts_with("http://"))) {
        return {};
    }
    return Error::invalid(std::string(name) + " in the discovery document " +
                          (parsed ? "must start with https://" : parsed.error().text));
}

bool lists_client_authentication(const nlohmann::json& document, const char* method) {
    const auto methods = document.find("token_endpoint_auth_methods_supported");
    return methods != document.end() &&
           std::any_of(methods->begin(), methods->end(),
                       [&](const nlohmann::json& one) { return one == method; });
}

Expected<std::string> id_token_in(const IssuerResponse& response) {
    const nlohmann::json body = nlohmann::json::parse(response.body, nullptr, false);
    if (response.status == 400 || response.status == 401 || response.status == 403) {
        // error_description can repeat the code or the client's secret.
        return Error::refused("The issuer refused the code with the error " +
                              in_quotes(string_member(body, "error"), 64) + ".");
    }
    if (response.status != 200) {
        return Error::unavailable("the token endpoint responded with status " +
                                  std::to_string(response.status));
    }
    std::string id_token = string_member(body, "id_token");
    if (id_token.empty()) {
        return Error::refused("The issuer returned no ID token; request the scope openid.");
    }
    return id_token;
}

}  // namespace

bool IssuerCalls::needs_document() const {
    return !settings.client_id.empty() || (settings.keys_url.empty() && settings.keys_file.empty());
}

Expected<IssuerDocument> IssuerCalls::get_document(const std::stop_token& stop) const {
    const std::string url = settings.url + (settings.url.ends_with('/') ? "" : "/") +
                            ".well-known/openid-configuration";
    const Expected<IssuerResponse> response = get_from_issuer(*this, url, stop);
    if (!response) {
        return response.error();
    }
    const nlohmann::json json = nlohmann::json::parse(response->body, nullptr, false);
    if (const std::string issuer = string_member(json, "issuer"); issuer != settings.url) {
        return Error::invalid(url + (issuer.empty() ? ": this is no discovery document"
                                                    : ": the issuer is " + in_quotes(issuer, 300) +
                                                          "; url must be exactly the same"));
    }
    IssuerDocument document;
    if (settings.keys_url.empty() && settings.keys_file.empty()) {
        RAFT_RETURN_IF_FAILED(read_document_url(json, "jwks_uri", settings, document.keys_url));
    }
    if (!settings.client_id.empty()) {
        RAFT_RETURN_IF_FAILED(read_document_url(json, "authorization_endpoint", settings,
                                                document.authorization_endpoint));
        RAFT_RETURN_IF_FAILED(
            read_document_url(json, "token_endpoint", settings, document.token_endpoint));
    }
    document.wants_secret_in_form = lists_client_authentication(json, "client_secret_post") &&
                                    !lists_client_authentication(json, "client_secret_basic");
    return document;
}

Expected<IssuerResponse> IssuerCalls::get_keys(const IssuerDocument& document,
                                               const std::stop_token& stop) const {
    if (!settings.keys_file.empty()) {
        const Expected<std::string> text = read_issuer_text(settings.keys_file);
        if (!text) {
            return text.error();
        }
        return IssuerResponse{200, *text};
    }
    return get_from_issuer(*this, settings.keys_url.empty() ? document.keys_url : settings.keys_url,
                           stop);
}

Expected<std::string> IssuerCalls::get_id_token(const IssuerDocument& document,
                                                const CodeRequest& request,
                                                const std::stop_token& stop) const {
    const std::string client_id = issuer_form_text(settings.client_id);
    std::string form = "grant_type=authorization_code&code=" + issuer_form_text(request.code) +
                       "&code_verifier=" + issuer_form_text(request.code_verifier) +
                       "&redirect_uri=" + issuer_form_text(request.redirect_uri);
    std::string authorization;
    if (!settings.client_secret_file.empty()) {
        const Expected<std::string> secret = read_issuer_secret(settings.client_secret_file);
        if (!secret) {
            return secret;
        }
        if (document.wants_secret_in_form) {
            form += "&client_secret=" + issuer_form_text(*secret);
        } else {
            authorization = "Basic ";
            append_base64(client_id + ":" + issuer_form_text(*secret), authorization);
        }
    }
    if (authorization.empty()) {
        form += "&client_id=" + client_id;
    }
    const Expected<IssuerResponse> response =
        send_to_issuer(*this, document.token_endpoint, authorization, form, stop);
    if (!response) {
        return response.error();
    }
    return id_token_in(*response);
}

}  // namespace cairn::server
