#include "server/documents/readers/entries.h"

#include <utility>
#include <vector>

#include "server/base/printable.h"
#include "server/documents/stored_value.h"

namespace cairn::client::importing {

bool has_documents(Format format, const Spool& text, const Profiles& profiles,
                   const InputReport& report) {
    if (format != Format::yaml && format != Format::properties && !profiles.names.empty()) {
        throw Failure("--profile: needs YAML or Java properties, but " + report.source() +
                      " is neither");
    }
    // A plain file of properties needs no memory.
    return format == Format::yaml || (format == Format::properties &&
                                      (!profiles.names.empty() || has_document_separator(text)));
}

void read_all_settings(Format format, const Spool& text, Document& document, const EntrySink& sink,
                       InputReport& report) {
    if (const std::optional<Syntax> syntax = syntax_of(format)) {
        read_settings(*syntax, text, document, sink, report);
    } else if (format == Format::env) {
        read_env(text, sink, report);
    } else if (format == Format::properties) {
        read_properties(text, sink, report);
    } else {
        throw Failure(report.source() + " is a list of values, not a file of settings");
    }
}

std::uint64_t read_entries(Format format, const Spool& text, const Profiles& profiles,
                           const EntrySink& sink, InputReport& report) {
    const bool merges = has_documents(format, text, profiles, report);
    const EntrySink take_setting = [&](Entry& entry) {
        if (is_folder_marker(entry.name, entry.value)) {
            report.note(entry.place, "left out " + server::in_quotes(entry.name) +
                                         ": it is empty, and has the name of a folder");
        } else {
            sink(entry);
        }
    };
    std::vector<Entry> entries;
    const EntrySink take =
        merges ? [&entries](Entry& entry) { entries.push_back(std::move(entry)); } : take_setting;
    switch (format) {
        case Format::consul:
            return read_consul(text, sink, report);
        case Format::cairn:
            read_cairn(text, sink, report);
            break;
        case Format::etcd:
            read_etcd(text, sink, report);
            break;
        case Format::pairs:
            read_pairs(text, take, report);
            break;
        default:
            Document document;
            read_all_settings(format, text, document, take, report);
    }
    if (merges) {
        // With a misspelled profile, the shared settings would replace those of the real one.
        apply_documents(std::move(entries),
                        {.names = profiles.names,
                         .refuses_unknown = true,
                         .excludes_active = profiles.excludes_active},
                        format == Format::properties, take_setting, report);
    }
    return 0;
}

}  // namespace cairn::client::importing
