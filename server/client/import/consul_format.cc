#include <utility>

#include <boost/algorithm/string/case_conv.hpp>

#include "raft/disk/file_system.h"
#include "server/base/base64.h"
#include "server/client/import/formats.h"
#include "server/client/import/json_reader.h"

namespace cairn::client::importing {
namespace {

std::string text_or(const JsonObject& object, std::string_view key, const char* missing) {
    const JsonMember* const member = object.find(key);
    return member != nullptr ? member->text : missing;
}

using ConsulScope = std::pair<std::string, std::string>;  // partition and namespace

server::Expected<> fill_from_consul(const JsonObject& object,
                                    std::optional<ConsulScope>& first_scope, Entry& entry) {
    // The last four are only in the responses of Consul's HTTP API.
    static const std::vector<std::string> keys{"key",         "value",     "flags",
                                               "namespace",   "partition", "session",
                                               "createindex", "lockindex", "modifyindex"};
    const JsonMember* const key = object.find("key");
    const JsonMember* const value = object.find("value");
    const JsonMember* const flags = object.find("flags");
    entry.name = text_or(object, "key", "");
    RAFT_RETURN_IF_FAILED(object.check_keys(keys));
    if (key == nullptr || key->kind != JsonMember::Kind::string || entry.name.empty()) {
        return server::Error::invalid("\"key\" must be a string that isn't empty");
    }
    std::string base64 = text_or(object, "value", "");
    std::erase_if(base64, [](char byte) { return byte == '\n' || byte == '\r'; });  // as Go does
    if ((value != nullptr && value->kind != JsonMember::Kind::string) ||
        !server::decode_base64(base64, entry.value)) {
        return server::Error::invalid(
            "\"value\" must be standard base64 with padding, as consul kv export writes it");
    }
    if (flags != nullptr && flags->kind != JsonMember::Kind::integer) {
        return server::Error::invalid("\"flags\" must be a whole number");
    }
    if (!text_or(object, "session", "").empty()) {
        return server::Error::invalid(
            "a session holds this lock, which would become permanent; leave out such keys with "
            "jq 'map(select(.Session == null))'");
    }
    const ConsulScope scope(text_or(object, "partition", "default"),
                            text_or(object, "namespace", "default"));
    if (!first_scope) {
        first_scope = scope;
    }
    return scope == *first_scope
               ? server::Expected<>()
               : server::Error::invalid(
                     "it is in another namespace or partition than the first key; "
                     "import each one with its own --prefix");
}

}  // namespace

std::uint64_t read_consul(const Spool& text, const EntrySink& sink, InputReport& report) {
    JsonReader json(text, report);
    std::optional<ConsulScope> first_scope;
    std::uint64_t folder_count = 0;
    const auto take = [&](JsonObject& object) {
        for (JsonMember& member : object.members) {  // Consul ignores their case
            boost::to_lower(member.key);
        }
        Entry entry{.place = object.place};
        if (const server::Expected<> filled = fill_from_consul(object, first_scope, entry);
            !filled) {
            report.error(entry.place, entry.name, filled.error().text);
            return;
        }
        if (text_or(object, "flags", "0") != "0") {
            report.warn(entry.place, entry.name, "Consul's flags are not imported; Cairn has none");
        }
        if (entry.name.ends_with('/') && entry.value.empty()) {
            ++folder_count;
        } else {
            sink(entry);
        }
    };
    // An empty file is an error: only an export that has failed leaves one.
    while (json.take_array(take) && json.peek() != TextCursor::end) {
    }
    return folder_count;
}

}  // namespace cairn::client::importing
