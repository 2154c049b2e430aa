// Reads decoded text of any format that `cairn import` and `cairn sync` take. For one thread.
#pragma once

#include <cstdint>

#include "server/documents/readers/formats.h"
#include "server/documents/readers/profiles.h"

namespace cairn::client::importing {

// Whether the entries need apply_documents(). Throws Failure if the format has no profiles.
bool has_documents(Format format, const Spool& text, const Profiles& profiles,
                   const InputReport& report);

// Reads the settings of all documents, and puts nested ones into `document`. Throws Failure for an
// export or a list of pairs.
void read_all_settings(Format format, const Spool& text, Document& document, const EntrySink& sink,
                       InputReport& report);

// Calls the reader of the format, and applies the documents of these Spring profiles. Returns the
// number of Consul's folders. Throws Failure, also if the file has only other profiles.
std::uint64_t read_entries(Format format, const Spool& text, const Profiles& profiles,
                           const EntrySink& sink, InputReport& report);

}  // namespace cairn::client::importing
