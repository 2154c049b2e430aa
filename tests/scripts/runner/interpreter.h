// Runs the commands of one script, which tests/scripts/README.md lists.
//
// For the main thread, one at a time. To add a command, write a function in one of the files
// *_commands.cc, and add it to the table at the end of that file.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tests/scripts/runner/exchange.h"
#include "tests/scripts/runner/json_view.h"
#include "tests/scripts/runner/sandbox.h"
#include "tests/scripts/runner/script_file.h"
#include "tests/scripts/runner/script_node.h"

namespace cairn::scripts {

// A command of a script, with its ranges, variables and markers expanded.
struct Invocation {
    std::string name;
    std::vector<std::string> words;  // after the name
    std::string json;                // at the end of the line; empty: none
    std::optional<std::string> input;
};

// What a request shows of its response.
struct Selection {
    std::vector<std::string> paths;  // see selected()
    std::vector<std::string> headers;
};

struct StartedRequest {
    Exchange exchange;
    Selection selection;
};

// What the commands of a script share. The functions throw ScriptError.
class ScriptState {
 public:
    ScriptState();

    // Starts the node. It is an error if that has happened.
    void start_node(std::vector<std::string> arguments, std::optional<std::uint64_t> memory_bytes);
    // Starts it with the default options if needed.
    ScriptNode& node();

    // Adds the token, the store and the type of a JSON body, unless the request has these headers.
    Request completed(Request request) const;
    // Completes and sends the request, waits for the response, and sets `last`.
    Response send(Request request);
    // The same for a shorthand. `body` is null if there is none.
    Response send(std::string method, std::string target, const Json& body = {});

    // Sets `last`. If that describes a new token, masked() knows the token's id from then on.
    void set_last(std::string_view json);
    // Replaces what differs between runs: tokens, their ids, the port and the directory.
    std::string masked(std::string text) const;

    Sandbox sandbox;
    Variables variables;
    EnvironmentVariables environment;  // of commands, in addition to that of the sandbox
    std::string token;                 // empty: none
    std::string first_token;           // it creates the others
    std::string store;                 // empty: none is chosen
    Json last;                         // the last response, or the last line that `cairn` printed
    std::size_t shown_audit_bytes = 0;

 private:
    std::string mask_of(std::string_view secret) const;

    std::map<std::string, std::string> tokens_by_id_;
    ScopedEnvironment scoped_environment_{sandbox.environment()};
    std::unique_ptr<ScriptNode> node_;

 public:
    std::map<std::string, StartedRequest> started;  // last, because they refer to the node
};

struct ScriptCommand {
    enum class Takes { words, input, json_or_input };

    std::string_view name;
    std::size_t words_min = 0;
    std::size_t words_max = 0;
    Takes takes = Takes::words;
    // Returns printable lines. Throws ScriptError.
    Lines (*run)(ScriptState& state, const Invocation& call) = nullptr;
};
inline constexpr std::size_t any_number = SIZE_MAX;

std::span<const ScriptCommand> request_commands();
std::span<const ScriptCommand> plan_commands();
std::span<const ScriptCommand> setup_commands();
std::span<const ScriptCommand> file_commands();

// For commands that send requests. `json` is the parsed body.
Lines response_view(const Response& response, const Json& json, const Selection& selection);
// Returns the object at the end of the line or in the input, or an empty one.
Json object_of(const Invocation& call);

// Returns the output of the step. Throws ScriptError, or the exception of a failed system call.
Lines run_step(ScriptState& state, const Step& step);

// Throws ScriptError if the text has an access token. `what` names the text.
void check_for_tokens(std::string_view text, const std::string& what);

}  // namespace cairn::scripts
