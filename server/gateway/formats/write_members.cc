#include "server/gateway/formats/write_members.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"
#include "server/connections/http/json_errors.h"

namespace cairn::server {
namespace member_tables {
namespace {

using Checked = std::optional<Problem>;
using Form = JsonMember::Form;
using Name = std::string_view;
using nlohmann::json;

Problem must_be(Name name, std::string_view what) {
    return invalid(fmt::format(R"("{}" must be {}.)", name, what));
}

Checked take_text(Name name, json& value, std::string& text) {
    if (!value.is_string()) {
        return must_be(name, "a string");
    }
    text = std::move(value.get_ref<std::string&>());
    return std::nullopt;
}

Checked take_flag(Name name, const json& value, bool& flag) {
    if (!value.is_boolean()) {
        return must_be(name, "true or false");
    }
    flag = value.get<bool>();
    return std::nullopt;
}

Checked take_name(Name name, json& value, WriteFields& fields) {
    return take_text(name, value, fields.put.name);
}

Checked take_source(Name name, json& value, WriteFields& fields) {
    return take_text(name, value, fields.source);
}

Checked take_moved_from(Name name, json& value, WriteFields& fields) {
    const bool is_name = !take_source(name, value, fields) && !fields.source.empty();
    return is_name ? Checked() : must_be(name, "the name of a value");
}

// parse_json_body() has turned any other JSON than null into a string.
Checked take_value(Name name, json& value, WriteFields& fields) {
    ++fields.value_count;
    if (value.is_null()) {
        return invalid(
            R"("value" can't be null; send "" for an empty value, or delete the value.)");
    }
    return take_text(name, value, fields.put.value);
}

Checked take_base64_value(Name name, json& value, WriteFields& fields) {
    ++fields.value_count;
    const bool is_valid =
        value.is_string() && decode_base64(value.get_ref<const std::string&>(), fields.put.value);
    return is_valid ? Checked() : invalid(base64_member_error(name, value));
}

Checked take_ttl(Name /*name*/, json& value, WriteFields& fields) {
    const Result<std::int64_t> ttl_ns = parse_ttl_member(value);
    if (!ttl_ns) {
        return ttl_ns.error();
    }
    fields.put.ttl_ns = *ttl_ns;
    return std::nullopt;
}

Checked take_expire(Name name, json& value, WriteFields& fields) {
    fields.expire_ns =
        value.is_string() ? parse_rfc3339(value.get_ref<const std::string&>()).value_or(0) : 0;
    return fields.expire_ns > 0 ? Checked()
                                : must_be(name, R"(a time such as "2030-01-02T15:04:05Z")");
}

Checked take_index(Name name, json& value, WriteFields& fields) {
    if (!value.is_number_unsigned()) {
        return must_be(name, "a whole number from 0 to 18446744073709551615, without quotes");
    }
    fields.put.prev_index = value.get<fsm::Index>();
    return std::nullopt;
}

Checked take_prev_index(Name name, json& value, WriteFields& fields) {
    Checked problem = take_index(name, value, fields);
    if (problem) {
        problem->detail += " For no condition, leave it out.";
    }
    return problem;
}

Checked take_create(Name name, json& value, WriteFields& fields) {
    return take_flag(name, value, fields.put.create);
}

Checked take_lease(Name name, json& value, WriteFields& fields) {
    if (take_text(name, value, fields.put.lease) || !fsm::is_storable_name(fields.put.lease)) {
        return must_be(
            name, R"(the name of a value: a string of 1 to 4096 bytes, or "lease_base64" instead)");
    }
    return std::nullopt;
}

Checked take_keep_expiry(Name name, json& value, WriteFields& fields) {
    return take_flag(name, value, fields.put.keep_expiry);
}

Checked take_lock(Name name, json& value, WriteFields& fields) {
    return take_flag(name, value, fields.put.marks.is_lock.emplace());
}

Checked take_type(Name name, json& value, WriteFields& fields) {
    const auto type = fsm::parse_value_type(value.is_string() ? value.get<std::string>() : "");
    fields.put.marks.type = type.value_or(fsm::ValueType::unknown);
    return type ? Checked() : must_be(name, R"("string" or "other")");
}

// JavaScript needs a string for a number beyond 53 bits.
template <std::int64_t fsm::Addition::* Part>
Checked take_addition(Name name, json& value, WriteFields& fields) {
    const std::optional<std::int64_t> number =
        fsm::parse_counter(value.is_string() ? value.get<std::string>() : value.dump());
    fields.addition.*Part = number.value_or(0);
    return number ? Checked() : must_be(name, "a whole number of 64 bits");
}

// The service checks its text.
Checked take_comment_text(Name name, json& value, WriteFields& fields) {
    return take_text(name, value, fields.put.guard.comment);
}

Checked take_prev_values(Name name, json& value, WriteFields& fields) {
    bool returns_them = true;
    Checked problem = take_flag(name, value, returns_them);
    fields.omits_prev_values = !returns_them;
    return problem;
}

Checked check_array(Name name, json& value, WriteFields& /*fields*/) {
    return value.is_array() ? Checked() : must_be(name, "an array");
}

namespace row {

constexpr JsonMember name{"name", Form::bytes, take_name, R"("name" is missing.)"};
constexpr JsonMember value{"value", Form::plain, take_value};
constexpr JsonMember value_base64{"value_base64", Form::nullable, take_base64_value};
constexpr JsonMember ttl{"ttl", Form::nullable, take_ttl};
constexpr JsonMember expire{"expire", Form::plain, take_expire};
constexpr JsonMember prev_index{"prev_index", Form::plain, take_prev_index};
constexpr JsonMember index{"index", Form::plain, take_index,
                           R"("index" is missing; 0 means that the value must not exist.)"};
constexpr JsonMember create{"create", Form::plain, take_create};
constexpr JsonMember lease{"lease", Form::bytes, take_lease};
constexpr JsonMember keep_expiry{"keep_expiry", Form::nullable, take_keep_expiry};
constexpr JsonMember lock{"lock", Form::nullable, take_lock};
constexpr JsonMember type{"type", Form::nullable, take_type};
constexpr JsonMember moved_from{"moved_from", Form::bytes, take_moved_from};
constexpr JsonMember from{"from", Form::bytes, take_source, R"("from" is missing.)"};
constexpr JsonMember to{"to", Form::bytes, take_name, R"("to" is missing.)"};
constexpr JsonMember add{"add", Form::plain, take_addition<&fsm::Addition::by>};
constexpr JsonMember by{"by", Form::plain, take_addition<&fsm::Addition::by>,
                        R"(The number to add is missing; send it as "by".)"};
constexpr JsonMember min{"min", Form::plain, take_addition<&fsm::Addition::min>};
constexpr JsonMember max{"max", Form::plain, take_addition<&fsm::Addition::max>};
constexpr JsonMember comment{"comment", Form::nullable, take_comment_text};
constexpr JsonMember prev_values{"prev_values", Form::nullable, take_prev_values};
constexpr JsonMember operations{"operations", Form::plain, check_array,
                                R"(The body must be {"operations":[…]}.)"};

constexpr std::array put_body = {value, value_base64, ttl,  prev_index, create,
                                 lease, keep_expiry,  lock, type,       comment};
constexpr std::array patch_body = {ttl, add, min, max, prev_index, comment};
constexpr std::array transaction_body = {operations, prev_values, comment};
// ClientMessage in stream.proto defines the members that have no function here.
constexpr std::array socket_transaction = {JsonMember{"id"},
                                           JsonMember{"operations"},
                                           prev_values,
                                           JsonMember{"comment"},
                                           JsonMember{"timeout"},
                                           JsonMember{"wait"},
                                           JsonMember{"idempotency_key"}};
constexpr std::array synced_value = {value, value_base64, type, expire, lease};

constexpr std::array put_operation = {name,  value,       value_base64, ttl,  prev_index, create,
                                      lease, keep_expiry, lock,         type, moved_from};
constexpr std::array delete_operation = {name, prev_index};
constexpr std::array move_operation = {from, to, prev_index};
constexpr std::array add_operation = {name, by, min, max, ttl, prev_index};
constexpr std::array check_operation = {name, index};
constexpr std::array get_operation = {name};

}  // namespace row
}  // namespace

constinit const MemberTable put_body = row::put_body;
constinit const MemberTable patch_body = row::patch_body;
constinit const MemberTable transaction_body = row::transaction_body;
constinit const MemberTable socket_transaction = row::socket_transaction;
constinit const MemberTable synced_value = row::synced_value;
constinit const MemberTable put_operation = row::put_operation;
constinit const MemberTable delete_operation = row::delete_operation;
constinit const MemberTable move_operation = row::move_operation;
constinit const MemberTable add_operation = row::add_operation;
constinit const MemberTable check_operation = row::check_operation;
constinit const MemberTable get_operation = row::get_operation;

}  // namespace member_tables

namespace {

constexpr std::string_view base64_ending = "_base64";

bool is_spelling_of(const JsonMember& member, std::string_view name) {
    return name.starts_with(member.name) && (name.size() == member.name.size() ||
                                             (member.form == JsonMember::Form::bytes &&
                                              name.substr(member.name.size()) == base64_ending));
}

// `name` is one of the member's two spellings.
std::optional<Problem> take_spelling(const JsonMember& member, const nlohmann::json& object,
                                     std::string_view name, nlohmann::json& value,
                                     WriteFields& fields) {
    const bool is_text = name == member.name;
    const auto other = object.find(std::string(member.name).append(is_text ? base64_ending : ""));
    if (other != object.end() && !other->is_null()) {
        if (value.is_null()) {
            return std::nullopt;
        }
        return invalid(fmt::format(R"(Send only one of "{0}" and "{0}_base64".)", member.name));
    }
    if (is_text) {
        return member.take(member.name, value, fields);
    }
    std::string bytes;
    if (!value.is_string() || !decode_base64(value.get_ref<const std::string&>(), bytes)) {
        return invalid(base64_member_error(name, value));
    }
    value = std::move(bytes);
    return member.take(member.name, value, fields);
}

// `seen` has a bit for each row of the table.
std::optional<Problem> check_complete(MemberTable table, std::uint64_t seen,
                                      std::string_view subject, const WriteFields& fields) {
    for (std::size_t i = 0; i < table.size(); ++i) {
        if (!table[i].if_missing.empty() && (seen >> i & 1U) == 0) {
            return invalid(table[i].if_missing);
        }
        if (table[i].name == "value" && fields.value_count != 1) {
            return invalid(
                fmt::format("{} has {}.", subject,
                            fields.value_count == 0
                                ? R"(no "value" (text) or "value_base64" (any bytes))"
                                : R"(both "value" and "value_base64"; send only one of them)"));
        }
    }
    return std::nullopt;
}

}  // namespace

std::optional<Problem> take_members(nlohmann::json& object, MemberTable table,
                                    std::string_view subject, WriteFields& fields) {
    if (!object.is_object()) {
        return invalid(fmt::format("{} must be a JSON object.", subject));
    }
    std::uint64_t seen = 0;
    for (auto& [name, value] : object.get_ref<nlohmann::json::object_t&>()) {
        const auto member = std::ranges::find_if(
            table, [&](const JsonMember& each) { return is_spelling_of(each, name); });
        if (member == table.end()) {
            return unknown_member(subject, name, table);
        }
        seen |= std::uint64_t{1} << (member - table.begin());
        if (member->take == nullptr ||
            (member->form == JsonMember::Form::nullable && value.is_null())) {
            continue;
        }
        if (auto problem = member->form == JsonMember::Form::bytes
                               ? take_spelling(*member, object, name, value, fields)
                               : member->take(name, value, fields)) {
            return problem;
        }
    }
    return check_complete(table, seen, subject, fields);
}

Problem unknown_member(std::string_view subject, std::string_view name, MemberTable table) {
    std::vector<std::string> names;
    for (const JsonMember& member : table) {
        names.emplace_back(member.name);
        if (member.form == JsonMember::Form::bytes) {
            names.push_back(std::string(member.name).append(base64_ending));
        }
    }
    return unknown_member(subject, name, names);
}

}  // namespace cairn::server
