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

// Without a mark, a value is a lock if it is temporary, that is, if it has a TTL or a lease. That is
// the rule for values from before version 26, so their snapshots and history need no migration.
class Marks {
 public:
    static constexpr unsigned bit_count = 4;

    constexpr Marks() = default;
    constexpr Marks(bool is_lock, bool is_temporary, ValueType type)
        : bits_(static_cast<std::uint8_t>(
              static_cast<unsigned>(type) << type_shift |
              (is_lock == is_temporary ? 0 : is_lock ? permanent_lock : temporary_setting))) {}

    // Returns nullopt unless bits() can have this result.
    static constexpr std::optional<Marks> decode(std::uint64_t bits) {
        Marks marks;
        marks.bits_ = static_cast<std::uint8_t>(bits);
        const bool is_valid = (bits & lock_mask) != lock_mask &&
                              bits >> type_shift <= static_cast<unsigned>(ValueType::other);
        return is_valid ? std::optional(marks) : std::nullopt;
    }
    // As files store them; 0: there are none.
    constexpr std::uint8_t bits() const { return bits_; }

    constexpr bool is_lock(bool is_temporary) const {
        return (bits_ & lock_mask) == 0 ? is_temporary : (bits_ & permanent_lock) != 0;
    }
    constexpr ValueType type() const { return static_cast<ValueType>(bits_ >> type_shift); }

    friend constexpr bool operator==(Marks, Marks) = default;

 private:
    static constexpr unsigned permanent_lock = 1;
    static constexpr unsigned temporary_setting = 2;
    static constexpr unsigned lock_mask = permanent_lock | temporary_setting;
    static constexpr unsigned type_shift = 2;

    std::uint8_t bits_ = 0;
};

}  // namespace cairn::fsm
