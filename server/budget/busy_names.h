// Finds the names that one gateway thread reads and writes most, in a fixed amount of memory.
//
// It is the summary of Misra and Gries, once for each set of names with a similar hash. A name
// stays if it has more than a fifth of its set's requests: about 0.3 % of all. Its counts begin
// when it gets its entry, so they are never too high.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/stores/catalog.h"
#include "server/budget/minute_counter.h"

namespace cairn::server {

struct NameFigures {
    std::string name;
    bool is_truncated = false;  // `name` is only its start
    std::uint64_t reads = 0;    // in the last minute
    std::uint64_t writes = 0;
    fsm::StoreId store = fsm::default_store_id;
};

class BusyNames {
 public:
    // For its gateway thread. It neither waits nor allocates: while add_to() runs, it counts
    // nothing.
    void count(std::string_view name, bool is_write, Period now,
               fsm::StoreId store = fsm::default_store_id);

    // For any thread. The key is the hash of the whole name.
    void add_to(std::map<std::size_t, NameFigures>& names, Period now) const;

 private:
    static constexpr std::size_t ways = 4;

    struct Entry {
        MinuteCounter reads;
        MinuteCounter writes;
        std::size_t name_bytes = 0;  // of the whole name
        fsm::StoreId store = 0;
        std::array<char, 256> name{};
    };

    // A name that gets no entry touches only this.
    struct Set {
        std::array<std::size_t, ways> hashes{};
        std::array<std::uint32_t, ways> weights{};  // 0: the entry may be replaced
        Period period = 0;                          // of the last count
        std::uint32_t last_replaced = 0;
    };

    // `ways` if the name gets no entry.
    std::size_t admit(std::size_t set_number, std::string_view name, std::size_t hash);

    mutable std::mutex mutex_;
    std::array<Set, 64> sets_{};
    std::array<std::array<Entry, ways>, 64> entries_{};
};

// Those of all gateway threads. For any thread.
class AllBusyNames {
 public:
    // The result lives as long as this.
    BusyNames& add_thread();
    // The busiest first.
    std::vector<NameFigures> busiest(std::size_t count_max, Period now) const;

 private:
    mutable std::mutex mutex_;
    std::deque<BusyNames> threads_;
};

}  // namespace cairn::server
