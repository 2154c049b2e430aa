// Entries in a spool. For one thread; throws what the spool throws.
#pragma once

#include <cstdint>
#include <optional>

#include "server/client/import/formats.h"
#include "server/client/values/spool.h"

namespace cairn::client::importing {

void append_entry(const Entry& entry, Spool& spool);

// The next entry; none at the end.
std::optional<Entry> take_entry(SpoolReader& reader);

// The entry that starts at `offset`, without its value.
Entry entry_at(const Spool& spool, std::uint64_t offset);

}  // namespace cairn::client::importing
