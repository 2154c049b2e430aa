#include "server/identity/shared_issuers.h"

#include <algorithm>
#include <array>

namespace cairn::server {
namespace {

struct SharedIssuer {
    std::string_view url;
    // Names of repositories and groups don't count, because a stranger can take one that is free.
    std::array<std::string_view, 3> owner_claims;
    std::string_view advice;
};

constexpr SharedIssuer shared_issuers[] = {
    {"https://token.actions.githubusercontent.com",
     {"repository_id", "repository_owner_id"},
     "repository_id or repository_owner_id"},
    {"https://gitlab.com", {"project_id", "namespace_id"}, "project_id or namespace_id"},
    {"https://accounts.google.com", {"hd", "email", "sub"}, "hd, email or sub"},
};

}  // namespace

std::optional<std::string> missing_owner_claim(std::string_view url, const fsm::Claims& claims) {
    if (url.ends_with('/')) {
        url.remove_suffix(1);
    }
    const auto* shared = std::ranges::find(shared_issuers, url, &SharedIssuer::url);
    const auto names_owner = [&](const fsm::Claim& claim) {
        return !claim.first.empty() && !claim.second.empty() &&
               std::ranges::count(shared->owner_claims, claim.first) > 0;
    };
    if (shared == std::end(shared_issuers) || std::ranges::any_of(claims, names_owner)) {
        return std::nullopt;
    }
    return "Anybody can get a JWT from " + std::string(url) +
           ", so one claim must identify the owner: add " + std::string(shared->advice) + ".";
}

}  // namespace cairn::server
