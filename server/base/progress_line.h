// Shows the progress of long work on standard error, if that is a terminal. For one thread.
#pragma once

#include <cstddef>
#include <cstdio>
#include <memory>

#include <unistd.h>

namespace cairn::server {

// Shows "`action` 3 of 20" while it exists.
class ProgressLine {
 public:
    ProgressLine(const char* action, std::size_t number, std::size_t count) {
        if (is_shown_) {
            std::fprintf(stderr, "%s %zu of %zu\r", action, number, count);
        }
    }
    ~ProgressLine() {
        if (is_shown_) {
            std::fputs("\033[K", stderr);
        }
    }
    ProgressLine(const ProgressLine&) = delete;
    ProgressLine& operator=(const ProgressLine&) = delete;

 private:
    const bool is_shown_ = ::isatty(STDERR_FILENO) != 0;
};

inline std::shared_ptr<void> show_progress_line(const char* action, std::size_t number,
                                                std::size_t count) {
    return std::make_shared<ProgressLine>(action, number, count);
}

}  // namespace cairn::server
