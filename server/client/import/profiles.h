// Joins the documents of a YAML or properties file as Spring Boot does. For one thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "server/client/import/formats.h"

namespace cairn::client::importing {

struct Profiles {
    std::vector<std::string> names;
    bool refuses_unknown = false;  // it is an error if the file has only other profiles
    bool excludes_active = false;  // the caller doesn't store spring.profiles.active
};

// The ordinals of a document's first and last entry.
struct EntryRange {
    std::size_t first = 0;
    std::size_t last = 0;
};

// `entries` are those of the whole file, in their order. It passes on those that count with these
// profiles, and reports each document that it leaves out. Without Spring's keys, a name in two
// documents is an error unless they are properties. Returns the documents that apply.
// Throws Failure.
std::vector<EntryRange> apply_documents(std::vector<Entry> entries, const Profiles& profiles,
                                        bool are_properties, const EntrySink& sink,
                                        InputReport& report);

// Returns the profiles that the conditions of a file name. A file with one document has none.
std::set<std::string> profiles_of(const std::vector<Entry>& entries);

}  // namespace cairn::client::importing
