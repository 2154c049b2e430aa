#include "server/client/plans/planned_changes.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/secrets.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

std::string note_of(const Json& entry) {
    const Json& previous = member_of(entry, "prev_value");
    const bool is_deleted = string_of(entry, "type") == "deleted";
    std::string note;
    if (!is_deleted && fsm::are_different(value_type_of(previous), value_type_of(entry))) {
        note = value_type_of(entry) == fsm::ValueType::string ? " (becomes a string)"
                                                              : " (is no longer a string)";
    }
    const std::string lease = name_of(previous, "lease");
    if (entry.contains("expire")) {
        return note + " (with an expiry)";
    }
    if (!lease.empty() && !bytes_of(entry, "lease")) {
        return fmt::format("{} ({} the lease {})", note, is_deleted ? "has" : "loses",
                           server::in_quotes(lease));
    }
    if (previous.contains("expire")) {
        return note + (is_deleted ? " (has an expiry)" : " (loses its expiry)");
    }
    return note;
}

// A conflict of an undo has the index of the write that has caused it.
std::string cause_line(const char* kind, const Json& entry, bool has_reason) {
    Json line{{"change", kind}};
    set_bytes(line, "name", name_of(entry));
    if (has_reason) {
        line["reason"] = string_of(entry, "detail");
    }
    for (const char* const key : {"index", "comment"}) {
        if (entry.contains(key)) {
            line[key] = entry[key];
        }
    }
    return json_line(line.dump());
}

// Why the entry isn't written, as a printable phrase that follows its name.
std::string cause_text(const Json& entry) {
    return entry.contains("index") ? "has changed since: " + change_heading(entry)
                                   : server::printable(string_of(entry, "detail"));
}

void print_spool(const Spool& text) {
    SpoolReader reader(text);
    for (std::string_view part = reader.ahead(); !part.empty(); part = reader.ahead()) {
        print_or_throw(part);
        reader.skip(part.size());
    }
}

}  // namespace

void PlannedChanges::add_page(const Json& page) {
    struct Entry {
        std::string name;  // the deletion of a renamed value follows its target
        bool is_source = false;
        const Json* json = nullptr;
        void (PlannedChanges::*add)(const Json&) = nullptr;
    };
    std::vector<Entry> entries;
    for (const auto& [key, add] : {std::pair("changes", &PlannedChanges::add_change),
                                   {"skipped", &PlannedChanges::add_left_out},
                                   {"conflicts", &PlannedChanges::add_conflict}}) {
        for (const Json& entry : member_of(page, key)) {
            const std::optional<std::string> target = bytes_of(entry, "target");
            entries.push_back({target.value_or(name_of(entry)), target.has_value(), &entry, add});
        }
    }
    std::ranges::sort(entries, {},
                      [](const Entry& each) { return std::tie(each.name, each.is_source); });
    for (const auto& [name, is_source, entry, add] : entries) {
        const std::string reason = string_of(*entry, "reason");
        if (reason != "lock" && reason != "lease" && reason != "temporary") {
            totals.first_name =
                totals.first_name.empty() ? name : std::min(totals.first_name, name);
            totals.last_name = std::max(totals.last_name, name);
        }
        totals.existing_count += reason == "exists" ? 1U : 0U;
        totals.only_copy_count += reason == "only_copy" ? 1U : 0U;
        if (reason != "unchanged") {
            (this->*add)(*entry);
        }
    }
    totals.untouched.equal += number_of(page, "unchanged");
}

void PlannedChanges::add_change(const Json& entry) {
    const std::optional<std::string> before = value_bytes(member_of(entry, "prev_value"));
    const std::optional<std::string> after = value_bytes(entry);
    const std::string source = name_of(entry, "source");
    const bool is_moved_away = bytes_of(entry, "target").has_value();
    FileChange change{name_of(entry), before, after, is_moved_away ? "" : note_of(entry)};
    totals.changes.add(change);
    // A secret stays hidden if its copy has a harmless name.
    const bool is_secret_copy = session_.shows_values && !session_.json && !source.empty() &&
                                is_secret(source, after.value_or(""));
    change.hides_content =
        is_moved_away || is_secret_copy || (hides_content && hides_content(change.rest));
    text_.append(change_text(session_, "", "", change));
    if (is_secret_copy) {
        text_.append(value_diff(source, before.value_or(""), after.value_or("")));
    }
}

void PlannedChanges::add_left_out(const Json& entry) {
    ++totals.untouched.left_out;
    text_.append(session_.json ? cause_line("left_out", entry, true)
                               : fmt::format("left out {} ({})\n",
                                             server::printable(name_of(entry)), cause_text(entry)));
}

void PlannedChanges::add_conflict(const Json& entry) {
    if (session_.json) {
        conflict_json_.append(cause_line("conflict", entry, !entry.contains("index")));
    }
    if (++totals.conflict_count <= conflicts_shown_max) {
        conflict_messages_.push_back(server::in_quotes(name_of(entry)) + " " + cause_text(entry));
    }
}

void PlannedChanges::print_differences() {
    print_spool(std::exchange(text_, {}));
}

void PlannedChanges::print_conflicts() const {
    print_spool(conflict_json_);
    std::ranges::for_each(conflict_messages_, complain);
}

}  // namespace cairn::client
