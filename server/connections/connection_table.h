// The connections of one gateway, with what a sweep must know to leave a connection alone.
//
// A sweep reads these small rows in order, and touches only the connections that need something.
// That takes about a nanosecond for each row. A timer wheel would need no pass at all, but moving a
// connection in it costs a cache miss for each neighbor, whenever a quiet stream gets a message.
//
// For the gateway thread. Each connection keeps its own row current.
#pragma once

#include <chrono>
#include <vector>

namespace cairn::server {

class Connection;

struct ConnectionRow {
    Connection* connection = nullptr;
    std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max();
    // The next sweep reviews its memory: it is new, closed, recently active, or has large buffers.
    bool is_busy = true;
};

using ConnectionTable = std::vector<ConnectionRow>;  // in no order

}  // namespace cairn::server
