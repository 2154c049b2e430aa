#include <utility>

#include <boost/algorithm/string/case_conv.hpp>

#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/client/import/formats.h"
#include "server/client/import/json_reader.h"

namespace cairn::client::importing {
namespace {

class ConsulReader {
 public:
    ConsulReader(const EntrySink& sink, InputReport& report) : sink_(sink), report_(report) {}

    void take(JsonObject& object);
    std::uint64_t folder_count() const { return folder_count_; }

 private:
    // Returns an empty string, or what is wrong.
    std::string fill(const JsonObject& object, Entry& entry);

    const EntrySink& sink_;
    InputReport& report_;
    std::optional<std::pair<std::string, std::string>> first_scope_;  // partition and namespace
    std::uint64_t folder_count_ = 0;
};

std::string text_or(const JsonObject& object, std::string_view key, const char* missing) {
    const JsonMember* const member = object.find(key);
    return member != nullptr ? member->text : missing;
}

std::string ConsulReader::fill(const JsonObject& object, Entry& entry) {
    // The last four are only in the responses of Consul's HTTP API.
    static const std::vector<std::string> keys{"key",         "value",     "flags",
                                               "namespace",   "partition", "session",
                                               "createindex", "lockindex", "modifyindex"};
    const JsonMember* const key = object.find("key");
    const JsonMember* const value = object.find("value");
    const JsonMember* const flags = object.find("flags");
    entry.name = text_or(object, "key", "");
    if (std::string fault = object.check_keys(keys); !fault.empty()) {
        return fault;
    }
    if (key == nullptr || key->kind != JsonMember::Kind::string || entry.name.empty()) {
        return "\"key\" must be a string that isn't empty";
    }
    std::string base64 = text_or(object, "value", "");
    std::erase_if(base64, [](char byte) { return byte == '\n' || byte == '\r'; });  // as Go does
    if ((value != nullptr && value->kind != JsonMember::Kind::string) ||
        !server::decode_base64(base64, entry.value)) {
        return "\"value\" must be standard base64 with padding, as consul kv export writes it";
    }
    if (flags != nullptr && flags->kind != JsonMember::Kind::integer) {
        return "\"flags\" must be a whole number";
    }
    const std::pair scope(text_or(object, "partition", "default"),
                          text_or(object, "namespace", "default"));
    if (!first_scope_) {
        first_scope_ = scope;
    }
    return scope == *first_scope_ ? ""
                                  : "it is in another namespace or partition than the first key; "
                                    "import each one with its own --prefix";
}

void ConsulReader::take(JsonObject& object) {
    for (JsonMember& member : object.members) {  // Consul ignores their case
        boost::to_lower(member.key);
    }
    Entry entry{.place = object.place};
    if (const std::string fault = fill(object, entry); !fault.empty()) {
        report_.error(entry.place, entry.name, fault);
        return;
    }
    if (text_or(object, "flags", "0") != "0") {
        report_.warn(entry.place, entry.name, "Consul's flags are not imported; Cairn has none");
    }
    // Other programs also write "key" and "value", and a word such as "prod" is valid base64.
    if (object.find("flags") == nullptr && !fsm::is_valid_utf8(entry.value)) {
        report_.warn(entry.place, entry.name,
                     R"(the value is decoded from base64 to binary data, but an export of Consul )"
                     R"(would have "flags"; for plain text, use the members "name" and "value")");
    }
    if (!text_or(object, "session", "").empty()) {
        report_.warn(entry.place, entry.name,
                     "Consul's session is not imported, so the value is permanent");
    }
    if (entry.name.ends_with('/') && entry.value.empty()) {
        ++folder_count_;
    } else {
        sink_(entry);
    }
}

}  // namespace

std::uint64_t read_consul(const Spool& text, const EntrySink& sink, InputReport& report) {
    JsonReader json(text, report);
    ConsulReader reader(sink, report);
    const auto take = [&reader](JsonObject& object) { reader.take(object); };
    // An empty file is an error: only an export that has failed leaves one.
    while (json.take_array(take) && json.peek() != TextCursor::end) {
    }
    return reader.folder_count();
}

}  // namespace cairn::client::importing
