#include "server/cli/import/input.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "raft/base/descriptor.h"
#include "server/base/printable.h"
#include "server/cli/terminal/output.h"
#include "server/cli/terminal/progress.h"
#include "server/cli/values/listing.h"
#include "server/documents/readers/decoding.h"
#include "server/documents/readers/detection.h"

namespace cairn::client::importing {
namespace {

constexpr std::size_t chunk_bytes = std::size_t{64} << 10U;

// Fills `chunk`, except at the end of the file.
void read_chunk(int descriptor, const InputReport& report, std::string& chunk) {
    chunk.resize(chunk_bytes);
    std::size_t filled = 0;
    while (filled < chunk.size()) {
        const ssize_t count = ::read(descriptor, chunk.data() + filled, chunk.size() - filled);
        if (count == 0) {
            break;
        }
        if (count > 0) {
            filled += static_cast<std::size_t>(count);
        } else if (errno == EAGAIN) {  // another program has made the pipe non-blocking
            pollfd input{descriptor, POLLIN, 0};
            ::poll(&input, 1, -1);
        } else if (errno == EISDIR) {
            throw Failure(report.source() +
                          " is a folder; to store its files, use cairn sync DIR PREFIX");
        } else if (errno != EINTR) {
            throw Failure(system_error(report.source()));
        }
    }
    chunk.resize(filled);
}

}  // namespace

Spool decode_file(int descriptor, const InputReport& report) {
    std::string chunk;
    read_chunk(descriptor, report, chunk);
    const Encoding encoding = encoding_of(chunk);
    Spool text;
    std::string undecoded;  // a chunk can end between the two units of a character
    Progress progress("read", 0, "lines");
    InputPosition place;
    bool is_after_return = false;
    while (true) {
        const bool is_last = chunk.size() < chunk_bytes;
        bool is_valid = true;
        if (encoding != Encoding::bytes) {
            undecoded += std::exchange(chunk, {});
            const std::size_t left_bytes = append_from_utf16(undecoded, encoding, chunk);
            undecoded.erase(0, undecoded.size() - left_bytes);
            is_valid = left_bytes <= (is_last ? 0 : sizeof(char16_t));
        }
        unify_line_ends(chunk, is_after_return);
        const std::string_view good = std::string_view(chunk).substr(0, chunk.find('\0'));
        const auto lines = static_cast<std::uint64_t>(std::ranges::count(good, '\n'));
        place.line += lines;
        if (good.size() < chunk.size()) {
            throw Failure(report.place_text(place) +
                          ": a NUL byte: the file is binary, compressed, UTF-32, or UTF-16 without "
                          "a byte order mark; save it as UTF-8 text, or store it as one value with "
                          "cairn set NAME --file FILE; for a backup, use cairn restore");
        }
        if (!is_valid) {
            throw Failure(report.place_text(place) +
                          ": invalid UTF-16: the file is cut off, or mixes it with other text");
        }
        text.append(chunk);
        if (is_last) {
            return text;
        }
        progress.advance(lines, chunk.size());
        read_chunk(descriptor, report, chunk);
    }
}

InputReport report_for_storing(const std::string& path) {
    return InputReport(path == "-" ? "" : path, InputReport::Purpose::storing,
                       is_screen(STDERR_FILENO));
}

void print_report(InputReport& report) {
    for (const std::string& line : report.take_lines()) {
        complain(line);
    }
    if (const std::uint64_t count = report.error_count(); count > 0) {
        throw Failure(fmt::format("{} has {} error{}; nothing was imported", report.source(), count,
                                  count == 1 ? "" : "s"));
    }
}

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

FileSettings read_settings_by_name(const std::string& path, const std::string& format,
                                   const Profiles& profiles) {
    InputReport report = report_for_storing(path);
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
