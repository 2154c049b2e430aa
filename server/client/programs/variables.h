// Turns the values under a prefix into environment variables. Any thread.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/faults.h"

namespace cairn::client {

// "db/host" is DB_HOST. Empty if `rest` is, or if it has anything but printable ASCII.
std::string variable_name(std::string_view rest);

// Whether the variable chooses the code that programs load, or the servers that they trust. Write
// access to a value must not give that much unless the user says so.
bool is_guarded_variable(std::string_view name);

// By the name of the variable.
using Variables = std::map<std::string, std::string>;

// `values` are by the rest of their names after `prefix`. `allowed` are guarded variables that may
// be set. The result is incomplete if `faults` got any.
Variables make_variables(const std::string& prefix,
                         const std::map<std::string, std::string>& values,
                         const std::vector<std::string>& allowed, Faults& faults);

}  // namespace cairn::client
