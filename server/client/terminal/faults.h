// Collects what is wrong with many files or values, so that one run names all causes. Any thread.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

class Faults {
 public:
    // `reason` is one printable line.
    void add(std::string reason) {
        if (++count_ <= shown_max) {
            first_.push_back(std::move(reason));
        }
    }

    bool empty() const { return count_ == 0; }

    // Prints the first ones and then `outcome` to standard error.
    void report(const std::string& outcome) const {
        for (const std::string& reason : first_) {
            complain(reason);
        }
        const std::size_t rest = count_ - first_.size();
        complain(rest == 0 ? outcome : std::to_string(rest) + " more errors; " + outcome);
    }

    // The same if there are any, and then throws Failure.
    void throw_if_any(const std::string& outcome) const {
        if (!empty()) {
            report(outcome);
            throw Failure::reported(exit_refused);
        }
    }

 private:
    static constexpr std::size_t shown_max = 20;

    std::vector<std::string> first_;
    std::size_t count_ = 0;
};

}  // namespace cairn::client
