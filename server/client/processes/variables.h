// Turns the values under a prefix into environment variables. Any thread.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/terminal/faults.h"

namespace cairn::client {

// "db/host" is DB_HOST, or db_host with `keep_case`. Empty if `rest` is, or if it has anything but
// printable ASCII.
std::string variable_name(std::string_view rest, bool keep_case);

// Whether the variable chooses the code that programs load, or the servers that they trust. Write
// access to a value must not give that much unless the user says so. Letter case doesn't count,
// because programs also read names such as http_proxy and npm_config_registry.
bool is_guarded_variable(std::string_view name);

// By the name of the variable.
using Variables = std::map<std::string, std::string>;

struct VariableOptions {
    std::string prefix;
    bool keep_case = false;
    std::vector<std::string> allowed_variables;  // although they are guarded
};

// `values` are by the rest of their names after the prefix. The result is incomplete
// if `faults` got any.
Variables make_variables(const VariableOptions& options,
                         const std::map<std::string, std::string>& values, Faults& faults);

}  // namespace cairn::client
