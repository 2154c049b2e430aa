// The readers of the formats that `cairn import` takes. For one thread.
//
// Each one reads decoded text, passes the valid entries to the sink in their order, and reports
// every error that it can find. It holds one entry in memory.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/marks.h"
#include "server/client/documents/document.h"
#include "server/client/import/report.h"
#include "server/client/values/spool.h"

namespace cairn::client::importing {

enum class Format : std::uint8_t { cairn, consul, etcd, env, properties, json, yaml, toml, pairs };

// Whether the entries can have more than a setting has, such as an expiry.
inline bool is_export(Format format) {
    return format == Format::cairn || format == Format::consul || format == Format::etcd;
}

// Returns nullopt unless the format has nested settings.
inline std::optional<Syntax> syntax_of(Format format) {
    return format == Format::json   ? Syntax::json
           : format == Format::yaml ? Syntax::yaml
           : format == Format::toml ? std::optional(Syntax::toml)
                                    : std::nullopt;
}

struct Entry {
    // Whether it is the first of its document. Spring ignores a separator beside a comment.
    enum class Start : std::uint8_t { none, document, separator_in_comment };

    InputPosition place;
    std::string name;
    std::string value;
    std::string lease;                      // empty: none
    std::optional<std::int64_t> expire_ns;  // UTC, not negative
    std::int64_t ttl_ns = 0;                // counts from the write; 0: none
    bool is_lock = false;
    fsm::ValueType type = fsm::ValueType::unknown;
    Start start = Start::none;

    // An export finds the setting in its template with these.
    std::size_t ordinal = 0;             // the readers leave it to their caller
    const DocumentNode* node = nullptr;  // in nested settings; it lives as long as their Document
    std::uint32_t name_offset = 0;       // in .env and properties
    TextSpan value_span = {};            // in these too; it includes quotes
};

using EntrySink = std::function<void(Entry&)>;

// `cairn export`, `cairn get --json` and `cairn list --json`.
void read_cairn(const Spool& text, const EntrySink& sink, InputReport& report);

// `consul kv export`. Returns the number of folders, which aren't entries.
std::uint64_t read_consul(const Spool& text, const EntrySink& sink, InputReport& report);

// A JSON list of objects with "key" or "name", and "value", as Workers KV and Azure write it.
void read_pairs(const Spool& text, const EntrySink& sink, InputReport& report);
// Tells such a list from the exports of Consul and Cairn, which have members of their own.
Format format_of_list(const Spool& text);

// `etcdctl get -w json`.
void read_etcd(const Spool& text, const EntrySink& sink, InputReport& report);

// The syntax of Docker Compose, without interpolation.
void read_env(const Spool& text, const EntrySink& sink, InputReport& report);

// The syntax of java.util.Properties.load().
void read_properties(const Spool& text, const EntrySink& sink, InputReport& report);
// Whether a value with escapes, as it is written, looks like a Windows path that loses a backslash.
bool is_unescaped_windows_path(std::string_view text);
// Whether a line is #--- or !---, which begins another document for Spring.
bool has_document_separator(const Spool& text);

// Nested settings, whose keys are joined with slashes. Unlike the others, it holds the whole file
// in `document`, and throws Failure if that is too large.
void read_settings(Syntax syntax, const Spool& text, Document& document, const EntrySink& sink,
                   InputReport& report);

}  // namespace cairn::client::importing
