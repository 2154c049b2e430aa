#include "server/gateway/formats/value_json.h"

#include <utility>

#include "fsm/history/write_times.h"
#include "fsm/text.h"
#include "server/base/append.h"
#include "server/base/base64.h"
#include "server/base/json_text.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

// {"name":"…"
void begin_object(std::string_view name, std::string& out) {
    out += '{';
    append_bytes_member("name", name, out);
}

void append_index(fsm::Index index, std::string& out) {
    append_all(out, ",\"index\":", index);
}

// From "index" to the end of the object.
void end_value(const fsm::Value& value, const fsm::ValueNotes* details, std::size_t tied_count,
               std::int64_t utc_offset_ns, std::string& out) {
    append_index(value.index, out);
    append_expire_member(value, utc_offset_ns, out);
    append_lease_member(value.lease, out);
    append_lock_member(value.is_lock(), out);
    append_type_member(value.marks.type(), out);
    if (details != nullptr) {
        append_notes(*details, out);
        append_all(out, ",\"create_index\":", value.create_index(),
                   ",\"version\":", value.version());
    }
    if (tied_count != 0) {
        append_all(out, ",\"tied\":", tied_count);
    }
    out += '}';
}

// The elements of "folders" and of "folders_base64".
struct Folders {
    void add(std::string_view name) {
        if (fsm::is_valid_utf8(name)) {
            text += text.empty() ? "" : ",";
            append_json_string(name, text);
            return;
        }
        base64 += base64.empty() ? "\"" : ",\"";
        append_base64(name, base64);
        base64 += '"';
    }
    std::size_t bytes() const { return text.size() + base64.size(); }

    std::string text;
    std::string base64;
};

}  // namespace

void append_notes(const fsm::ValueNotes& notes, std::string& out) {
    if (notes.time_ns != 0) {
        out += ",\"time\":\"";
        append_rfc3339(notes.time_ns, out);
        out += '"';
    }
    if (const std::string_view author = notes.attribution.author(); !author.empty()) {
        out += ",\"by\":";
        append_json_string(author, out);
    }
    if (const std::string_view comment = notes.attribution.comment(); !comment.empty()) {
        out += ",\"comment\":";
        append_printable_json(comment, out);  // curl shows it in a terminal
    }
}

void append_lease_member(const fsm::Bytes& lease, std::string& out) {
    if (lease) {
        out += ',';
        append_bytes_member("lease", *lease, out);
    }
}

void append_lock_member(bool is_lock, std::string& out) {
    if (is_lock) {
        out += ",\"lock\":true";
    }
}

void append_type_member(fsm::ValueType type, std::string& out, std::string_view key) {
    if (type != fsm::ValueType::unknown) {
        append_all(out, ",\"", key, "\":\"", name_of(type), "\"");
    }
}

void append_move_members(fsm::Move move, std::string& out) {
    for (const auto& [key, name] : {std::pair("moved_from", move.from), {"moved_to", move.to}}) {
        if (!name.empty()) {
            out += ',';
            append_bytes_member(key, name, out);
        }
    }
}

void append_expire_member(const fsm::Value& value, std::int64_t utc_offset_ns, std::string& out) {
    if (value.deadline_ns == 0) {
        return;
    }
    out += ",\"expire\":\"";
    append_rfc3339(fsm::utc_of(value.deadline_ns, utc_offset_ns), out);
    out += '"';
}

void append_value_json(std::string_view name, const fsm::Value& value, std::int64_t utc_offset_ns,
                       std::string& out, const fsm::ValueNotes* details, std::size_t tied_count) {
    begin_object(name, out);
    out += ',';
    append_value_member(*value.bytes, out);
    end_value(value, details, tied_count, utc_offset_ns, out);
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

void append_deleted_json(std::string_view name, const fsm::Value& value, fsm::Index deleted_index,
                         std::string& out) {
    begin_object(name, out);
    out += ',';
    append_value_member(*value.bytes, out);
    append_index(value.index, out);
    append_lease_member(value.lease, out);
    append_all(out, ",\"deleted_index\":", deleted_index, "}");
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
    append_lock_member(version.marks.is_lock(version.lease != nullptr), out);
    append_type_member(version.marks.type(), out);
    append_notes(version.notes, out);
    append_move_members(version.notes.attribution.move(), out);
    out += '}';
}

void append_change_json(const fsm::Event& change, std::int64_t utc_offset_ns, std::string& out) {
    const bool is_deletion = change.kind == fsm::Event::Kind::deleted;
    append_all(out, "{\"index\":", change.at_index);
    append_notes({.time_ns = change.time_ns, .attribution = change.attribution}, out);
    const std::string_view type = is_deletion         ? "deleted"
                                  : change.prev_value ? "updated"
                                                      : "created";
    append_all(out, ",\"type\":\"", type, "\",");
    append_bytes_member("name", change.name, out);
    if (change.value.bytes) {
        out += ',';
        append_value_member(*change.value.bytes, out);
    }
    if (is_deletion) {
        out += change.expired ? ",\"expired\":true" : ",\"expired\":false";
    } else {
        append_expire_member(change.value, utc_offset_ns, out);
    }
    if (change.only_adds_ttl()) {
        append_all(out, ",\"expiry_changed\":true,\"value_index\":", change.value.index);
    }
    append_lease_member(change.value.lease, out);
    append_lock_member(change.value.is_lock(), out);
    append_type_member(change.value.marks.type(), out, "value_type");
    append_move_members(change.attribution.move(), out);
    if (const fsm::Value* const ended = change.ended()) {
        out += ",\"prev_value\":{";
        if (ended->bytes) {
            append_value_member(*ended->bytes, out);
            out += ',';
        }
        append_all(out, "\"index\":", ended->index);
        append_expire_member(*ended, utc_offset_ns, out);
        append_lease_member(ended->lease, out);
        append_lock_member(ended->is_lock(), out);
        append_type_member(ended->marks.type(), out);
        out += '}';
    }
    out += '}';
}

void append_list_json(const ListPage& page, bool keys_only, std::int64_t utc_offset_ns,
                      std::size_t bytes_max, std::string& out) {
    const std::size_t begin = out.size();
    std::string_view next = page.next;
    const fsm::ListItem* last = nullptr;
    Folders folders;
    bool is_first = true;
    out += "{\"values\":[";
    for (const auto& item : page.items) {
        if (last != nullptr && out.size() - begin + folders.bytes() >= bytes_max) {
            next = last->name;
            break;
        }
        last = &item;
        if (!item.value.bytes) {
            folders.add(item.name);
            continue;
        }
        if (!std::exchange(is_first, false)) {
            out += ',';
        }
        const fsm::ValueNotes* const details = page.has_details ? &item.notes : nullptr;
        const auto position = static_cast<std::size_t>(&item - page.items.data());
        const std::size_t tied_count = page.tied_counts.empty() ? 0 : page.tied_counts[position];
        if (!keys_only) {
            append_value_json(item.name, item.value, utc_offset_ns, out, details, tied_count);
            continue;
        }
        begin_object(item.name, out);
        end_value(item.value, details, tied_count, utc_offset_ns, out);
    }
    out += ']';
    if (page.has_folders) {
        out += ",\"folders\":[" + folders.text + "]";
    }
    if (!folders.base64.empty()) {
        out += ",\"folders_base64\":[" + folders.base64 + "]";
    }
    if (!next.empty()) {
        out += ',';
        append_bytes_member("next", next, out);
    }
    if (page.at_index && (!next.empty() || page.always_has_index)) {
        append_index(*page.at_index, out);
    }
    if (page.other_index) {
        append_all(out, ",\"other_index\":", *page.other_index);
    }
    if (page.founding_id != 0) {
        append_all(out, ",\"cluster\":\"", hexadecimal(page.founding_id), "\"");
    }
    out += '}';
}

}  // namespace cairn::server
