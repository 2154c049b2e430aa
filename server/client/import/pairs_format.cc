#include <algorithm>
#include <charconv>
#include <initializer_list>

#include <boost/algorithm/string/case_conv.hpp>
#include <spdlog/fmt/fmt.h>

#include "raft/disk/file_system.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/client/import/formats.h"
#include "server/client/import/json_reader.h"

namespace cairn::client::importing {
namespace {

void lower_keys(JsonObject& object) {
    for (JsonMember& member : object.members) {
        boost::to_lower(member.key);
    }
}

std::size_t count_members(const JsonObject& object, std::initializer_list<std::string_view> keys) {
    return static_cast<std::size_t>(
        std::ranges::count_if(object.members, [keys](const JsonMember& member) {
            return std::ranges::find(keys, member.key) != keys.end();
        }));
}

// Leaves `ns` as it is if the member is missing.
server::Expected<> take_seconds(const JsonObject& object, std::string_view key, std::int64_t& ns) {
    const JsonMember* const member = object.find(key);
    if (member == nullptr) {
        return {};
    }
    std::int64_t seconds = 0;
    std::from_chars(member->text.data(), member->text.data() + member->text.size(), seconds);
    if (member->kind != JsonMember::Kind::integer || seconds <= 0 ||
        seconds > server::duration_max_ns / server::ns_per_s) {
        return server::Error::invalid(fmt::format("\"{}\" must be a whole number of seconds", key));
    }
    ns = seconds * server::ns_per_s;
    return {};
}

server::Expected<> fill_from_pair(const JsonObject& object, Entry& entry) {
    // The last is Azure's, and the four before it are those of Workers KV.
    static const std::vector<std::string> keys{"key",      "name",       "value",
                                               "base64",   "expiration", "expiration_ttl",
                                               "metadata", "slotsetting"};
    const JsonMember* const name = object.find(object.find("key") != nullptr ? "key" : "name");
    if (name == nullptr || name->kind != JsonMember::Kind::string || name->text.empty() ||
        count_members(object, {"key", "name"}) > 1) {
        return server::Error::invalid(
            R"(either "key" or "name" must be a string that isn't empty)");
    }
    entry.name = name->text;
    RAFT_RETURN_IF_FAILED(object.check_keys(keys));
    const JsonMember* const value = object.find("value");
    if (count_members(object, {"value"}) == 0) {
        return server::Error::invalid(R"("value" is missing)");
    }
    if (value != nullptr && value->kind == JsonMember::Kind::other) {
        return server::Error::invalid(R"("value" must be a string in double quotes)");
    }
    const JsonMember* const base64 = object.find("base64");
    if (base64 != nullptr && base64->kind != JsonMember::Kind::boolean) {
        return server::Error::invalid(R"("base64" must be true or false)");
    }
    const std::string text = value != nullptr ? value->text : "";
    if (base64 == nullptr || base64->text == "false") {
        entry.value = text;
    } else if (!server::decode_base64(text, entry.value)) {
        return server::Error::invalid(R"("value" is not standard base64 with padding)");
    }
    std::int64_t expire_ns = 0;
    RAFT_RETURN_IF_FAILED(take_seconds(object, "expiration", expire_ns));
    RAFT_RETURN_IF_FAILED(take_seconds(object, "expiration_ttl", entry.ttl_ns));
    if (expire_ns != 0 && entry.ttl_ns == 0) {
        entry.expire_ns = expire_ns;
    }
    return {};
}

}  // namespace

Format format_of_list(const Spool& text) {
    InputReport ignored;  // the reader of the format reports the errors
    bool is_of_consul = false;
    bool is_of_cairn = false;
    bool has_pair_member = false;
    JsonReader(text, ignored).take_array([&](JsonObject& object) {
        lower_keys(object);
        is_of_consul =
            is_of_consul ||
            (count_members(object, {"key"}) > 0 &&
             count_members(object, {"flags", "createindex", "modifyindex", "lockindex"}) > 0);
        is_of_cairn =
            is_of_cairn || count_members(object, {"name", "value"}) < object.members.size();
        has_pair_member = has_pair_member || count_members(object, {"key", "slotsetting"}) > 0;
    });
    if (is_of_consul) {
        return Format::consul;
    }
    return is_of_cairn && !has_pair_member ? Format::cairn : Format::pairs;
}

void read_pairs(const Spool& text, const EntrySink& sink, InputReport& report) {
    JsonReader json(text, report);
    const auto take = [&](JsonObject& object) {
        lower_keys(object);
        Entry entry{.place = object.place};
        if (const server::Expected<> filled = fill_from_pair(object, entry); !filled) {
            report.error(entry.place, entry.name, filled.error().text);
            return;
        }
        if (object.find("metadata") != nullptr) {
            report.warn(entry.place, entry.name, "the metadata is not imported; Cairn has none");
        }
        sink(entry);
    };
    while (json.take_array(take) && json.peek() != TextCursor::end) {
    }
}

}  // namespace cairn::client::importing
