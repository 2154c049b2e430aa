// Owns a file descriptor. -1 is none.
#pragma once

#include <utility>

#include <unistd.h>

namespace cairn {

class Descriptor {
 public:
    explicit Descriptor(int number = -1) : number_(number) {}
    ~Descriptor() { close(); }
    Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
    Descriptor& operator=(Descriptor&& other) noexcept {
        std::swap(number_, other.number_);
        other.close();
        return *this;
    }

    int get() const { return number_; }
    bool is_open() const { return number_ >= 0; }
    int release() { return std::exchange(number_, -1); }

    // False, with errno, if what was written may be lost.
    bool close() { return !is_open() || ::close(std::exchange(number_, -1)) == 0; }

 private:
    int number_;
};

}  // namespace cairn
