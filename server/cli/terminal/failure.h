// Throws and prints the Failure that ends a command. Any thread.
#pragma once

#include <string_view>
#include <utility>

#include "server/base/command_failure.h"
#include "server/base/expected.h"
#include "server/base/printable.h"
#include "server/cli/terminal/output.h"

namespace cairn::client {

// Prints the reason, and returns the exit status.
inline int print_failure(const Failure& failure) {
    if (*failure.what() != '\0') {
        complain(failure.what());
    }
    return failure.exit_status();
}

inline void print_or_throw(std::string_view text) {
    if (!print(text)) {
        throw Failure::reported(exit_refused);
    }
}

template <class T>
T value_or_throw(server::Expected<T> result) {
    if (!result) {
        throw Failure(server::printable(result.error().text));
    }
    return std::move(result).value();
}

}  // namespace cairn::client
