#include "server/identity/issuer_http.h"

#include <algorithm>

namespace cairn::server {

// The errors don't quote the text, which may have a password.
Expected<IssuerUrl> parse_issuer_url(std::string_view text) {
    if (!text.starts_with("https://") && !text.starts_with("http://")) {
        return Error::invalid("must start with https://");
    }
    if (std::ranges::any_of(text, [](char c) { return c <= ' ' || c > '~' || c == '#'; })) {
        return Error::invalid("must be ASCII, without spaces or a fragment");
    }
    const std::size_t host_at = text.find("//") + 2;
    const std::size_t target_at = std::min(text.find_first_of("/?", host_at), text.size());
    const std::string host(text.substr(host_at, target_at - host_at));
    const bool has_tls = text.starts_with("https://");
    const bool has_port = host.contains(':') && !host.ends_with(']');
    const std::string usual_port = has_tls ? ":443" : ":80";
    const Expected<Address> address =
        parse_address(has_port ? host : host + usual_port, PortZero::refused);
    if (!address) {
        return Error::invalid("must have a valid host and port, and no user name");
    }
    if (!has_tls && !address->is_loopback()) {
        return Error::invalid("must start with https://; http:// is only for loopback");
    }
    const std::string target(text.substr(target_at));
    return IssuerUrl{{*address, has_tls}, host, target.starts_with('/') ? target : "/" + target};
}

}  // namespace cairn::server
