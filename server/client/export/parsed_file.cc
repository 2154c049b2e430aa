#include "server/client/export/parsed_file.h"

#include <utility>

#include <boost/locale/encoding_utf.hpp>

#include "server/client/import/decoding.h"
#include "server/client/import/detection.h"
#include "server/client/import/input.h"

namespace cairn::client::exporting {
namespace {

void throw_first_error(importing::InputReport& report) {
    if (report.error_count() > 0) {
        throw Failure(report.take_lines().front());
    }
}

}  // namespace

ParsedFile::ParsedFile(std::string path, std::string bytes, std::optional<Format> format)
    : path_(std::move(path)), bytes_(std::move(bytes)), encoding_(encoding_of(bytes_)) {
    constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
    importing::InputReport report(path_);
    if (encoding_ == Encoding::bytes) {
        decoded_ = bytes_;
    } else if (append_from_utf16(bytes_, encoding_, decoded_) != 0) {
        throw Failure(report.source() + " has invalid UTF-16");
    }
    if (decoded_.contains('\0')) {
        throw Failure(
            report.source() +
            " is not a text file, or is UTF-16 without a byte order mark; save it as UTF-8");
    }
    while (std::string_view(decoded_).substr(mark_bytes_).starts_with(byte_order_mark)) {
        mark_bytes_ += byte_order_mark.size();
    }
    text_ = decoded_.substr(mark_bytes_);
    has_returns_ = text_.contains('\r');
    bool is_after_return = false;
    importing::unify_line_ends(text_, is_after_return);
    spool_ = Spool(text_);
    format_ = format ? *format : importing::detect_settings_format("", spool_, report).format;
    if (format_ == Format::cairn || format_ == Format::consul || format_ == Format::etcd) {
        throw Failure(report.source() +
                      " doesn't look like settings; name its format with --format");
    }
    const auto add = [this](Entry& entry) {
        entry.ordinal = entries_.size();
        entries_.push_back(std::move(entry));
    };
    if (text_.find_first_not_of(" \t\n") != std::string::npos) {
        importing::read_all_settings(format_, spool_, document_, add, report);
    }
    throw_first_error(report);
}

Selection ParsedFile::select(const importing::Profiles& profiles,
                             const std::set<std::size_t>& without) const {
    importing::InputReport report(path_);
    const bool merges = importing::has_documents(format_, spool_, profiles, report);
    Selection selection;
    const auto add = [&](const Entry& entry) {
        if (!is_folder_marker(entry.name, entry.value)) {
            selection.settings[entry.name].push_back(&entries_[entry.ordinal]);
        }
    };
    std::vector<Entry> remaining;
    Entry::Start start = Entry::Start::none;  // passes from a missing entry to the next
    for (const Entry& entry : entries_) {
        start = entry.start != Entry::Start::none ? entry.start : start;
        if (without.contains(entry.ordinal)) {
            continue;
        }
        if (merges) {
            remaining.emplace_back(entry).start = std::exchange(start, Entry::Start::none);
        } else {
            add(entry);
        }
    }
    if (merges) {
        selection.documents = importing::apply_documents(
            std::move(remaining), profiles, format_ == Format::properties, add, report);
    } else if (!entries_.empty()) {
        selection.documents = {{0, entries_.size() - 1}};
    }
    throw_first_error(report);
    return selection;
}

std::string ParsedFile::edited(const TextEdits& edits) const {
    std::string text = decoded_.substr(0, mark_bytes_) +
                       edits.applied_to(std::string_view(decoded_).substr(mark_bytes_));
    if (encoding_ == Encoding::bytes) {
        return text;
    }
    std::string bytes;
    for (const char16_t unit : boost::locale::conv::utf_to_utf<char16_t>(text)) {
        const auto high = static_cast<char>(unit / 256U);
        const auto low = static_cast<char>(unit % 256U);
        bytes += encoding_ == Encoding::utf16_big ? std::string{high, low} : std::string{low, high};
    }
    return bytes;
}

}  // namespace cairn::client::exporting
