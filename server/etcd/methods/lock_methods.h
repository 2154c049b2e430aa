// The services Lock and Election. They use the keys of etcd's recipes, so their clients share locks
// and elections with those that only use KV and Watch.
#pragma once

#include <vector>

#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

std::vector<Method> lock_methods();

}  // namespace cairn::server::etcd
