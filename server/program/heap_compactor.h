// Gives back the memory that is lost in holes between values.
//
// jemalloc keeps objects of one size on common pages. When most values of a size are deleted, the
// rest still holds those pages, and values of other sizes can't use them. No limit on the data
// would then limit the memory. So when the holes get large, the values beside them are copied
// once, a few in each turn, which packs them again.
//
// Lives on the Raft thread. Does nothing with another allocator.
#pragma once

#include <cstdint>

#include <boost/asio/io_context.hpp>

#include "server/node/node_host.h"
#include "server/program/page_retention.h"

namespace cairn::server {

// Begins a pass whenever the holes have grown by `holes_bytes_max`, or `pages` awaits one.
// `context` must not run after `node` or `pages` is destroyed.
void start_heap_compactor(boost::asio::io_context& context, const NodeHost& node,
                          PageRetention& pages, std::uint64_t holes_bytes_max);

}  // namespace cairn::server
