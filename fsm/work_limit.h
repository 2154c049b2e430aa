// A limit on the work of one step, or on the size of one page. No result may depend on it.
//
// Tests with little data never reach the real limits, so the simulation shrinks them, as that of
// FoundationDB does. For any thread.
#pragma once

#include <algorithm>
#include <cstddef>

namespace cairn::fsm {

class WorkLimit {
 public:
    // Work must still make progress with `smallest`.
    constexpr WorkLimit(std::size_t usual, std::size_t smallest)
        : usual_(usual), smallest_(smallest) {}

    std::size_t get() const {
        return factor_ == 0 ? usual_ : std::min(usual_, smallest_ * factor_);
    }

    // Only for tests with one thread: makes each limit `factor` times its smallest value, or with 0
    // its usual one.
    static void shrink_all(std::size_t factor) { factor_ = factor; }

 private:
    static inline std::size_t factor_ = 0;

    std::size_t usual_;
    std::size_t smallest_;
};

}  // namespace cairn::fsm
