#include "server/gateway/formats/value_json.h"

#include <limits>
#include <utility>

#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

// The offset comes from the log and may be anything.
std::int64_t saturating_add(std::int64_t a, std::int64_t b) {
    std::int64_t sum = 0;
    if (__builtin_add_overflow(a, b, &sum)) {
        return b < 0 ? std::numeric_limits<std::int64_t>::min()
                     : std::numeric_limits<std::int64_t>::max();
    }
    return sum;
}

// {"name":"…"
void begin_object(std::string_view name, std::string& out) {
    out += "{\"name\":";
    append_json_string(name, out);
}

void append_index(fsm::Index index, std::string& out) {
    append_all(out, ",\"index\":", index);
}

void append_notes(const fsm::ValueNotes& notes, std::string& out) {
    if (notes.time_ns != 0) {
        out += ",\"time\":\"";
        append_rfc3339(notes.time_ns, out);
        out += '"';
    }
    if (notes.by) {
        out += ",\"by\":";
        append_json_string(*notes.by, out);
    }
}

// From "index" to the end of the object.
void end_value(const fsm::Value& value, const fsm::ValueNotes& notes, std::int64_t utc_offset_ns,
               std::string& out) {
    append_index(value.index, out);
    append_expire_member(value, utc_offset_ns, out);
    append_lease_member(value.lease, out);
    append_notes(notes, out);
    out += '}';
}

}  // namespace

std::int64_t expire_utc_ns(const fsm::Value& value, std::int64_t utc_offset_ns) {
    return saturating_add(value.deadline_ns, utc_offset_ns);
}

void append_lease_member(const fsm::Bytes& lease, std::string& out) {
    if (lease) {
        out += ",\"lease\":";
        append_json_string(*lease, out);
    }
}

void append_expire_member(const fsm::Value& value, std::int64_t utc_offset_ns, std::string& out) {
    if (value.deadline_ns == 0) {
        return;
    }
    out += ",\"expire\":\"";
    append_rfc3339(expire_utc_ns(value, utc_offset_ns), out);
    out += '"';
}

void append_value_json(std::string_view name, const fsm::Value& value, std::int64_t utc_offset_ns,
                       std::string& out, const fsm::ValueNotes& notes) {
    begin_object(name, out);
    out += ',';
    append_value_member(*value.bytes, out);
    end_value(value, notes, utc_offset_ns, out);
}

void append_written_json(std::string_view name, fsm::Index index, const fsm::Value* prev_value,
                         std::string& out) {
    begin_object(name, out);
    append_index(index, out);
    if (prev_value != nullptr) {
        out += ",\"prev_value\":";
        append_bare_value_json(*prev_value, out);
    }
    out += '}';
}

void append_bare_value_json(const fsm::Value& value, std::string& out) {
    out += '{';
    append_value_member(*value.bytes, out);
    append_index(value.index, out);
    append_lease_member(value.lease, out);
    out += '}';
}

void append_version_json(const fsm::PastValue& version, std::string& out) {
    out += '{';
    if (version.bytes) {
        append_value_member(*version.bytes, out);
    } else {
        out += version.notes.expired ? "\"deleted\":true,\"expired\":true" : "\"deleted\":true";
    }
    append_index(version.index, out);
    append_lease_member(version.lease, out);
    append_notes(version.notes, out);
    out += '}';
}

void append_list_json(const ListPage& page, bool keys_only, std::int64_t utc_offset_ns,
                      std::size_t bytes_max, std::string& out) {
    const std::size_t begin = out.size();
    std::string_view next = page.next;
    const fsm::ListItem* last = nullptr;
    std::string folders;
    bool is_first = true;
    out += "{\"values\":[";
    for (const auto& item : page.items) {
        if (last != nullptr && out.size() - begin >= bytes_max) {
            next = last->name;
            break;
        }
        last = &item;
        if (!item.value.bytes) {
            folders += folders.empty() ? "" : ",";
            append_json_string(item.name, folders);
            continue;
        }
        if (!std::exchange(is_first, false)) {
            out += ',';
        }
        if (!keys_only) {
            append_value_json(item.name, item.value, utc_offset_ns, out, item.notes);
            continue;
        }
        begin_object(item.name, out);
        end_value(item.value, item.notes, utc_offset_ns, out);
    }
    out += ']';
    if (page.has_folders) {
        out += ",\"folders\":[" + folders + "]";
    }
    if (!next.empty()) {
        out += ",\"next\":";
        append_json_string(next, out);
        if (page.at_index != 0) {
            append_index(page.at_index, out);
        }
    }
    out += '}';
}

}  // namespace cairn::server
