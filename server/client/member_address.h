// Where a command may ask another member. For any thread.
#pragma once

#include <optional>

#include "server/base/endpoint.h"
#include "server/client/text.h"

namespace cairn::client {

// `member` is from the response of `asked` to GET /v1/cluster. None if it advertises no usable
// address. The token isn't sent without TLS unless the user does so.
inline std::optional<server::Endpoint> member_address(const Json& member,
                                                      const server::Endpoint& asked) {
    const server::ParseResult<server::Endpoint> address =
        server::parse_endpoint(string_of(member, "http"));
    if (!address || address->address.is_wildcard() || (asked.tls && !address->tls)) {
        return std::nullopt;
    }
    return *address;
}

}  // namespace cairn::client
