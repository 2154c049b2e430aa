// Turns the values under a prefix into environment variables. Any thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/terminal/faults.h"

namespace cairn::client {

// The variable for "Db/max-pool". In the styles of frameworks, each item of a list has its own.
enum class VariableStyle : std::uint8_t {
    capitals,   // DB_MAX_POOL
    keep_case,  // Db_max_pool
    dotnet,     // Db__max-pool
    spring,     // DB_MAXPOOL
};

// Empty if `rest` is, or if it has a character that the style can't have.
std::string variable_name(std::string_view rest, VariableStyle style);

// Whether the variable chooses the code that programs load, or the servers that they trust. Write
// access to a value must not give that much unless the user says so. Letter case doesn't count,
// because programs also read names such as http_proxy and npm_config_registry.
bool is_guarded_variable(std::string_view name, VariableStyle style);

// By the name of the variable.
using Variables = std::map<std::string, std::string>;

using ValuesByRest = std::map<std::string, std::string>;

struct VariableOptions {
    std::vector<std::string> prefixes;  // a folder's values count unless an earlier one has them
    VariableStyle style = VariableStyle::capitals;
    std::vector<std::string> allowed_variables;  // although they are guarded
    std::vector<std::string> command;  // the program that gets the variables, with its arguments
};

// `folders` has the values of each prefix, by the rest of their names. The result is incomplete
// if `faults` got any.
Variables make_variables(const VariableOptions& options, const std::vector<ValuesByRest>& folders,
                         Faults& faults);

// The same for a .env file that already has the variables `in_file`. Those keep their names, and
// the guard applies only if their values change.
Variables make_file_variables(const VariableOptions& options,
                              const std::vector<ValuesByRest>& folders, Variables in_file,
                              Faults& faults);

}  // namespace cairn::client
