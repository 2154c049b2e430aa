#include <charconv>

#include <spdlog/fmt/fmt.h>

#include "fsm/values/name_range.h"
#include "raft/disk/file_system.h"
#include "server/base/base64.h"
#include "server/base/printable.h"
#include "server/client/import/formats.h"
#include "server/client/import/json_reader.h"

namespace cairn::client::importing {
namespace {

// etcdctl writes numbers, and etcd's JSON gateway writes them as strings.
std::optional<std::int64_t> etcd_number(std::string_view text) {
    if (text.size() >= 2 && text.front() == '"' && text.back() == '"') {
        text = text.substr(1, text.size() - 2);
    }
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    return error == std::errc() && end == text.data() + text.size() ? std::optional(number)
                                                                    : std::nullopt;
}

server::Expected<> fill_from_etcd(const JsonObject& object, Entry& entry) {
    static const std::vector<std::string> keys{"key",     "value",           "lease",
                                               "version", "create_revision", "mod_revision"};
    const auto decode = [](const JsonMember* member, std::string& bytes) {
        return member->kind == JsonMember::Kind::string &&
               server::decode_base64(member->text, bytes);
    };
    const JsonMember* const key = object.find("key");
    if (key == nullptr || !decode(key, entry.name) || entry.name.empty()) {
        entry.name.clear();
        return server::Error::invalid(
            "\"key\" must be standard base64 with padding, as etcdctl get -w json writes it");
    }
    RAFT_RETURN_IF_FAILED(object.check_keys(keys));
    if (entry.name.starts_with(fsm::reserved_prefix)) {
        return server::Error::invalid(
            fmt::format("keys that start with {} are reserved", fsm::reserved_prefix));
    }
    if (const JsonMember* value = object.find("value"); value && !decode(value, entry.value)) {
        return server::Error::invalid("\"value\" must be standard base64 with padding");
    }
    if (const JsonMember* const lease = object.find("lease")) {
        const std::optional<std::int64_t> id = etcd_number(lease->text);
        if (!id) {
            return server::Error::invalid("\"lease\" must be a whole number");
        }
        if (*id != 0) {
            entry.is_lock = true;
            entry.lease =
                fmt::format("{}{:016x}", fsm::reserved_prefix, static_cast<std::uint64_t>(*id));
        }
    }
    return {};
}

// One response to `etcdctl get`.
class EtcdResponse {
 public:
    EtcdResponse(JsonReader& json, const EntrySink& sink, InputReport& report)
        : json_(json), sink_(sink), report_(report), start_(json.place()) {}

    // False if its end wasn't found.
    bool read();
    bool has_keys() const { return key_count_ > 0; }

 private:
    bool read_member();
    void take_key(const JsonObject& object);
    void check_complete();

    JsonReader& json_;
    const EntrySink& sink_;
    InputReport& report_;
    InputPosition start_;
    std::int64_t key_count_ = 0;
    std::int64_t stated_count_ = 0;
    bool has_values_ = false;
    bool has_more_ = false;
};

bool EtcdResponse::read() {
    if (!json_.expect('{', "an object, as etcdctl get -w json writes it")) {
        return false;
    }
    do {
        if (!read_member()) {
            return false;
        }
    } while (json_.take(','));
    if (!json_.expect('}', "a comma or }")) {
        return false;
    }
    check_complete();
    return true;
}

bool EtcdResponse::read_member() {
    const InputPosition place = json_.place();
    const std::string key = json_.take_text();
    if (!json_.expect(':', "a member of the output of etcdctl get -w json")) {
        return false;
    }
    if (key == "\"kvs\"") {
        if (json_.peek() == 'n' && json_.take_text() == "null") {  // as jq can leave it
            return true;
        }
        return json_.take_array([this](const JsonObject& object) { take_key(object); });
    }
    if (key == "\"header\"") {
        return json_.take_object().has_value();
    }
    if (key != "\"more\"" && key != "\"count\"") {
        report_.error(
            place,
            "unknown member " + server::printable(key.substr(0, 100)) +
                "; this is an error or the output of another command, not of etcdctl get -w json");
        return false;
    }
    const std::string& text = json_.take_text();
    if (key == "\"more\"" && (text == "true" || text == "false")) {
        has_more_ = text == "true";
    } else if (key == "\"count\"" && etcd_number(text)) {
        stated_count_ = *etcd_number(text);
    } else {
        report_.error(place, key + " has an invalid value");
    }
    return true;
}

void EtcdResponse::take_key(const JsonObject& object) {
    ++key_count_;
    has_values_ = has_values_ || object.find("value") != nullptr;
    Entry entry{.place = object.place};
    if (const server::Expected<> filled = fill_from_etcd(object, entry); !filled) {
        report_.error(entry.place, entry.name, filled.error().text);
    } else {
        sink_(entry);
    }
}

// A count above the number of keys is no error, because people filter the keys with jq.
void EtcdResponse::check_complete() {
    if (has_more_ || (key_count_ == 0 && stated_count_ > 0)) {
        report_.error(start_, fmt::format("the export is incomplete, with {} of {} keys; run "
                                          "etcdctl get without --limit and --count-only",
                                          key_count_, stated_count_));
    } else if (key_count_ > 0 && !has_values_) {
        // etcdctl leaves out an empty value, so the two cases look the same.
        report_.error(start_,
                      "no key has a value; run etcdctl get without --keys-only, or if all values "
                      "are empty, add them with jq '.kvs[].value = \"\"'");
    }
}

}  // namespace

void read_etcd(const Spool& text, const EntrySink& sink, InputReport& report) {
    JsonReader json(text, report);
    // An empty file is an error: only an export that has failed leaves one.
    bool has_keys = false;
    do {
        EtcdResponse response(json, sink, report);
        if (!response.read()) {
            return;
        }
        has_keys = has_keys || response.has_keys();
    } while (json.peek() != TextCursor::end);
    if (!has_keys && report.error_count() == 0) {
        report.error({},
                     R"(etcd's response has no keys in "kvs": etcdctl get found nothing, or )"
                     "another command wrote it; check the key, and pass --prefix to etcdctl get");
    }
}

}  // namespace cairn::client::importing
