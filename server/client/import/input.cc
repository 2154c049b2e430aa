#include "server/client/import/input.h"

#include <utility>

#include <fcntl.h>
#include <unistd.h>

#include "raft/base/descriptor.h"
#include "server/base/printable.h"
#include "server/client/import/decoding.h"
#include "server/client/import/detection.h"
#include "server/client/terminal/output.h"
#include "server/client/values/listing.h"

namespace cairn::client::importing {

Spool read_input(const InputReport& report) {
    if (report.path().empty()) {
        if (::isatty(STDIN_FILENO) == 1) {
            complain("reading standard input; end it with Ctrl-D, or use cairn import FILE");
        }
        return decode_file(STDIN_FILENO, report);
    }
    const Descriptor file(::open(report.path().c_str(), O_RDONLY | O_CLOEXEC));
    if (!file.is_open()) {
        throw Failure(system_error(report.path()));
    }
    return decode_file(file.get(), report);
}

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

FileSettings read_settings_by_name(const std::string& path, const std::string& format,
                                   const Profiles& profiles) {
    InputReport report(path == "-" ? "" : path, InputReport::Purpose::storing);
    const Spool text = read_input(report);
    const Detected found = detect_settings_format(format, text, report);
    FileSettings settings{.syntax = syntax_of(found.format)};
    std::uint64_t total_bytes = 0;
    const auto add = [&](Entry& entry) {
        total_bytes += held_bytes(entry.name.size(), entry.value.size());
        if (total_bytes > held_bytes_max()) {
            throw Failure(report.source() + " is too large for the memory of this machine");
        }
        if (entry.expire_ns || entry.ttl_ns != 0) {
            report.error(entry.place, entry.name,
                         "the value expires, but synced values are permanent; use cairn import");
        }
        if (entry.type != fsm::ValueType::unknown) {
            settings.types[entry.name] = entry.type;
        }
        settings.values[entry.name] = std::move(entry.value);
    };
    if (!found.note.empty()) {
        complain(found.note);
    }
    if (!is_export(found.format)) {
        read_entries(found.format, text, profiles, add, report);
    } else if (!found.is_empty) {
        throw Failure(report.source() +
                      " looks like an export, which needs cairn import; if it has settings, "
                      "add --format json");
    }
    print_report(report);
    return settings;
}

}  // namespace cairn::client::importing
