// Immutable bytes that values, readers and streams share, on any threads.
//
// One allocation each: most of a cluster's memory is small values.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <new>
#include <string_view>
#include <utility>

namespace cairn::fsm {

// Says which allocations are worth moving to new memory (StateMachine::relocate()).
struct RelocationFilter {
    std::size_t allocation_bytes_max = 0;
    // Returns whether the pages of an allocation also have unused slots. Null: assume so.
    bool (*is_beside_hole)(const void* allocation) = nullptr;

    bool accepts(const void* allocation, std::size_t bytes) const {
        return bytes <= allocation_bytes_max &&
               (is_beside_hole == nullptr || is_beside_hole(allocation));
    }
};

class Bytes {
 public:
    Bytes() = default;
    Bytes(std::nullptr_t) {}
    // Copies them, at most 4 GiB.
    explicit Bytes(std::string_view bytes)
        : block_(new (::operator new(sizeof(Block) + bytes.size()))
                     Block{1, static_cast<std::uint32_t>(bytes.size())}) {
        bytes.copy(reinterpret_cast<char*>(block_ + 1), bytes.size());
    }
    // For texts that are optional: null if empty.
    static Bytes or_null(std::string_view text) { return text.empty() ? Bytes() : Bytes(text); }
    Bytes(const Bytes& other) noexcept : block_(other.block_) {
        if (block_ != nullptr) {
            block_->references.fetch_add(1, std::memory_order_relaxed);
        }
    }
    Bytes(Bytes&& other) noexcept : block_(std::exchange(other.block_, nullptr)) {}
    Bytes& operator=(Bytes other) noexcept {
        std::swap(block_, other.block_);
        return *this;
    }
    ~Bytes() {
        if (block_ != nullptr && block_->references.fetch_sub(1, std::memory_order_acq_rel) == 1) {
            ::operator delete(block_);
        }
    }

    explicit operator bool() const { return block_ != nullptr; }
    friend bool operator==(const Bytes& bytes, std::nullptr_t) { return bytes.block_ == nullptr; }

    // Starts to load the size and the first bytes into the CPU's cache.
    void prefetch() const { __builtin_prefetch(block_); }

    bool is_worth_moving(const RelocationFilter& filter) const {
        return block_ != nullptr && filter.accepts(block_, sizeof(Block) + size());
    }
    // Replaces them by a copy if that is worth it. Returns how many bytes it has copied.
    std::size_t relocate(const RelocationFilter& filter) {
        if (!is_worth_moving(filter)) {
            return 0;
        }
        *this = Bytes(**this);
        return size();
    }

    std::string_view or_empty() const { return block_ == nullptr ? std::string_view() : **this; }

    // Not for null.
    const char* data() const { return reinterpret_cast<const char*>(block_ + 1); }
    std::size_t size() const { return block_->size; }
    std::string_view operator*() const { return {data(), size()}; }
    // Whether another object has the same bytes; for tests.
    bool is_shared() const { return block_->references.load(std::memory_order_relaxed) > 1; }

 private:
    struct Block {  // the bytes follow it
        std::atomic<std::uint32_t> references;
        std::uint32_t size;
    };

    Block* block_ = nullptr;
};

}  // namespace cairn::fsm
