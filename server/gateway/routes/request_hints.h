// The request that somebody probably meant, as a curl command at the end of an error's detail: for
// the URLs of Consul and etcd, a folder in place of a name, or curl's default method and type.
//
// For the gateway thread, and only after a request has failed. A hint is made of the request alone,
// so it says nothing about the stored values.
#pragma once

#include <string>

#include "server/gateway/routes/route.h"

namespace cairn::server {

// Extends or replaces `detail`, if there is a hint for this request and status.
void add_request_hint(const ApiRequest& request, int status, std::string& detail);

}  // namespace cairn::server
