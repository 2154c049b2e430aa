#include "server/gateway/formats/plan_json.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include <nlohmann/json.hpp>

#include "fsm/transaction.h"
#include "server/base/append.h"
#include "server/base/base64.h"
#include "server/base/json_text.h"
#include "server/connections/http/http_problem.h"
#include "server/connections/http/json_body.h"
#include "server/connections/http/json_errors.h"
#include "server/gateway/formats/parameters.h"
#include "server/gateway/formats/sync_json.h"
#include "server/gateway/formats/value_json.h"
#include "server/service/write_command.h"

namespace cairn::server {
namespace {

// Takes the members out of a body, and keeps the first problem.
class PlanMembers {
 public:
    explicit PlanMembers(nlohmann::json& object) : object_(object) {}

    // Returns null if it is missing, or null itself.
    nlohmann::json take(const std::string& key) {
        known_ += (known_.empty() ? "" : ", ") + key;
        nlohmann::json member = std::move(object_[key]);
        object_.erase(key);
        return member;
    }
    bool flag(const std::string& key, bool usual = false) {
        const nlohmann::json member = take(key);
        require(member.is_boolean() || member.is_null(), '"' + key + "\" must be true or false.");
        return member.is_null() ? usual : member == true;
    }
    // A null is an error here and below: a program's unset variable must not drop a restriction.
    std::optional<std::uint64_t> number(const std::string& key) {
        const bool is_given = object_.contains(key);
        const nlohmann::json member = take(key);
        require(!is_given || member.is_number_unsigned(), '"' + key + "\" must be a whole number.");
        return member.is_number_unsigned() ? std::optional(member.get<std::uint64_t>())
                                           : std::nullopt;
    }
    std::optional<std::string> name(const std::string& key) {
        const bool is_given = object_.contains(key) || object_.contains(key + "_base64");
        std::optional<std::string> bytes = take_bytes_member(object_, key);
        require(!is_given || bytes, find_base64_error(object_, key)
                                        .value_or('"' + key + "\" must be a string, or \"" + key +
                                                  "_base64\" instead."));
        take(key);
        return bytes;
    }
    std::optional<plan::Names> names();

    void require(bool is_valid, const std::string& detail) {
        if (!is_valid && !problem_) {
            problem_ = invalid(detail);
        }
    }
    void keep(std::optional<Problem> problem) {
        problem_ = problem_ ? problem_ : std::move(problem);
    }
    // An unknown member comes first, because it may be a misspelling of a missing one.
    std::optional<Problem> finish() const {
        if (object_.empty() || (problem_ && object_.begin().key().ends_with("_base64"))) {
            return problem_;
        }
        return invalid("The body has an unknown member " + shown(object_.begin().key()) +
                           "; supported: " + known_ + ".",
                       Reason::unknown_member);
    }

 private:
    nlohmann::json& object_;
    std::string known_ = "comment";
    std::optional<Problem> problem_;
};

std::optional<plan::Names> PlanMembers::names() {
    std::optional<plan::Names> found;
    for (const std::string key : {"names", "names_base64"}) {
        const bool is_given = object_.contains(key);
        const nlohmann::json list = take(key);
        if (!is_given) {
            continue;
        }
        found = std::move(found).value_or(plan::Names());
        const auto add = [&](const nlohmann::json& member) {
            std::string name = member.is_string() ? member.get<std::string>() : "";
            const bool is_valid = key == "names" || decode_base64(std::exchange(name, {}), name);
            return is_valid && fsm::is_storable_name(*found->insert(std::move(name)).first);
        };
        require(list.is_array() && std::ranges::all_of(list, add),
                '"' + key + "\" must be an array of names. For all names, leave it out.");
    }
    return found;
}

// Reads 12, "12" or "12-14".
std::optional<plan::IndexRange> index_range_of(const nlohmann::json& member) {
    const std::string text = member.is_string() ? member.get<std::string>() : member.dump();
    const auto read = [](std::string_view digits, fsm::Index& index) {
        const auto [end, error] = std::from_chars(digits.begin(), digits.end(), index);
        return error == std::errc() && end == digits.end();
    };
    const std::size_t dash = text.find('-');
    plan::IndexRange range;
    return read(text.substr(0, dash), range.first) && read(text.substr(dash + 1), range.last)
               ? std::optional(range)
               : std::nullopt;
}

plan::Undo take_undo(PlanMembers& members) {
    const nlohmann::json indexes = members.take("indexes");
    plan::Undo undo;
    const auto add = [&undo](const nlohmann::json& member) {
        const std::optional<plan::IndexRange> range = index_range_of(member);
        undo.ranges.push_back(range.value_or(plan::IndexRange()));
        return range.has_value();
    };
    members.require(indexes.is_array() && std::ranges::all_of(indexes, add),
                    R"(The body must have "indexes", such as {"indexes":[1234]} or )"
                    R"({"indexes":[1234,"1240-1243"]}.)");
    std::ranges::sort(undo.ranges, {}, &plan::IndexRange::first);
    return undo;
}

plan::Revert take_revert(PlanMembers& members, std::int64_t now_utc_ns,
                         std::optional<Moment>& moment) {
    plan::Revert revert{members.name("prefix"), members.name("name")};
    const bool is_all = members.flag("all");
    // An empty prefix is most likely a variable that isn't set.
    members.require(is_all ? !revert.prefix && !revert.name
                           : (revert.prefix || revert.name) && revert.prefix != "",
                    R"(Name a folder with "prefix" or one value with "name", or revert every )"
                    R"(value with "all":true.)");
    revert.prefix = is_all ? "" : revert.prefix;
    const nlohmann::json to = members.take("to");
    moment = parse_moment(to.is_string() ? to.get<std::string>() : to.dump(), now_utc_ns);
    members.require(moment.has_value(),
                    R"("to" must be an index, a time such as "2026-01-02T15:04:05Z", or a )"
                    R"(duration such as "10m".)");
    return revert;
}

plan::Copy take_copy(PlanMembers& members, bool is_rename) {
    const std::optional<std::string> from = members.name("from");
    const std::optional<std::string> to = members.name("to");
    members.require(from && to, R"(The body must have "from" and "to", such as )"
                                R"({"from":"staging/","to":"prod/"}.)");
    return {from.value_or(""), to.value_or(""), is_rename, members.flag("overwrite"),
            members.flag("prune")};
}

plan::Sync take_sync(PlanMembers& members) {
    std::optional<std::string> prefix = members.name("prefix");
    const bool is_all = members.flag("all");
    // An empty prefix is most likely a variable that isn't set.
    members.require(is_all ? !prefix : prefix != "",
                    R"("prefix" must be a folder that ends with a slash, such as "app/". For )"
                    R"(whole names, send "all":true instead.)");
    prefix = is_all ? "" : prefix;
    const auto values = std::make_shared<plan::Sync::Values>();
    bool has_values = false;
    for (const std::string key : {"values", "values_base64"}) {
        nlohmann::json object = members.take(key);
        // PHP writes an empty map as a list.
        const bool is_map = object.is_object() || object == nlohmann::json::array();
        members.require(is_map || object.is_null(), '"' + key + "\" must be an object.");
        if (is_map) {
            members.keep(take_sync_values(object, key != "values", *values));
            has_values = true;
        }
    }
    members.require(prefix && has_values, R"(The body must have "prefix" and "values", such as )"
                                          R"({"prefix":"app/","values":{"db/host":"db1"}}.)");
    return {prefix.value_or(""),
            values,
            members.flag("overwrite", true),
            members.flag("prune"),
            members.flag("allow_empty"),
            members.name("until").value_or("")};
}

void take_paging(PlanMembers& members, plan::PlanCall& call) {
    if (const nlohmann::json steps = members.take("steps"); steps.is_string()) {
        call.steps = plan::Steps::parse(steps.get_ref<const std::string&>());
        members.require(call.steps.has_value(), R"("steps" must be that of the last response.)");
    } else {
        members.require(steps.is_null() || steps.is_boolean(),
                        R"("steps" must be true, or that of the last response.)");
        call.steps = steps == true ? std::optional(plan::Steps()) : std::nullopt;
    }
    plan::Request& request = call.request;
    const std::optional<std::string> after = members.name("after");
    const std::optional<std::uint64_t> limit = members.number("limit");
    members.require(call.is_dry_run || call.steps || (!after && !limit),
                    R"("after" and "limit" are only for the pages of a dry run, and for steps.)");
    members.require(limit.value_or(1) >= 1 && limit <= list_limit_max,
                    "\"limit\" must be from 1 to " + std::to_string(list_limit_max) + ".");
    const auto* const sync = std::get_if<plan::Sync>(&request.action);
    members.require(sync == nullptr || sync->until.empty() || (call.steps && after < sync->until),
                    R"("until" needs "steps", and must be a later name than "after".)");
    request.after = after.value_or("");
    request.items_max = call.is_dry_run ? limit.value_or(list_limit_max) : SIZE_MAX;
    call.step_changes_max = limit.value_or(call.step_changes_max);
}

// ---- results

// ,"value","expire"?,"lease"?,"lock"? and the type.
void append_content(const plan::Value& value, std::string_view type_key, std::string& out) {
    out += ',';
    append_value_member(*value.bytes, out);
    append_expire_member({.bytes = {}, .deadline_ns = value.expire_ns}, 0, out);
    append_lease_member(value.lease, out);
    append_lock_member(value.is_lock, out);
    append_type_member(value.type, out, type_key);
}

void append_previous(const plan::Value& value, std::string& out) {
    append_all(out, ",\"prev_value\":{\"index\":", value.index);
    append_content(value, "type", out);
    out += '}';
}

void begin_entry(std::string_view name, std::string& out) {
    out += out.back() == '[' ? "{" : ",{";
    append_bytes_member("name", name, out);
}

void append_item(const plan::Item& item, bool with_content, std::string& out) {
    begin_entry(item.name, out);
    if (item.kind == plan::Item::Kind::change) {
        append_all(out, ",\"type\":\"",
                   !item.now     ? "created"
                   : item.wanted ? "updated"
                                 : "deleted",
                   "\"");
    } else {
        append_all(out, ",\"reason\":\"", name_of(item.reason), "\",\"detail\":");
        append_json_string(item.detail, out);
    }
    if (!item.source.empty()) {
        out += ',';
        append_bytes_member("source", item.source, out);
    }
    if (item.changed_by) {
        append_all(out, ",\"index\":", item.changed_by->index);
        append_notes({item.changed_by->time_ns, item.changed_by->attribution}, out);
    }
    if (with_content) {
        append_move_members({item.moved_from, item.moved_to}, out);
    }
    if (with_content && item.wanted) {
        if (!item.source.empty()) {
            append_all(out, ",\"source_index\":", item.wanted->index);
        }
        append_content(*item.wanted, "value_type", out);
    }
    if (with_content && item.now) {
        append_previous(*item.now, out);
    }
    out += '}';
}

void append_items(const plan::PlanResult& result, plan::Item::Kind kind, bool with_content,
                  std::string& out) {
    out += '[';
    for (const plan::Item& item : result.items) {
        if (item.kind == kind) {
            append_item(item, with_content, out);
        }
        if (kind == plan::Item::Kind::change && item.deletes_source()) {
            begin_entry(item.source, out);
            out += R"(,"type":"deleted",)";
            append_bytes_member("target", item.name, out);
            if (with_content) {
                append_previous(*item.wanted, out);
            }
            out += '}';
        }
    }
    out += ']';
}

}  // namespace

Result<plan::PlanCall> parse_plan_json(PlanAction action, std::string_view body,
                                       std::int64_t now_utc_ns) {
    constexpr std::size_t values_max = 2 * fsm::transaction_operations_max + json_values_max;
    auto [json, fault, id] =
        action == PlanAction::sync
            ? parse_json_body(body, transaction_json_values_max, ValuePlace::settings)
            : parse_json_body(body, values_max);
    if (!json.is_object()) {
        return invalid("The body " + (fault.empty() ? "must be a JSON object" : fault) + ".");
    }
    plan::PlanCall call;
    call.guard.fingerprint =
        request_fingerprint(std::to_string(static_cast<int>(action)) + json.dump(), false);
    if (std::optional<Problem> problem = take_comment(json, call.guard.comment)) {
        return std::move(*problem);
    }
    PlanMembers members(json);
    plan::Request& request = call.request;
    if (action == PlanAction::undo) {
        request.action = take_undo(members);
    } else if (action == PlanAction::revert) {
        request.action = take_revert(members, now_utc_ns, call.to);
    } else if (action == PlanAction::sync) {
        request.action = take_sync(members);
    } else {
        request.action = take_copy(members, action == PlanAction::rename);
    }
    request.names = members.names();
    request.skips_conflicts = members.flag("skip_conflicts");
    request.restores_ttls = members.flag("restore_ttls", true);
    call.planned_at = members.number("planned_at");
    // It is no flag(): with a null, a preview would be applied.
    members.require(!json.contains("dry_run") || json["dry_run"].is_boolean(),
                    "\"dry_run\" must be true or false.");
    call.is_dry_run = members.flag("dry_run");
    take_paging(members, call);
    if (std::optional<Problem> problem = members.finish()) {
        return std::move(*problem);
    }
    return call;
}

void append_conflicts_member(const plan::PlanResult& result, bool with_content, std::string& out) {
    out += ",\"conflicts\":";
    append_items(result, plan::Item::Kind::conflict, with_content, out);
}

void append_plan_json(const plan::PlanResult& result, bool is_dry_run, std::string& out) {
    out += '{';
    if (result.index != 0) {
        append_all(out, "\"index\":", result.index, ",");
    }
    if (result.to) {
        append_all(out, "\"to\":", *result.to, ",");
    }
    out += "\"changes\":";
    append_items(result, plan::Item::Kind::change, is_dry_run, out);
    out += ",\"skipped\":";
    append_items(result, plan::Item::Kind::skipped, is_dry_run, out);
    if (is_dry_run) {
        append_conflicts_member(result, true, out);
    }
    append_all(out, ",\"unchanged\":", result.summary.unchanged_count);
    if (result.summary.next) {
        out += ',';
        append_bytes_member("next", *result.summary.next, out);
    }
    if (!result.steps.empty()) {
        append_all(out, ",\"steps\":\"", result.steps, "\"");
    }
    out += result.needs_steps ? ",\"needs_steps\":true" : "";
    out += result.is_read_only ? ",\"read_only\":true" : "";
    if (result.refusal) {
        out += ",\"refusal\":";
        append_problem_json(*result.refusal, out);
    }
    out += result.is_truncated ? ",\"truncated\":true}" : "}";
}

}  // namespace cairn::server
