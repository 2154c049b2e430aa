#include "server/client/history/plan_json.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/client/api/value_requests.h"

namespace cairn::client {
namespace {

// Reason::none for a reason of a newer version.
plan::Item::Reason item_reason_of(const Json& entry) {
    using enum plan::Item::Reason;
    for (const auto reason : {unchanged, temporary, lock, lease, expired, exists, conflict, changed,
                              inside_source, name_too_long, only_copy}) {
        if (plan::name_of(reason) == string_of(entry, "reason")) {
            return reason;
        }
    }
    return none;
}

plan::Item item_of(const Json& entry, plan::Item::Kind kind, bool is_rename) {
    plan::Item item{.name = name_of(entry),
                    .kind = kind,
                    .reason = item_reason_of(entry),
                    .detail = string_of(entry, "detail"),
                    .source = name_of(entry, "source"),
                    .moved_from = name_of(entry, "moved_from"),
                    .moved_to = name_of(entry, "moved_to")};
    item.is_rename = is_rename && !item.source.empty();
    if (entry.contains("prev_value")) {
        item.now = plan_value_of(entry["prev_value"]);
    }
    if (plan::Value wanted = plan_value_of(entry); wanted.bytes) {
        wanted.index = number_of(entry, "source_index");
        item.wanted = std::move(wanted);
    }
    if (kind != plan::Item::Kind::change && entry.contains("index")) {
        item.changed_by = write_of(entry);
    }
    return item;
}

// Whether it has all that its writes and their conditions need.
bool is_complete(const plan::Item& item, const Json& entry) {
    const bool is_deletion = string_of(entry, "type") == "deleted";
    return item.change_count() == 0 ||
           ((is_deletion ? item.now && !item.wanted : item.wanted.has_value()) &&
            (!item.now || (item.now->bytes && item.now->index != 0)) &&
            (item.kind == plan::Item::Kind::change || item.now) &&
            (item.source.empty() || (item.wanted && item.wanted->index != 0)));
}

}  // namespace

plan::Value plan_value_of(const Json& value) {
    const std::optional<std::string> bytes = value_bytes(value);
    return {.bytes = bytes ? fsm::Bytes(*bytes) : fsm::Bytes(),
            .index = number_of(value, value.contains("value_index") ? "value_index" : "index"),
            .expire_ns = server::parse_rfc3339(string_of(value, "expire")).value_or(0),
            .lease = fsm::Bytes::or_null(name_of(value, "lease")),
            .create_index = number_of(value, "create_index"),
            .is_lease = value.contains("tied"),
            .is_lock = member_of(value, "lock") == true,
            .type = value_type_of(value)};
}

plan::Change write_of(const Json& change) {
    // An Attribution relies on a short author without a NUL, whatever the server has sent.
    const std::string author = server::printable(string_of(change, "by")).substr(0, 255);
    return {.name = name_of(change),
            .index = number_of(change, "index"),
            .time_ns = server::parse_rfc3339(string_of(change, "time")).value_or(0),
            .attribution = fsm::Attribution(author, string_of(change, "comment")),
            .is_expiry = member_of(change, "expired") == true};
}

plan::Change change_of(const Json& change) {
    plan::Change found = write_of(change);
    found.moved_to = name_of(change, "moved_to");
    const std::string type = string_of(change, "type");
    if (type != "created") {
        found.before = plan_value_of(member_of(change, "prev_value"));
    }
    if (type != "deleted") {
        found.after = plan_value_of(change);
    }
    return found;
}

std::optional<std::vector<plan::Item>> items_of(const Json& page, bool is_rename) {
    using Kind = plan::Item::Kind;
    std::vector<plan::Item> items;
    for (const auto& [key, kind] : {std::pair("changes", Kind::change),
                                    {"skipped", Kind::skipped},
                                    {"conflicts", Kind::conflict}}) {
        if (!member_of(page, key).is_array()) {
            return std::nullopt;
        }
        for (const Json& entry : page[key]) {
            // The item of its target includes the deletion of a source.
            if (bytes_of(entry, "target")) {
                continue;
            }
            if (!is_complete(items.emplace_back(item_of(entry, kind, is_rename)), entry)) {
                return std::nullopt;
            }
        }
    }
    std::ranges::sort(items, {}, &plan::Item::name);
    return items;
}

}  // namespace cairn::client
