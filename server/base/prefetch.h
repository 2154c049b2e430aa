// A hint to the CPU, for any thread.
#pragma once

#include <cstddef>

namespace cairn::server {

// Starts to load all of an object into the CPU's cache.
template <class Object>
void prefetch_object(const Object& object) {
    constexpr std::size_t line_bytes = 64;
    for (std::size_t offset = 0; offset < sizeof(Object); offset += line_bytes) {
        __builtin_prefetch(reinterpret_cast<const char*>(&object) + offset);
    }
}

}  // namespace cairn::server
