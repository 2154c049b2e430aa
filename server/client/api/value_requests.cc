#include "server/client/api/value_requests.h"

#include <algorithm>
#include <utility>

#include "fsm/counter.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/moment.h"
#include "server/base/name_check.h"
#include "server/base/rfc3339.h"

namespace cairn::client {
namespace {

using server::HttpQuestion;
using server::name_target;

// A node also ends a page at about 2 MiB.
void add_limit(std::uint64_t limit, std::string& target) {
    constexpr std::uint64_t page_max = 1000;
    add_parameter("limit", std::to_string(limit == 0 ? page_max : std::min(limit, page_max)),
                  target);
}

HttpQuestion as_write(HttpQuestion request, const std::string& if_match,
                      const std::string& idempotency_key, const std::string& comment) {
    add_if_given("comment", comment, request.target);
    if (!if_match.empty()) {
        request.headers.emplace_back("If-Match", if_match == "*" ? "*" : "\"" + if_match + "\"");
    }
    if (!idempotency_key.empty()) {
        request.headers.emplace_back("Idempotency-Key", idempotency_key);
    }
    return request;
}

// Returns false if the page's folders are malformed.
bool add_folders(const Json& page, std::vector<std::string>& prefixes) {
    for (const Json& folder : member_of(page, "folders")) {
        if (!folder.is_string()) {
            return false;
        }
        prefixes.push_back(folder.get<std::string>());
    }
    return std::ranges::all_of(member_of(page, "folders_base64"), [&](const Json& folder) {
        return folder.is_string() &&
               server::decode_base64(folder.get<std::string>(), prefixes.emplace_back());
    });
}

// Nodes count a duration back from each request, so it must grow to mean the same moment.
std::string held_moment(const std::string& moment, const std::optional<Stopwatch>& age) {
    const auto ago_ns = server::parse_moment(moment, 0).value_or(server::Moment()).ago_ns;
    if (!ago_ns || !age) {
        return moment;
    }
    const std::int64_t held_ns = std::min(*ago_ns + age->elapsed_ns(), server::duration_max_ns);
    return server::format_duration(held_ns);
}

}  // namespace

std::optional<StoredValue> stored_value_of(const Json& value) {
    std::optional<std::string> bytes = value_bytes(value);
    if (!bytes) {
        return std::nullopt;
    }
    return StoredValue{
        .bytes = *std::move(bytes),
        .index = number_of(value, value.contains("value_index") ? "value_index" : "index"),
        .lease = name_of(value, "lease"),
        .expires = value.contains("expire"),
        .is_lock = member_of(value, "lock") == true,
        .type = value_type_of(value)};
}

// In a change, "type" says what has happened.
fsm::ValueType value_type_of(const Json& value) {
    const std::string name = string_of(value, value.contains("value_type") ? "value_type" : "type");
    return fsm::parse_value_type(name).value_or(fsm::ValueType::unknown);
}

bool FoundValue::read(const Json& json) {
    std::optional<StoredValue> found = stored_value_of(json);
    if (!found) {
        return false;
    }
    value = *std::move(found);
    expire_ns = server::parse_rfc3339(string_of(json, "expire"));
    return true;
}

HttpQuestion GetValue::http() const {
    std::string target = name_target("/v1/values/", name);
    consistency.add_to(target);
    add_if_given("at", at, target);
    add_if_given("details", with_details ? "true" : "", target);
    if (!after_index.empty()) {
        add_parameter("after", after_index, target);
        add_duration("wait", wait, target);
    }
    return {.target = target};
}

HttpQuestion GetBytes::http() const {
    std::string target = name_target("/v1/raw/", name);
    consistency.add_to(target);
    add_if_given("at", at, target);
    return {.target = target};
}

bool WrittenValue::read(const Json& json) {
    name = name_of(json);
    index = number_of(json, "index");
    const Json& before = json.contains("prev_value") ? json["prev_value"] : json;
    previous = {.bytes = value_bytes(before).value_or(""), .index = number_of(before, "index")};
    return json.is_object();
}

HttpQuestion PutValue::http() const {
    HttpQuestion request{"PUT",
                         name_target("/v1/raw/", name),
                         {{"Content-Type", "application/octet-stream"}},
                         std::string(bytes)};
    add_if_given("ttl", ttl, request.target);
    add_if_given("keep_expiry", keep_expiry ? "true" : "", request.target);
    add_if_given("lock", is_setting ? "false" : "", request.target);
    add_if_given("type", std::string(fsm::name_of(type)), request.target);
    if (gives_up) {
        add_parameter("wait", "0s", request.target);
    } else if (wait.count() != 0) {
        add_duration("wait", wait, request.target);
    }
    if (create) {
        request.headers.emplace_back("If-None-Match", "*");
    }
    return as_write(std::move(request), if_match, idempotency_key, comment);
}

HttpQuestion RenewValue::http() const {
    return as_write(json_request("PATCH", name_target("/v1/values/", name), {{"ttl", ttl}}),
                    std::to_string(index), "", "");
}

HttpQuestion AddToValue::http() const {
    Json body;
    for (const auto& [key, text] : {std::pair("add", &by), {"min", &min}, {"max", &max}}) {
        if (const std::optional<std::int64_t> number = fsm::parse_counter(*text)) {
            body[key] = *number;
        }
    }
    if (!ttl.empty()) {
        body["ttl"] = ttl;
    }
    return as_write(json_request("PATCH", name_target("/v1/values/", name), body), "",
                    idempotency_key, comment);
}

HttpQuestion DeleteValue::http() const {
    return as_write({.method = "DELETE", .target = name_target("/v1/values/", name)}, if_match,
                    idempotency_key, comment);
}

bool CommitResult::read(const Json& json) {
    index = number_of(json, "index");
    deleted = number_of(json, "deleted");
    results = member_of(json, "results");
    for (const Json& result : results) {
        deleted += member_of(result, "deleted") == true ? 1 : 0;
    }
    return json.is_object();
}

HttpQuestion DeletePrefix::http() const {
    std::string target = "/v1/values";
    add_parameter("prefix", prefix, target);
    return as_write({.method = "DELETE", .target = target}, "", idempotency_key, comment);
}

HttpQuestion Transaction::http() const {
    return as_write({"POST", "/v1/txn", {{"Content-Type", "application/json"}}, std::string(body)},
                    "", idempotency_key, comment);
}

bool ValuePage::read(Json json) {
    if (!member_of(json, "values").is_array() || !add_folders(json, folders)) {
        return false;
    }
    values = std::move(json["values"]);
    next = bytes_of(json, "next");
    if (member_of(json, "index").is_number_unsigned()) {
        index = number_of(json, "index");
    }
    if (member_of(json, "other_index").is_number_unsigned()) {
        other_index = number_of(json, "other_index");
    }
    return true;
}

HttpQuestion ListValues::http() const {
    std::string target = "/v1/values";
    add_if_given("prefix", prefix, target);
    add_limit(limit, target);
    add_if_given("keys_only", keys_only ? "true" : "", target);
    add_if_given("details", with_details ? "true" : "", target);
    add_if_given("delimiter", by_folder ? "/" : "", target);
    consistency.add_to(target);
    add_if_given("after", after, target);
    add_if_given("at_index", at_index, target);
    add_if_given("at", at, target);
    add_if_given("after_index", needs_index ? "0" : "", target);
    add_if_given("lease", lease, target);
    add_if_given("only", only, target);
    HttpQuestion question{.target = target};
    // Without it, a node takes this for the request of an old revert, and omits `other_index`.
    if (!at.empty() && limit == 1) {
        question.headers.emplace_back("User-Agent", "cairn");
    }
    return question;
}

bool Usage::read(const Json& json) {
    values = number_of(json, "values");
    bytes = number_of(json, "bytes");
    all = json;
    return member_of(json, "bytes").is_number_unsigned();
}

HttpQuestion GetUsage::http() const {
    std::string target = "/v1/usage";
    add_if_given("prefix", prefix, target);
    consistency.add_to(target);
    return {.target = target};
}

bool VersionList::read(const Json& json) {
    versions = member_of(json, "versions");
    has_more = json.contains("truncated") || json.contains("next");
    return versions.is_array();
}

HttpQuestion ListVersions::http() const {
    std::string target = name_target("/v1/history/", name);
    add_if_given("after", before_index == 0 ? "" : std::to_string(before_index), target);
    return {.target = target};
}

bool ChangePage::read(const Json& json) {
    changes = member_of(json, "changes");
    next = string_of(json, "next");
    oldest = member_of(json, "oldest");
    hidden = number_of(json, "hidden");
    return changes.is_array();
}

HttpQuestion ListChanges::http() const {
    std::string target = "/v1/changes";
    add_if_given("prefix", prefix, target);
    add_if_given("since", held_moment(since, age), target);
    add_if_given("until", held_moment(until, age), target);
    add_if_given("by", by, target);
    add_limit(limit, target);
    add_if_given("keys_only", keys_only ? "true" : "", target);
    consistency.add_to(target);
    add_if_given("after", after, target);
    return {.target = target};
}

bool ForgetResult::read(const Json& json) {
    index = number_of(json, "index");
    return json.contains("index");
}

HttpQuestion Forget::http() const {
    return json_request("POST", "/v1/cluster/forget", {{"before", held_moment(before, age)}});
}

HttpQuestion Subscribe::http() const {
    std::string target =
        name_target(kind == Kind::watch ? "/v1/watch/" : "/v1/events/", name, is_prefix);
    add_if_given("prefix", is_prefix ? "true" : "", target);
    add_if_given("cursor", cursor, target);
    return {.target = target, .headers = {{"Accept", "application/x-ndjson"}}};
}

}  // namespace cairn::client
