// A cluster of one node for a script: the real NodeHost, service and HTTP session, with its files
// in memory and on the virtual time.
//
// One thread at a time uses it, and the node runs only within these functions. They throw
// ScriptError. Only one node may exist at a time, because the virtual time is global.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "raft/base/descriptor.h"

namespace cairn::scripts {

class ScriptNode {
 public:
    // `arguments` are options of `cairn serve`. The node divides `memory_bytes` as a real one does.
    // `data_directory` must not exist, or the size of its disk would set the node's limits.
    ScriptNode(std::vector<std::string> arguments, std::uint64_t memory_bytes,
               const std::string& data_directory);
    ~ScriptNode();
    ScriptNode(const ScriptNode&) = delete;
    ScriptNode& operator=(const ScriptNode&) = delete;

    // "127.0.0.1:PORT", for the command line.
    const std::string& address() const;
    // Returns the client's end of a new connection, which doesn't block. Unlike with TCP, the node
    // has what was sent as soon as send() returns.
    Descriptor connect();

    // Runs until the node and its worker thread have nothing to do.
    void settle();
    // Asks `is_done` whenever the node has settled. Returns false after a minute of real time.
    [[nodiscard]] bool run_until(const std::function<bool()>& is_done);
    // Makes run_until() ask again soon. Any thread.
    void wake();
    void advance(std::int64_t duration_ns);

 private:
    class Parts;
    std::unique_ptr<Parts> parts_;
};

}  // namespace cairn::scripts
