// Issuers at which anybody can get a JWT for any audience. A pure function, for any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "fsm/access/claims.h"

namespace cairn::server {

// Returns a sentence if strangers share the issuer at `url`, and no claim identifies the owner.
std::optional<std::string> missing_owner_claim(std::string_view url, const fsm::Claims& claims);

}  // namespace cairn::server
