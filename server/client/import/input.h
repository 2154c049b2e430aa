// Reads a file of any format that `cairn import` and `cairn sync` take. For the main thread;
// blocks.
#pragma once

#include <string>

#include "server/client/files/sync.h"
#include "server/client/import/formats.h"
#include "server/client/import/profiles.h"

namespace cairn::client::importing {

// Reads the file of `report`, or standard input. Throws Failure.
Spool read_input(const InputReport& report);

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

// Returns the settings of a file by name, and prints its warnings and errors. The path "-" is
// standard input. An empty `format` is detected. Throws Failure.
FileSettings read_settings_by_name(const std::string& path, const std::string& format,
                                   const Profiles& profiles);

}  // namespace cairn::client::importing
