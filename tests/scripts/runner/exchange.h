// One HTTP request to a script's node, on a connection of its own.
//
// For the thread that runs the node. The functions throw ScriptError.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "raft/base/descriptor.h"
#include "tests/scripts/runner/script_node.h"

namespace cairn::scripts {

struct Message {
    // Ignores the case of the name.
    std::optional<std::string> header(std::string_view name) const;

    std::vector<std::pair<std::string, std::string>> headers;
    std::string body;
};

struct Request : Message {
    std::string method;
    std::string target;
};

struct Response : Message {
    int status = 0;
};

// From now on, each exchange is appended to this file as a line of JSON, for check_contract.py.
void record_exchanges(const std::string& path);
// The lines of the following exchanges name this script.
void name_recorded_script(std::string name);

class Exchange {
 public:
    // Sends the request, and lets the node settle. The node outlives the exchange.
    Exchange(ScriptNode& node, Request request);

    // Whether the response is complete. It doesn't wait for the node's worker thread.
    bool has_response();
    // Runs the node until the response is complete. Call it once.
    Response finish();

 private:
    void receive();
    void parse_head();

    ScriptNode& node_;
    Request request_;
    Descriptor socket_;
    std::string received_;  // without the head, once that is parsed
    bool is_closed_ = false;
    Response response_;
};

}  // namespace cairn::scripts
