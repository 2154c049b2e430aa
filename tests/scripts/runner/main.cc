// Makes each script a test case of doctest. tests/scripts/README.md describes the arguments.
#define DOCTEST_CONFIG_IMPLEMENT
#include <csignal>
#include <cstdio>
#include <exception>
#include <filesystem>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include <doctest/doctest.h>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>

#include "server/client/terminal/output.h"
#include "tests/scripts/runner/interpreter.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

namespace fs = std::filesystem;

struct Run {
    std::string program;
    bool rewrites = false;
    std::map<std::string, std::string> paths;  // by the name of the test case
    std::ostringstream log;                    // of the current script's node
};

Run& this_run() {
    static Run run;
    return run;
}

// Replaces the output of each step with the actual one, and returns the differences.
std::string play(const std::string& path, Script& script) {
    std::string differences;
    ScriptState state;
    for (Step& step : script.steps) {
        Lines actual;
        try {
            actual = run_step(state, step);
        } catch (const std::exception& error) {
            throw ScriptError(differences + path + ":" + std::to_string(step.line_number) + ": " +
                              step.command + "\n" + error.what());
        }
        if (actual != step.output) {
            differences += difference(path, step, actual);
            step.output = std::move(actual);
        }
    }
    if (!state.started.empty()) {
        throw ScriptError(path + ": the request " + state.started.begin()->first +
                          " needs finish or disconnect");
    }
    return differences;
}

// Returns why the script fails, or nothing.
std::string check_script(const std::string& path) {
    Run& run = this_run();
    const std::string text = read_bytes(path);
    Script script = parse_script(path, text);
    if (!text.starts_with("# ")) {
        return path + ":1: begin the script with a comment that states its rule";
    }
    run.log.str("");
    name_recorded_script(path);
    const std::string differences = play(path, script);
    check_for_tokens(run.log.str(), "the node's log");
    if (!differences.empty() && !run.rewrites) {
        return differences + "If the new output (+) is right, run: " + run.program + " --rewrite " +
               path;
    }
    bool has_output = false;
    for (const Step& step : script.steps) {
        has_output = has_output || !step.output.empty();
    }
    if (!has_output) {
        return path + ": the script expects no output, so it checks nothing";
    }
    if (!differences.empty()) {
        write_bytes(path, script_text(script));
        std::printf("rewrote %s\n", path.c_str());
    }
    return {};
}

void run_current_script() {
    const std::string& path =
        this_run().paths.at(doctest::getContextOptions()->currentTest->m_name);
    std::string failure;
    try {
        failure = check_script(path);
    } catch (const ScriptError& error) {
        failure = error.what();
    }
    if (!failure.empty()) {
        ADD_FAIL_CHECK_AT(path.c_str(), 1, "\n", failure);
    }
}

void add_scripts(const fs::path& place) {
    if (fs::is_directory(place)) {
        for (const fs::directory_entry& entry : fs::directory_iterator(place)) {
            if (entry.is_directory() || entry.path().extension() == ".txt") {
                add_scripts(entry.path());
            }
        }
        return;
    }
    const fs::path path = fs::canonical(place);
    const std::string name = path.lexically_relative(fs::weakly_canonical(SCRIPTS_DIRECTORY));
    this_run().paths[name.starts_with("..") ? path.string() : name] = path;
}

// doctest reads the other options.
void read_arguments(const std::vector<std::string>& arguments) {
    Run& run = this_run();
    run.program = arguments.at(0);
    bool has_place = false;
    for (const std::string& argument : std::span(arguments).subspan(1)) {
        if (argument == "--rewrite") {
            run.rewrites = true;
        } else if (argument.starts_with("--exchanges=")) {
            record_exchanges(argument.substr(argument.find('=') + 1));
        } else if (!argument.starts_with('-')) {
            add_scripts(argument);
            has_place = true;
        }
    }
    if (!has_place) {
        add_scripts(SCRIPTS_DIRECTORY);
    }
    if (run.paths.empty()) {
        throw ScriptError("no script was found; their names end with .txt");
    }
    for (const auto& [name, path] : run.paths) {
        // doctest has no public way to add a test case at run time.
        doctest::detail::regTest(doctest::detail::TestCase(run_current_script, path.c_str(), 1,
                                                           doctest::detail::TestSuite() * "") *
                                 name.c_str());
    }
}

}  // namespace
}  // namespace cairn::scripts

int main(int argc, char** argv) {
    std::signal(SIGPIPE, SIG_IGN);  // as a node does
    cairn::client::reserve_standard_streams();
    spdlog::default_logger()->sinks() = {
        std::make_shared<spdlog::sinks::ostream_sink_mt>(cairn::scripts::this_run().log)};
    try {
        cairn::scripts::read_arguments({argv, argv + argc});
    } catch (const std::exception& error) {
        std::fprintf(stderr, "%s\n", error.what());
        return 2;
    }
    return doctest::Context(argc, argv).run();
}
