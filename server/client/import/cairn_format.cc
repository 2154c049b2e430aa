#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "fsm/values/name_range.h"
#include "raft/disk/file_system.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/rfc3339.h"
#include "server/client/import/formats.h"
#include "server/client/import/json_reader.h"

namespace cairn::client::importing {
namespace {

server::Expected<> take_bytes(const JsonObject& object, const std::string& key,
                              std::string& bytes) {
    const JsonMember* const text = object.find(key);
    const JsonMember* const base64 = object.find(key + "_base64");
    if (text != nullptr && base64 != nullptr) {
        return server::Error::invalid(
            fmt::format(R"(use only one of "{0}" and "{0}_base64")", key));
    }
    const JsonMember* const member = text != nullptr ? text : base64;
    if (member == nullptr) {
        return server::Error::invalid(fmt::format("\"{}\" is missing", key));
    }
    if (member->kind != JsonMember::Kind::string) {
        return server::Error::invalid(
            fmt::format("\"{}\" must be a string in double quotes", member->key));
    }
    if (member == text) {
        bytes = text->text;
    } else if (!server::decode_base64(base64->text, bytes)) {
        bytes.clear();
        return server::Error::invalid(
            fmt::format("\"{}\" is not standard base64 with padding", member->key));
    }
    return {};
}

server::Expected<> take_expiry(const JsonObject& object, Entry& entry) {
    const JsonMember* const expire = object.find("expire");
    const JsonMember* const ttl = object.find("ttl");
    if (expire != nullptr && ttl != nullptr) {
        return server::Error::invalid(R"(use only one of "expire" and "ttl")");
    }
    if (expire != nullptr) {
        const std::optional<std::int64_t> expire_ns = server::parse_rfc3339(expire->text);
        if (!expire_ns) {
            return server::Error::invalid(
                R"("expire" must be an RFC 3339 time, such as "2030-01-31T12:00:00Z")");
        }
        entry.expire_ns = std::max<std::int64_t>(*expire_ns, 0);
    }
    if (ttl != nullptr) {
        entry.ttl_ns = server::parse_duration(ttl->text).value_or(0);
        if (entry.ttl_ns == 0) {
            return server::Error::invalid(
                R"("ttl" must be a duration of at most 100 years, such as "30s" or "1h30m")");
        }
    }
    return {};
}

server::Expected<> take_lease(const JsonObject& object, Entry& entry) {
    if (object.find("lease") == nullptr && object.find("lease_base64") == nullptr) {
        return {};
    }
    RAFT_RETURN_IF_FAILED(take_bytes(object, "lease", entry.lease));
    return fsm::is_storable_name(entry.lease) && entry.lease != entry.name
               ? server::Expected<>()
               : server::Error::invalid("\"lease\" must be the name of another value");
}

// Call it after take_lease().
server::Expected<> take_marks(const JsonObject& object, Entry& entry) {
    const JsonMember* const lock = object.find("lock");
    if (lock != nullptr && lock->kind != JsonMember::Kind::boolean) {
        return server::Error::invalid(R"("lock" must be true or false)");
    }
    entry.is_lock = (lock != nullptr && lock->text == "true") || fsm::is_reserved(entry.lease);
    const JsonMember* type = object.find("type");
    // In a change or a message of a stream, "type" says what has happened.
    if (type == nullptr || type->text == "value" || type->text == "created" ||
        type->text == "updated" || type->text == "deleted") {
        type = object.find("value_type");
    }
    if (type != nullptr) {
        const std::optional<fsm::ValueType> parsed = fsm::parse_value_type(type->text);
        if (!parsed) {
            return server::Error::invalid(
                fmt::format(R"("{}" must be "string" or "other")", type->key));
        }
        entry.type = *parsed;
    }
    return {};
}

void take_cairn_object(const JsonObject& object, bool shares_line, const EntrySink& sink,
                       InputReport& report) {
    // From "index" on, they describe the value in the cluster that it came from.
    static const std::vector<std::string> keys{"name",
                                               "name_base64",
                                               "value",
                                               "value_base64",
                                               "lease",
                                               "lease_base64",
                                               "expire",
                                               "ttl",
                                               "lock",
                                               "type",
                                               "value_type",
                                               "index",
                                               "create_index",
                                               "version",
                                               "time",
                                               "by",
                                               "cursor",
                                               "prev_value",
                                               "comment",
                                               "moved_from",
                                               "moved_from_base64",
                                               "moved_to",
                                               "moved_to_base64"};
    Entry entry{.place = {object.place.line, shares_line ? object.place.column : 0}};
    const server::Expected<> name = take_bytes(object, "name", entry.name);
    // A misspelled member explains a missing one.
    for (const server::Expected<>& taken :
         {object.check_keys(keys), name, take_bytes(object, "value", entry.value),
          take_lease(object, entry), take_expiry(object, entry), take_marks(object, entry)}) {
        if (!taken) {
            report.error(entry.place, entry.name, taken.error().text);
            return;
        }
    }
    sink(entry);
}

}  // namespace

void read_cairn(const Spool& text, const EntrySink& sink, InputReport& report) {
    JsonReader json(text, report);
    const auto take = [&](const JsonObject& object) {
        take_cairn_object(object, object.place.column > 1, sink, report);
    };
    while (json.peek() != TextCursor::end) {
        if (json.peek() == '[') {  // as after `jq --slurp`
            if (!json.take_array(take)) {
                return;
            }
        } else if (json.peek() != '{') {
            report.error(json.place(), R"(expected an object such as {"name":"a","value":"1"})");
            json.skip_line();
        } else if (const std::optional<JsonObject> object = json.take_object()) {
            take(*object);
        } else if (json.place().column > 1) {
            json.skip_line();
        }
    }
}

}  // namespace cairn::client::importing
