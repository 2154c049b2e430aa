// The exception that ends a command of `cairn`. execute_and_report() prints its reason. Any thread.
#pragma once

#include <cerrno>
#include <cstring>
#include <stdexcept>
#include <string>

#include "server/base/exit_status.h"
#include "server/base/printable.h"

namespace cairn::client {

class Failure : public std::runtime_error {
 public:
    // `reason` is one printable line.
    explicit Failure(const std::string& reason, int exit_status = exit_refused)
        : std::runtime_error(reason), exit_status_(exit_status) {}

    // For a failure whose reason has already been printed.
    static Failure reported(int exit_status) { return Failure("", exit_status); }

    int exit_status() const { return exit_status_; }

 private:
    int exit_status_;
};

// "`what`: " and the text of errno.
inline std::string system_error(const std::string& what) {
    const int error = errno;
    return server::printable(what) + ": " + std::strerror(error);
}

}  // namespace cairn::client
