#include "server/identity/issuer_file.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <utility>

#include "raft/disk/file_system.h"
#include "server/base/nearest_word.h"
#include "server/base/printable.h"
#include "server/base/toml.h"
#include "server/identity/issuer_http.h"

namespace cairn::server {
namespace {

constexpr std::size_t issuer_count_max = 32;
constexpr std::size_t issuer_name_bytes_max = 32;
constexpr std::size_t issuer_text_bytes_max = std::size_t{1} << 20;

struct IssuerKey {
    enum class Kind : std::uint8_t { text, url, path };

    std::string_view name;
    std::string IssuerSettings::* member;
    Kind kind;
};

constexpr IssuerKey issuer_keys[] = {
    {"url", &IssuerSettings::url, IssuerKey::Kind::url},
    {"audience", &IssuerSettings::audience, IssuerKey::Kind::text},
    {"client-id", &IssuerSettings::client_id, IssuerKey::Kind::text},
    {"name-claim", &IssuerSettings::name_claim, IssuerKey::Kind::text},
    {"keys-url", &IssuerSettings::keys_url, IssuerKey::Kind::url},
    {"client-secret-file", &IssuerSettings::client_secret_file, IssuerKey::Kind::path},
    {"ca", &IssuerSettings::ca, IssuerKey::Kind::path},
    {"keys-token-file", &IssuerSettings::keys_token_file, IssuerKey::Kind::path},
    {"keys-file", &IssuerSettings::keys_file, IssuerKey::Kind::path},
};

Error unknown_issuer_key(std::string_view key) {
    std::vector<std::string> names = {"scopes"};
    std::string all = "scopes";
    for (const IssuerKey& known : issuer_keys) {
        all += ", " + names.emplace_back(known.name);
    }
    const std::string nearest = nearest_word(key, names);
    return Error::invalid("unknown key " + in_quotes(key) + "; use " +
                          (nearest.empty() ? "one of " + all : nearest));
}

Expected<> read_issuer_scopes(const toml::node& node, std::vector<std::string>& scopes) {
    Error wrong = Error::invalid(R"(scopes must be a list of words, such as ["email"])");
    if (!node.is_array()) {
        return wrong;
    }
    scopes = {"openid"};  // without it, an issuer returns no ID token
    for (const toml::node& element : *node.as_array()) {
        const std::string scope = element.value_or(std::string());
        if (scope.empty() || std::ranges::any_of(scope, [](char c) { return c <= ' '; })) {
            return wrong;
        }
        if (std::ranges::find(scopes, scope) == scopes.end()) {
            scopes.push_back(scope);
        }
    }
    return {};
}

Expected<> read_issuer_key(std::string_view key, const toml::node& node,
                           const std::filesystem::path& folder, IssuerSettings& issuer) {
    if (key == "scopes") {
        return read_issuer_scopes(node, issuer.scopes);
    }
    const auto* known = std::ranges::find(issuer_keys, key, &IssuerKey::name);
    if (known == std::end(issuer_keys)) {
        return unknown_issuer_key(key);
    }
    const std::string text = node.value_or(std::string());
    if (text.empty()) {
        return Error::invalid(std::string(key) + " must be a string that isn't empty");
    }
    if (known->kind == IssuerKey::Kind::url) {
        if (const Expected<IssuerUrl> url = parse_issuer_url(text); !url) {
            return Error::invalid(std::string(key) + " " + url.error().text);
        }
    }
    issuer.*known->member = known->kind == IssuerKey::Kind::path ? (folder / text).string() : text;
    return {};
}

// The name starts the author of a write, so it has no colon.
Expected<> check_issuer_name(std::string_view name) {
    const auto is_allowed = [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
    };
    if (name.empty() || name.size() > issuer_name_bytes_max ||
        !std::ranges::all_of(name, is_allowed)) {
        return Error::invalid("the name must have 1 to 32 characters from a-z, 0-9, - and _");
    }
    if (name == "cluster") {
        return Error::invalid("this name is reserved for administrators; choose another");
    }
    return {};
}

Expected<> read_issuer_table(const toml::node& node, const std::filesystem::path& folder,
                             IssuerSettings& issuer) {
    if (!node.is_table()) {
        return Error::invalid("expected a table for each issuer, such as [company]");
    }
    RAFT_RETURN_IF_FAILED(check_issuer_name(issuer.name));
    for (const auto& [key, value] : *node.as_table()) {
        RAFT_RETURN_IF_FAILED(read_issuer_key(key.str(), value, folder, issuer));
    }
    if (issuer.url.empty() || issuer.url.contains('?')) {
        return Error::invalid("url is required, and can't have a query");
    }
    if (issuer.audience.empty() && issuer.client_id.empty()) {
        return Error::invalid("set audience for programs, or client-id for people");
    }
    if (issuer.client_id.empty() && !(issuer.scopes.empty() && issuer.client_secret_file.empty())) {
        return Error::invalid("scopes and client-secret-file need client-id");
    }
    if (!issuer.keys_file.empty() && !issuer.keys_url.empty()) {
        return Error::invalid("set only one of keys-file and keys-url");
    }
    if (issuer.audience.empty()) {
        issuer.audience = issuer.client_id;
    }
    if (!issuer.client_id.empty() && issuer.scopes.empty()) {
        issuer.scopes = {"openid", "email", "profile"};
    }
    return {};
}

}  // namespace

Expected<std::vector<IssuerSettings>> parse_issuer_file(std::string_view text,
                                                        const std::filesystem::path& folder) {
    const auto line = [](const toml::source_region& source) {
        return "line " + std::to_string(source.begin.line) + ": ";
    };
    const toml::parse_result parsed = toml::parse(text);
    if (!parsed) {
        return Error::invalid(line(parsed.error().source()) +
                              printable(parsed.error().description()));
    }
    if (parsed.table().size() > issuer_count_max) {
        return Error::invalid("there are more than 32 issuers");
    }
    std::vector<IssuerSettings> issuers;
    for (const auto& [name, node] : parsed.table()) {
        IssuerSettings issuer;
        issuer.name = name.str();
        const std::string where = line(node.source()) + "issuer " + in_quotes(issuer.name) + ": ";
        if (const Expected<> read = read_issuer_table(node, folder, issuer); !read) {
            return Error::invalid(where + read.error().text);
        }
        const auto twin = std::ranges::find(issuers, issuer.url, &IssuerSettings::url);
        if (twin != issuers.end()) {
            return Error::invalid(where + in_quotes(twin->name) +
                                  " has the same url; merge the two tables");
        }
        issuers.push_back(std::move(issuer));
    }
    return issuers;
}

Expected<> check_named_files(const IssuerSettings& issuer) {
    for (const IssuerKey& key : issuer_keys) {
        const std::string& path = issuer.*key.member;
        if (key.kind != IssuerKey::Kind::path || path.empty()) {
            continue;
        }
        if (const Expected<std::string> text = read_issuer_text(path); !text) {
            return Error::invalid("issuer " + in_quotes(issuer.name) + ": " +
                                  std::string(key.name) + ": " + text.error().text);
        }
    }
    return {};
}

Expected<std::string> read_issuer_text(const std::string& path) {
    const auto fault = [&](const std::string& why) {
        return Error::invalid(printable(path) + ": " + why);
    };
    std::error_code error;
    const std::uintmax_t size = std::filesystem::file_size(path, error);
    if (error || size > issuer_text_bytes_max) {
        return fault(error ? error.message() : "the file is larger than 1 MiB");
    }
    std::ifstream file(path, std::ios::binary);
    if (!file) {
        return fault(std::strerror(errno));
    }
    // The file may have been replaced by a longer one since.
    std::string text;
    char piece[4096];
    while (text.size() <= issuer_text_bytes_max && file.read(piece, sizeof piece).gcount() > 0) {
        text.append(piece, static_cast<std::size_t>(file.gcount()));
    }
    if (!file.eof()) {
        return fault("can't read the whole file");
    }
    return text;
}

Expected<std::string> read_issuer_secret(const std::string& path) {
    Expected<std::string> text = read_issuer_text(path);
    if (!text) {
        return text;
    }
    text->erase(text->find_last_not_of(" \t\r\n") + 1);
    text->erase(0, text->find_first_not_of(" \t\r\n"));
    if (text->empty() || std::ranges::any_of(*text, [](unsigned char c) { return c < ' '; })) {
        return Error::invalid(printable(path) + ": the file must have exactly one line");
    }
    return text;
}

}  // namespace cairn::server
