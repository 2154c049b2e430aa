// Bytes that may be too many for memory. For one thread; blocks.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "raft/base/descriptor.h"
#include "server/client/terminal/failure.h"

namespace cairn::client {

// Keeps up to 1 MiB in memory, and the rest in a file in $TMPDIR that has no name and that only
// this user can read. Throws Failure if that file fails.
class Spool {
 public:
    Spool() = default;
    // Bytes that are already in memory need no file.
    explicit Spool(std::string bytes) : tail_(std::move(bytes)) {}

    std::uint64_t size_bytes() const { return file_bytes_ + tail_.size(); }

    void append(std::string_view bytes);
    // These two must stay within size_bytes().
    void read(std::uint64_t offset, char* bytes, std::size_t count) const;
    void overwrite(std::uint64_t offset, std::string_view bytes);

 private:
    Descriptor file_;
    std::uint64_t file_bytes_ = 0;
    std::string tail_;
};

// Reads a spool from front to back. The spool must outlive it.
class SpoolReader {
 public:
    explicit SpoolReader(const Spool& spool, std::uint64_t offset = 0,
                         std::size_t buffer_bytes = std::size_t{64} << 10U)
        : spool_(&spool), buffer_offset_(offset), buffer_bytes_(buffer_bytes) {}

    std::uint64_t offset() const { return buffer_offset_ + used_bytes_; }

    // At least the next `count` bytes, unless the spool ends first. Valid until the next call.
    std::string_view ahead(std::size_t count = 1) {
        if (buffer_.size() - used_bytes_ < count) {
            fill(count);
        }
        return {buffer_.data() + used_bytes_, buffer_.size() - used_bytes_};
    }

    // At most what ahead() has returned.
    void skip(std::size_t count) { used_bytes_ += count; }

 private:
    void fill(std::size_t count);

    const Spool* spool_;
    std::uint64_t buffer_offset_;
    std::size_t buffer_bytes_;
    std::string buffer_;
    std::size_t used_bytes_ = 0;
};

}  // namespace cairn::client
