// Parses command lines of `cairn serve`, for the tests of its options.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "server/program/command_line.h"
#include "server/settings/options.h"

namespace cairn::server::serve_arguments {

using Arguments = std::vector<std::string>;

inline CommandLineResult run(const Arguments& arguments, const Environment& environment = {},
                             unsigned cores = 2) {
    return parse_command_line(arguments, environment, cores);
}

// `cairn serve` with these arguments must be accepted.
inline ServeOptions serve(Arguments arguments, const Environment& environment = {},
                          unsigned cores = 2) {
    arguments.insert(arguments.begin(), "serve");
    CommandLineResult result = run(arguments, environment, cores);
    CHECK(result.err.empty());
    CHECK(result.out.empty());
    REQUIRE(result.action == CommandLineResult::Action::serve);
    return result.options;
}

// `cairn serve` with these arguments must be refused in one line. Returns the bare message.
inline std::string refusal(Arguments arguments, const Environment& environment = {}) {
    arguments.insert(arguments.begin(), "serve");
    const CommandLineResult result = run(arguments, environment);
    CHECK(result.action == CommandLineResult::Action::exit);
    CHECK(result.exit_status == 2);
    CHECK(result.out.empty());
    REQUIRE(result.err.starts_with("cairn: "));
    REQUIRE(result.err.ends_with('\n'));
    CHECK(std::ranges::count(result.err, '\n') == 1);
    return result.err.substr(7, result.err.size() - 8);
}

}  // namespace cairn::server::serve_arguments
