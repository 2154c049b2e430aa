// The exception that ends a command. execute_and_report() prints its reason. Any thread.
#pragma once

#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

#include "server/base/expected.h"
#include "server/base/printable.h"
#include "server/client/api/exit_status.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

class Failure : public std::runtime_error {
 public:
    // `reason` is one printable line.
    explicit Failure(const std::string& reason, int exit_status = exit_refused)
        : std::runtime_error(reason), exit_status_(exit_status) {}

    // For a failure whose reason has already been printed.
    static Failure reported(int exit_status) { return Failure("", exit_status); }

    // Prints the reason, and returns the exit status.
    int report() const {
        if (*what() != '\0') {
            complain(what());
        }
        return exit_status_;
    }

 private:
    int exit_status_;
};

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
