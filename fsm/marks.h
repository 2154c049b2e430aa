// What a value records about itself, besides its content: whether it is a lock, and its type in the
// file that it came from. Since cluster version 26.
//
// Plain data, for any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace cairn::fsm {

// The numbers are those of ValueType in transaction.proto, and are stored.
enum class ValueType : std::uint8_t { unknown, string, other };

// Returns the name in the API, which is empty for ValueType::unknown.
constexpr std::string_view name_of(ValueType type) {
    return type == ValueType::string ? "string" : type == ValueType::other ? "other" : "";
}

constexpr std::optional<ValueType> parse_value_type(std::string_view name) {
    return name == "string"  ? std::optional(ValueType::string)
           : name == "other" ? std::optional(ValueType::other)
                             : std::nullopt;
}

// A type that isn't known differs from none.
constexpr bool are_different(ValueType a, ValueType b) {
    return a != b && a != ValueType::unknown && b != ValueType::unknown;
}

enum class LockMark : std::uint8_t {
    // It is a lock if it has a TTL or a lease. That is right for permanent values and etcd's keys.
    // It is also the rule for values from before version 26, so files need no migration.
    none,
    lock,
    setting,  // it is no lock, although it has a TTL or a lease
};

class Marks {
 public:
    static constexpr unsigned bit_count = 4;

    constexpr Marks() = default;
    constexpr Marks(LockMark lock, ValueType type)
        : bits_(static_cast<std::uint8_t>(static_cast<unsigned>(type) << type_shift |
                                          static_cast<unsigned>(lock))) {}

    // Returns nullopt unless bits() can have this result.
    static constexpr std::optional<Marks> decode(std::uint64_t bits) {
        const std::uint64_t lock = bits & lock_mask;
        const std::uint64_t type = bits >> type_shift;
        if (lock > static_cast<unsigned>(LockMark::setting) ||
            type > static_cast<unsigned>(ValueType::other)) {
            return std::nullopt;
        }
        return Marks(static_cast<LockMark>(lock), static_cast<ValueType>(type));
    }
    // As files store them; 0: there are none.
    constexpr std::uint8_t bits() const { return bits_; }

    constexpr LockMark lock() const { return static_cast<LockMark>(bits_ & lock_mask); }
    constexpr ValueType type() const { return static_cast<ValueType>(bits_ >> type_shift); }
    constexpr bool is_lock(bool is_temporary) const {
        return lock() == LockMark::none ? is_temporary : lock() == LockMark::lock;
    }

    friend constexpr bool operator==(Marks, Marks) = default;

 private:
    static constexpr unsigned type_shift = 2;
    static constexpr unsigned lock_mask = (1U << type_shift) - 1;

    std::uint8_t bits_ = 0;
};

// What a write says about its value. Before version 26 it is ignored, as earlier releases do.
struct WantedMarks {
    std::optional<bool> is_lock = {};  // none: the write's condition decides
    ValueType type = ValueType::unknown;
};

}  // namespace cairn::fsm
