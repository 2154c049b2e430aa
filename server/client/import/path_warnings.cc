#include "server/client/import/path_warnings.h"

#include <algorithm>

#include "fsm/values/name_range.h"
#include "server/client/files/folder_writer.h"

namespace cairn::client::importing {

void PathWarnings::check(std::string_view name_in_file, const Entry& entry, InputReport& report) {
    if (report.error_count() > 0 || fsm::is_reserved(name_in_file)) {
        return;
    }
    const auto warn = [&](const std::string& reason) {
        report.warn(entry.place, entry.name, "cairn export --dir refuses this name: " + reason);
    };
    std::string_view rest = name_in_file.substr(options_.stripped_prefix.size());
    if (rest.starts_with('/') && !options_.prefix.empty()) {
        warn(options_.stripped_prefix.empty()
                 ? "it has two slashes in a row; --strip-prefix / removes the second, and a longer "
                   "prefix also removes folders"
                 : "it has two slashes in a row; add a slash to the end of --strip-prefix");
        return;
    }
    if (rest.starts_with('/') && !options_.stripped_prefix.empty()) {
        report.warn(entry.place, entry.name,
                    "the name starts with a slash; to remove it, add it to --strip-prefix");
    }
    if (format_ == Format::cairn) {  // its names were chosen for Cairn
        return;
    }
    rest.remove_prefix(rest.starts_with('/') ? 1 : 0);  // the prefix of an export can have it
    const bool is_below = is_below_value(entry.name);
    if (const auto reason = path_fault(rest)) {
        warn(*reason);
    } else if (is_below) {
        warn("one of its folders is also a value");
    }
}

bool PathWarnings::is_below_value(const std::string& name) {
    const auto common_bytes =
        static_cast<std::size_t>(std::ranges::mismatch(name, last_name_).in1 - name.begin());
    std::erase_if(name_lengths_, [&](std::size_t length) {
        return length > common_bytes || length == name.size();
    });
    const bool is_below =
        std::ranges::any_of(name_lengths_, [&](std::size_t length) { return name[length] == '/'; });
    name_lengths_.push_back(name.size());
    last_name_ = name;
    return is_below;
}

}  // namespace cairn::client::importing
