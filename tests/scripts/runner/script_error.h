// The exception for a script that can't go on. Any thread.
#pragma once

#include <cerrno>
#include <cstring>
#include <stdexcept>
#include <string>

namespace cairn::scripts {

// A mistake in a script, or a failure of its surroundings. It is never expected output, so
// --rewrite can't hide it.
struct ScriptError : std::runtime_error {
    using std::runtime_error::runtime_error;
};

// Throws with `what` and the text of errno, unless the system call has succeeded.
inline void check_call(bool has_succeeded, const std::string& what) {
    if (!has_succeeded) {
        throw ScriptError(what + ": " + std::strerror(errno));
    }
}

}  // namespace cairn::scripts
