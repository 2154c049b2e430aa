// A file of settings, as the readers of `cairn sync` see it, with the position of each setting.
// For one thread.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/client/documents/utf16.h"
#include "server/client/export/text_edits.h"
#include "server/client/import/profiles.h"
#include "server/client/values/listing.h"

namespace cairn::client::exporting {

using importing::Entry;
using importing::Format;
using Member = DocumentNode::Member;
using Kind = DocumentNode::Kind;
using Style = DocumentNode::Style;

// An export uses only their bytes and types.
using Values = StoredValues;

// Whether a key of the map `names` is below the folder `name`.
template <class Map>
bool is_folder_in(const Map& names, const std::string& name) {
    const auto below = names.lower_bound(name + "/");
    return below != names.end() && below->first.starts_with(name + "/");
}

// The part of a file that counts with some Spring profiles.
struct Selection {
    // The names are those that `sync` would store. If a name is repeated, its last entry counts.
    std::map<std::string, std::vector<const Entry*>> settings;
    std::vector<importing::EntryRange> documents;
};

// What an export changes in a file.
struct Changes {
    std::map<std::size_t, StoredValue> updated;  // by the ordinal of the entry
    std::set<std::size_t> removed;
    Values added;
    // The documents that can take additions. The first of several that fit equally gets them.
    std::vector<importing::EntryRange> documents;
};

class ParsedFile {
 public:
    // Only errors and the detection of a missing `format` use `path`.
    // Throws Failure with the first error.
    ParsedFile(std::string path, std::string bytes, std::optional<Format> format);

    const std::string& path() const { return path_; }
    const std::string& bytes() const { return bytes_; }
    Format format() const { return format_; }
    // All spans refer to this text. It has "\n" as its line end, and no byte order mark.
    const std::string& text() const { return text_; }
    bool has_returns() const { return has_returns_; }
    // It is empty for .env and properties.
    const Document& document() const { return document_; }
    // The settings of all documents, by their ordinals.
    const std::vector<Entry>& entries() const { return entries_; }

    // Acts as if the file lacked the entries `without`. Throws Failure.
    Selection select(const importing::Profiles& profiles,
                     const std::set<std::size_t>& without = {}) const;

    // Returns the bytes of the edited file, with this one's encoding and line ends.
    std::string edited(const TextEdits& edits) const;

 private:
    std::string path_;
    std::string bytes_;
    Encoding encoding_;
    std::string decoded_;         // `bytes_` without UTF-16
    std::size_t mark_bytes_ = 0;  // the byte order marks at its start
    bool has_returns_ = false;    // some line ends with a carriage return
    std::string text_;
    Spool spool_;  // `text_`, as the readers take it
    Format format_;
    Document document_{Document::Spans::needed};
    std::vector<Entry> entries_;
};

}  // namespace cairn::client::exporting
