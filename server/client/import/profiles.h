// Joins the documents of a YAML or properties file as Spring Boot does. For one thread.
#pragma once

#include <string>
#include <vector>

#include "server/client/import/formats.h"

namespace cairn::client::importing {

// `entries` are those of the whole file, in their order. It passes on those that count with these
// profiles, and reports each document that it leaves out. Without Spring's keys, a name in two
// documents is an error unless `may_repeat`.
void apply_documents(std::vector<Entry> entries, const std::vector<std::string>& profiles,
                     bool may_repeat, const EntrySink& sink, InputReport& report);

}  // namespace cairn::client::importing
