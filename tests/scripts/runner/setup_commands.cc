// The commands that set up the node, the clock and the client, and the one that runs `cairn`.
#include <array>
#include <utility>

#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "tests/scripts/runner/command_run.h"
#include "tests/scripts/runner/interpreter.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

Lines run_node(ScriptState& state, const Invocation& call) {
    std::vector<std::string> arguments;
    std::optional<std::uint64_t> memory_bytes;
    for (const std::string& word : call.words) {
        if (!word.starts_with("memory=")) {
            arguments.push_back(word);
        } else if (const auto bytes = server::parse_byte_size(word.substr(word.find('=') + 1))) {
            memory_bytes = *bytes;
        } else {
            throw ScriptError(word + ": " + bytes.error().text);
        }
    }
    state.start_node(std::move(arguments), memory_bytes);
    return {};
}

Lines run_advance(ScriptState& state, const Invocation& call) {
    const std::optional<std::int64_t> duration_ns = server::parse_duration(call.words[0]);
    if (!duration_ns) {
        throw ScriptError("advance needs a duration, such as 1.5s or 2h");
    }
    state.node().advance(*duration_ns);
    return {};
}

Lines run_as(ScriptState& state, const Invocation& call) {
    state.token = call.words[0] == "-" ? "" : expand("$" + call.words[0], state.variables, true);
    return {};
}

Lines run_in(ScriptState& state, const Invocation& call) {
    state.store = call.words[0] == "-" ? "" : call.words[0];
    return {};
}

Lines run_let(ScriptState& state, const Invocation& call) {
    const std::string& value = call.words[1];
    state.variables[call.words[0]] = value.starts_with('.') ? text_at(state.last, value) : value;
    return {};
}

Lines run_env(ScriptState& state, const Invocation& call) {
    for (const std::string& word : call.words) {
        const std::size_t equals = word.find('=');
        if (equals == std::string::npos && word.starts_with('-')) {
            state.environment.erase(word.substr(1));
        } else if (equals == std::string::npos || equals == 0) {
            throw ScriptError("\"" + word + "\" is neither NAME=VALUE nor -NAME");
        } else {
            state.environment[word.substr(0, equals)] = word.substr(equals + 1);
        }
    }
    return {};
}

EnvironmentVariables command_environment(ScriptState& state) {
    EnvironmentVariables environment = state.environment;
    // Without it, a command would go to whatever listens on the default port.
    if (!environment.try_emplace("CAIRN_ENDPOINT", state.node().address()).second) {
        throw ScriptError("CAIRN_ENDPOINT is always the script's node");
    }
    if (!state.token.empty()) {
        environment.try_emplace("CAIRN_TOKEN", state.token);
    }
    if (!state.store.empty()) {
        environment.try_emplace("CAIRN_STORE", state.store);
    }
    environment.insert(state.sandbox.environment().begin(), state.sandbox.environment().end());
    return environment;
}

// Removes `sign` and the word after it from the end of the arguments, and returns that word.
std::optional<std::string> take_redirection(std::vector<std::string>& arguments, const char* sign) {
    if (arguments.size() < 2 || arguments[arguments.size() - 2] != sign) {
        return std::nullopt;
    }
    std::string path = std::move(arguments.back());
    arguments.resize(arguments.size() - 2);
    return path;
}

Lines run_cairn(ScriptState& state, const Invocation& call) {
    std::vector<std::string> arguments = call.words;
    const std::optional<std::string> out_path = take_redirection(arguments, ">");
    const std::optional<std::string> in_path = take_redirection(arguments, "<");
    if (in_path && call.input) {
        throw ScriptError("a command has either input lines or < FILE");
    }
    const CommandRun run = run_command_line(
        state.node(), arguments, command_environment(state),
        in_path ? read_bytes(state.sandbox.path_of(*in_path)) : call.input.value_or(""));
    check_for_tokens(run.err, "the errors of the command");
    const Lines printed = split_lines(run.out);
    state.set_last(printed.empty() ? "" : printed.back());
    Lines lines;
    if (out_path) {
        write_bytes(state.sandbox.path_of(*out_path), run.out);
    } else {
        lines = spell_lines(run.out);
    }
    for (std::string& line : lines) {
        // Standard output must not look like an error or a status.
        if (line == "!" || line.starts_with("! ")) {
            line.replace(0, 1, "<x21>");
        } else if (line.starts_with("[exit ")) {
            line.replace(0, 1, "<x5B>");
        }
    }
    for (const std::string& line : spell_lines(run.err)) {
        lines.push_back(line.empty() ? "!" : "! " + line);
    }
    if (run.status != 0) {
        lines.push_back("[exit " + std::to_string(run.status) + "]");
    }
    return lines;
}

}  // namespace

std::span<const ScriptCommand> setup_commands() {
    using enum ScriptCommand::Takes;
    static constexpr auto commands = std::to_array<ScriptCommand>({
        {"node", 1, any_number, words, run_node},
        {"advance", 1, 1, words, run_advance},
        {"as", 1, 1, words, run_as},
        {"in", 1, 1, words, run_in},
        {"let", 2, 2, words, run_let},
        {"env", 1, any_number, words, run_env},
        {"cairn", 0, any_number, input, run_cairn},
    });
    return commands;
}

}  // namespace cairn::scripts
