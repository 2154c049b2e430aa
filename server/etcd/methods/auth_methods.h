// The service Auth: signing in, users and roles.
#pragma once

#include <vector>

#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

std::vector<Method> auth_methods();

}  // namespace cairn::server::etcd
