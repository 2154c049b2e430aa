// A name with its current value, in as little memory as possible: a state can have millions.
//
// One allocation holds the name and what every value has. A deadline, a lease, a comment, a move
// and what is known of earlier versions are in a second one, which most small values don't need.
// Owned by StoredValues.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "fsm/limits.h"
#include "fsm/types.h"

namespace cairn::fsm {

class Stored {
 public:
    // `name` has at most 65,535 bytes.
    static std::unique_ptr<Stored> create(std::string_view name, StoredValue&& value);
    ~Stored();
    Stored(const Stored&) = delete;
    Stored& operator=(const Stored&) = delete;
    // Without a size: the allocation is larger than the class.
    static void operator delete(void* memory) { ::operator delete(memory); }

    std::string_view name() const { return {&name_, name_bytes_}; }
    const Bytes& bytes() const { return bytes_; }
    Index index() const { return index_; }
    std::int64_t deadline_ns() const { return details().deadline_ns; }
    const Bytes& lease() const { return details().lease; }
    Marks marks() const { return marks_; }
    const Past& past() const { return details().past; }
    // May be null if it has no earlier versions.
    Past* past_to_change() { return has_details_ ? &details_->past : nullptr; }
    // What it counts for in Usage::bytes.
    std::uint64_t data_bytes() const {
        const std::uint64_t bytes = value_overhead_bytes + name_bytes_ + bytes_.size();
        return has_details_ ? bytes + details_->lease.or_empty().size() +
                                  details_->attribution.counted_bytes()
                            : bytes;
    }
    const Attribution& attribution() const {
        return has_details_ ? details_->attribution : attribution_;
    }
    ValueNotes notes() const { return {.time_ns = time_ns_, .attribution = attribution()}; }
    // What readers get.
    Value value() const {
        const Details& more = details();
        return {bytes_,          index_, more.deadline_ns, more.lease, more.first_index,
                more.overwrites, marks_};
    }
    // See Value.
    Index create_index() const { return overwrites() == 0 ? index_ : details_->first_index; }
    std::uint64_t overwrites() const { return details().overwrites; }
    std::unique_ptr<Stored> copy() const;
    // Returns whether the filter accepts any of its allocations.
    bool is_worth_moving(const RelocationFilter& filter) const;

    // Moves the value out. Only the name can be used until put() is called.
    StoredValue take();
    void put(StoredValue&& value);
    void set_marks(Marks marks) { marks_ = marks; }

    // Starts to load it into the CPU's cache. Step 1 follows the pointers that step 0 has loaded.
    void prefetch(int step) const;

 private:
    struct Details {
        std::int64_t deadline_ns = 0;
        Bytes lease;
        Attribution attribution;
        Past past;
        Index first_index = 0;
        std::uint64_t overwrites = 0;
    };
    static const Details no_details;

    Stored() : attribution_() {}
    const Details& details() const { return has_details_ ? *details_ : no_details; }

    Bytes bytes_;
    Index index_ = 0;
    std::int64_t time_ns_ = 0;
    union {  // std::variant would add 8 bytes
        Attribution attribution_;
        Details* details_;  // owned
    };
    std::uint16_t name_bytes_ = 0;
    bool has_details_ = false;
    Marks marks_;
    char name_ = 0;  // its first byte; the others follow
};

}  // namespace cairn::fsm
