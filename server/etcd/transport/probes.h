// etcd's /health, /livez and /readyz. They need no token. For the gateway thread.
#pragma once

#include <string_view>

#include "server/connections/http/http_response.h"
#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

bool is_probe_path(std::string_view path);
// is_probe_path() must accept the path of `target`. The arguments must outlive the task.
Task answer_probe(Call call, std::string_view target, HttpResponse& response);

}  // namespace cairn::server::etcd
