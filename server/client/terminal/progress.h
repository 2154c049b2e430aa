// Shows on standard error how far a long command is. For the main thread.
#pragma once

#include <chrono>
#include <cstdint>

namespace cairn::client {

// Prints a line such as "wrote 5000 of 20000 values" every two seconds.
class Progress {
 public:
    // `total` is 0 if it is unknown.
    Progress(const char* verb, std::uint64_t total, const char* unit = "values")
        : verb_(verb), unit_(unit), total_(total) {}

    // Adds `count` units with a total of `size_bytes`. Small jobs print nothing, however slow
    // they are.
    void advance(std::uint64_t count, std::uint64_t size_bytes);

 private:
    static constexpr std::chrono::seconds interval{2};

    const char* verb_;
    const char* unit_;
    std::uint64_t total_;
    std::uint64_t done_ = 0;
    std::uint64_t done_bytes_ = 0;
    std::chrono::steady_clock::time_point next_at_ = std::chrono::steady_clock::now() + interval;
};

}  // namespace cairn::client
