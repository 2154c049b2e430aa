#include "server/gateway/formats/sync_json.h"

#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/base64.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"

namespace cairn::server {
namespace {

Result<plan::Value> value_of_setting(nlohmann::json& member) {
    if (member.is_string()) {
        const auto& text = member.get_ref<const std::string&>();
        // Only then doesn't the text tell that it is a string.
        const bool is_like_other = !text.starts_with('"') && nlohmann::json::accept(text);
        return plan::Value{
            .bytes = fsm::Bytes(text),
            .type = is_like_other ? fsm::ValueType::string : fsm::ValueType::unknown};
    }
    if (!member.is_object()) {
        return invalid(
            R"(It must be a string, a number or a boolean. Send a list or a map as {"value":…}. )"
            "To delete the value, leave it out and use \"prune\".");
    }
    for (const auto& [name, unused] : member.items()) {
        if (std::optional<Problem> problem = check_member(
                name, {"value", "value_base64", "type", "expire", "lease", "lease_base64"})) {
            problem->detail += R"( A synced value is permanent unless it has "expire" or "lease". )"
                               R"(For a folder, use names such as "db/host".)";
            return std::move(*problem);
        }
    }
    std::optional<std::int64_t> expire_ns;
    if (const auto expire = member.find("expire"); expire != member.end()) {
        expire_ns = parse_rfc3339(expire->is_string() ? expire->get<std::string>() : "");
        if (expire_ns <= 0) {
            return invalid(R"("expire" must be a time such as "2030-01-02T15:04:05Z".)");
        }
        member.erase(expire);
    }
    Put put;
    if (std::optional<Problem> problem = parse_put_members(member, put)) {
        return std::move(*problem);
    }
    return plan::Value{.bytes = fsm::Bytes(put.value),
                       .expire_ns = expire_ns.value_or(0),
                       .lease = fsm::Bytes::or_null(put.lease),
                       .type = put.marks.type};
}

}  // namespace

std::optional<Problem> take_sync_values(nlohmann::json& object, bool has_base64_names,
                                        plan::Sync::Values& values) {
    for (const auto& [key, member] : object.items()) {
        std::string rest = has_base64_names ? "" : key;
        if (has_base64_names && !decode_base64(key, rest)) {
            return invalid("The name " + shown(key) + " isn't standard base64.");
        }
        if (rest.empty()) {
            return invalid("The name of a value is empty.");
        }
        Result<plan::Value> value = value_of_setting(member);
        if (!value) {
            return invalid("The value " + shown(rest) + " is invalid. " + value.error().detail,
                           value.error().reason);
        }
        member = nullptr;
        if (!values.emplace(rest, std::move(*value)).second) {
            return invalid("The body has the value " + shown(rest) + " more than once.");
        }
    }
    return std::nullopt;
}

}  // namespace cairn::server
