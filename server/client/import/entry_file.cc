#include "server/client/import/entry_file.h"

#include <cstring>

namespace cairn::client::importing {
namespace {

// Followed by name, lease and value. Only this process reads it.
struct EntryHead {
    InputPosition place;
    std::int64_t expire_ns;  // -1: none
    std::int64_t ttl_ns;
    std::uint16_t name_bytes;
    std::uint16_t lease_bytes;
    std::uint32_t value_bytes;
    bool is_lock;
    fsm::ValueType type;
};

std::string take_string(SpoolReader& reader, std::size_t size_bytes) {
    std::string bytes(reader.ahead(size_bytes).substr(0, size_bytes));
    reader.skip(size_bytes);
    return bytes;
}

// Returns the size of the value, which comes next.
std::size_t take_up_to_value(SpoolReader& reader, Entry& entry) {
    EntryHead head{};
    std::memcpy(&head, reader.ahead(sizeof head).data(), sizeof head);
    reader.skip(sizeof head);
    entry.place = head.place;
    entry.expire_ns = head.expire_ns >= 0 ? std::optional(head.expire_ns) : std::nullopt;
    entry.ttl_ns = head.ttl_ns;
    entry.is_lock = head.is_lock;
    entry.type = head.type;
    entry.name = take_string(reader, head.name_bytes);
    entry.lease = take_string(reader, head.lease_bytes);
    return head.value_bytes;
}

}  // namespace

void append_entry(const Entry& entry, Spool& spool) {
    const EntryHead head{entry.place,
                         entry.expire_ns.value_or(-1),
                         entry.ttl_ns,
                         static_cast<std::uint16_t>(entry.name.size()),
                         static_cast<std::uint16_t>(entry.lease.size()),
                         static_cast<std::uint32_t>(entry.value.size()),
                         entry.is_lock,
                         entry.type};
    spool.append({reinterpret_cast<const char*>(&head), sizeof head});
    spool.append(std::string_view(entry.name).substr(0, head.name_bytes));
    spool.append(std::string_view(entry.lease).substr(0, head.lease_bytes));
    spool.append(entry.value);
}

std::optional<Entry> take_entry(SpoolReader& reader) {
    if (reader.ahead().empty()) {
        return std::nullopt;
    }
    Entry entry;
    entry.value = take_string(reader, take_up_to_value(reader, entry));
    return entry;
}

Entry entry_at(const Spool& spool, std::uint64_t offset) {
    constexpr std::size_t usual_bytes = 256;
    SpoolReader reader(spool, offset, usual_bytes);
    Entry entry;
    take_up_to_value(reader, entry);
    return entry;
}

}  // namespace cairn::client::importing
