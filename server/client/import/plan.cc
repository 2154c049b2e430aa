#include "server/client/import/plan.h"

#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "fsm/values/name_range.h"
#include "server/base/printable.h"
#include "server/client/import/entry_file.h"
#include "server/client/terminal/progress.h"
#include "server/client/values/write_limits.h"

namespace cairn::client::importing {
namespace {

void keep_common(std::string& prefix, std::string_view name) {
    prefix.erase(std::ranges::mismatch(prefix, name).in1, prefix.end());
}

}  // namespace

std::optional<std::string> Plan::new_name(const std::string& name) const {
    if (fsm::is_reserved(name)) {  // the etcd API finds its leases only under their own names
        return name;
    }
    return name.starts_with(stripped_prefix_)
               ? std::optional(prefix_ + name.substr(stripped_prefix_.size()))
               : std::nullopt;
}

// Every name must have the stripped prefix, so two names never become the same.
server::Expected<> Plan::rename(Entry& entry) const {
    if (entry.name.empty()) {
        return server::Error::invalid("the name is empty");
    }
    std::optional<std::string> name = new_name(entry.name);
    if (!name) {
        return server::Error::invalid(
            fmt::format("the name doesn't start with {}; shorten --strip-prefix, or leave the "
                        "value out of the file",
                        server::in_quotes(stripped_prefix_)));
    }
    if (!fsm::is_reserved(entry.name) && !stripped_prefix_.empty()) {
        if (entry.name == stripped_prefix_) {
            return server::Error::invalid(
                "nothing is left of the name; shorten --strip-prefix, or leave the value out of "
                "the file");
        }
        if (fsm::is_reserved(*name)) {
            return server::Error::invalid(fmt::format(
                "the name would start with {}, which is reserved", fsm::reserved_prefix));
        }
    }
    entry.name = std::move(*name);
    return {};
}

void Plan::add(Entry& entry, InputReport& report) {
    if (const server::Expected<> renamed = rename(entry); !renamed) {
        report.error(entry.place, entry.name, renamed.error().text);
        return;
    }
    if (entry.name.size() > fsm::any_name_bytes_max) {
        report.error(entry.place, entry.name,
                     fmt::format("the name has {} bytes; the limit is {}", entry.name.size(),
                                 fsm::any_name_bytes_max));
    } else if (entry.value.size() > fsm::value_bytes_max) {
        report.error(
            entry.place, entry.name,
            fmt::format("the value is too large: it has {} bytes; no cluster takes more than {}",
                        entry.value.size(), fsm::value_bytes_max));
    }
    if (report.error_count() > 0) {  // nothing will be written
        return;
    }
    if (totals_.count++ == 0) {
        totals_.common_prefix = entry.name;
    }
    keep_common(totals_.common_prefix, entry.name);
    if (!entry.lease.empty()) {
        ++totals_.tied_count;
        totals_.stored_bytes += prefix_.size();
    }
    totals_.stored_bytes += stored_bytes(entry.name, entry.value, entry.lease);
    totals_.largest_value_bytes = std::max(totals_.largest_value_bytes, entry.value.size());
    is_ascending_ = is_ascending_ && last_name_ < entry.name;
    last_name_ = entry.name;
    append_entry(entry, entries_);
}

std::pair<Plan::Slot, std::uint64_t> Plan::find_slot(std::string_view name) const {
    const std::uint64_t hash = std::hash<std::string_view>()(name);
    const std::uint64_t slot_count = slots_.size_bytes() / sizeof(Slot);
    // Ends, because most slots are free.
    for (std::uint64_t number = hash % slot_count;; number = (number + 1) % slot_count) {
        Slot slot;
        slots_.read(number * sizeof slot, reinterpret_cast<char*>(&slot), sizeof slot);
        if (slot.end_offset == 0 ||
            (slot.hash == hash && entry_at(entries_, slot.end_offset - 1).name == name)) {
            return {{hash, slot.end_offset}, number * sizeof slot};
        }
    }
}

void Plan::finish(const IsExpired& is_expired) {
    if (is_ascending_ && totals_.tied_count == 0) {
        return;
    }
    const std::string free_slots(3 * sizeof(Slot), '\0');
    for (std::uint64_t i = 0; i < totals_.count; ++i) {
        slots_.append(free_slots);
    }
    Progress progress("indexed", totals_.count);
    SpoolReader reader(entries_);
    for (std::uint64_t offset = 0; const std::optional<Entry> entry = take_entry(reader);
         offset = reader.offset()) {
        progress.advance(1, entry->value.size());
        auto [slot, slot_offset] = find_slot(entry->name);
        if (slot.end_offset != 0) {
            has_repeats_ = true;
            if (is_expired(*entry) ||
                (!last_wins_ && !is_expired(entry_at(entries_, slot.end_offset - 1)))) {
                continue;
            }
        }
        slot.end_offset = offset + 1;
        slots_.overwrite(slot_offset, {reinterpret_cast<const char*>(&slot), sizeof slot});
    }
    if (totals_.tied_count > 0) {
        visit([this](const Entry& entry, bool /*is_overruled*/) {
            keep_common(totals_.common_prefix, entry.lease.empty() ? entry.name : entry.lease);
            return true;
        });
    }
}

void Plan::visit(const Visitor& visitor) const {
    for (const bool wants_tied : {false, true}) {
        if (wants_tied && totals_.tied_count == 0) {
            return;
        }
        SpoolReader reader(entries_);
        for (std::uint64_t offset = 0; std::optional<Entry> entry = take_entry(reader);
             offset = reader.offset()) {
            if (entry->lease.empty() == wants_tied) {
                continue;
            }
            if (wants_tied && prefix_ != stripped_prefix_) {
                if (const auto lease = new_name(entry->lease); lease && find(*lease)) {
                    entry->lease = *lease;
                }
            }
            const bool is_overruled =
                has_repeats_ && find_slot(entry->name).first.end_offset != offset + 1;
            if (!visitor(*entry, is_overruled)) {
                return;
            }
        }
    }
}

std::optional<Entry> Plan::find(std::string_view name) const {
    const std::uint64_t end_offset = find_slot(name).first.end_offset;
    return end_offset != 0 ? std::optional(entry_at(entries_, end_offset - 1)) : std::nullopt;
}

}  // namespace cairn::client::importing
