// What the offline tools print, and how they end. For the main thread.
//
// Exit status: 0 success; 1 the data or the backup is damaged; 2 the command wasn't carried out,
// for example because a node uses the directory, or, for `recover`, because it wasn't confirmed.
// The reason for 2 is one line on standard error.
#pragma once

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <string>

#include "server/base/expected.h"
#include "server/base/printable.h"

namespace cairn::server {

inline int exit_status_for(const Error& error) {
    return error.kind == Error::Kind::damaged ? 1 : 2;
}

// Prints one line to standard error, and returns `status`.
inline int print_refusal(const std::string& reason, int status = 2) {
    std::fprintf(stderr, "cairn: %s\n", printable(reason).c_str());
    return status;
}

// Prints the error, if any.
inline int exit_status_of(const Expected<int>& result) {
    return result ? *result : print_refusal(result.error().text, exit_status_for(result.error()));
}

inline void print_warning(const std::string& text) {
    print_refusal("warning: " + text);
}

// finish_output() reports a failure.
inline void print_output(const std::string& text) {
    std::fwrite(text.data(), 1, text.size(), stdout);
}

// Flushes standard output. Returns `status`, or a failure if the output couldn't be written.
inline int finish_output(int status) {
    if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) {
        return print_refusal(std::string("can't write to standard output: ") +
                             std::strerror(errno));
    }
    return status;
}

}  // namespace cairn::server
