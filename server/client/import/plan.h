// The values of an import, between reading and writing. For one thread; in constant memory.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "server/base/expected.h"
#include "server/client/import/formats.h"

namespace cairn::client::importing {

class Plan {
 public:
    struct Totals {
        std::uint64_t count = 0;
        std::uint64_t tied_count = 0;
        std::uint64_t stored_bytes = 0;  // at most
        std::size_t largest_value_bytes = 0;
        std::string common_prefix;  // of all names and leases, but maybe not the longest
    };

    using IsExpired = std::function<bool(const Entry&)>;
    // `is_overruled`: another entry has the same name, and counts instead. False stops.
    using Visitor = std::function<bool(Entry&, bool is_overruled)>;

    // Of several entries with one name the first counts, unless `last_wins`.
    Plan(std::string prefix, bool last_wins, std::string stripped_prefix = {})
        : prefix_(std::move(prefix)),
          stripped_prefix_(std::move(stripped_prefix)),
          last_wins_(last_wins) {}

    // Replaces the stripped prefix of the name by the prefix. Reports a name for which that isn't
    // possible, and what no cluster can store.
    void add(Entry& entry, InputReport& report);
    // Call it once, after add() and before the functions below. An entry that has expired never
    // overrules one that hasn't.
    void finish(const IsExpired& is_expired);

    const Totals& totals() const { return totals_; }
    // First the entries without a lease, then the others, each in the order of the file. A lease
    // that is in the file has its new name.
    void visit(const Visitor& visitor) const;
    // The entry that counts for a name, without its value. Only if some entry has a lease.
    std::optional<Entry> find(std::string_view name) const;

 private:
    struct Slot {
        std::uint64_t hash = 0;
        std::uint64_t end_offset = 0;  // the entry's offset in `entries_`, plus 1; 0: free
    };

    // None: it lacks the stripped prefix.
    std::optional<std::string> new_name(const std::string& name) const;
    server::Expected<> rename(Entry& entry) const;
    // The slot of this name, or else the free one for it, and its offset in `slots_`.
    std::pair<Slot, std::uint64_t> find_slot(std::string_view name) const;

    std::string prefix_;
    std::string stripped_prefix_;
    bool last_wins_;
    Totals totals_;
    Spool entries_;
    // A hash table of the names. Exports are sorted, so most of them need none.
    Spool slots_;
    std::string last_name_;
    bool is_ascending_ = true;
    bool has_repeats_ = false;
};

}  // namespace cairn::client::importing
