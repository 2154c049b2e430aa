#include "server/gateway/formats/transaction_json.h"

#include <iterator>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/transaction.h"
#include "server/base/duration.h"
#include "server/base/json_text.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"
#include "server/connections/http/json_errors.h"
#include "server/gateway/formats/value_json.h"

namespace cairn::server {
namespace {

using Message = v1::TransactionOperation;
using MaybeProblem = std::optional<Problem>;

// Takes {`index_name`?}, the rest of an operation. An empty `index_name` means none.
template <typename Part>
MaybeProblem take_named(const nlohmann::json& json, std::string_view index_name, Part set_index) {
    for (const auto& [name, member] : json.items()) {
        if (name.empty() || name != index_name) {
            return invalid("has an unknown member " + shown(name), Reason::unknown_member);
        }
        if (!member.is_number_unsigned()) {
            return invalid(shown(name) + " must be a whole number");
        }
        set_index(member.template get<fsm::Index>());
    }
    return std::nullopt;
}

MaybeProblem take_put(nlohmann::json& content, const std::string& name, Message::Put& message) {
    std::optional<std::string> source;
    if (content.contains("moved_from") || content.contains("moved_from_base64")) {
        source = take_bytes_member(content, "moved_from");
        if (source.value_or("").empty()) {
            return invalid("put: \"moved_from\" must be the name of a value.");
        }
        message.set_moved_from(*source);
    }
    Put put;
    if (MaybeProblem error = parse_put_members(content, put)) {
        return invalid("put: " + error->detail, error->reason);
    }
    put.name = name;
    move_put(put, message);
    return std::nullopt;
}

MaybeProblem take_move(nlohmann::json& content, Message::Move& message) {
    const std::optional<std::string> from = take_bytes_member(content, "from");
    const std::optional<std::string> to = take_bytes_member(content, "to");
    if (!from || !to) {
        return invalid(R"("move" must be an object with the names "from" and "to", or with )"
                       R"("from_base64" and "to_base64" in standard base64)");
    }
    *(fsm::is_valid_utf8(*from) ? message.mutable_from() : message.mutable_from_bytes()) = *from;
    *(fsm::is_valid_utf8(*to) ? message.mutable_to() : message.mutable_to_bytes()) = *to;
    return take_named(content, "prev_index",
                      [&](fsm::Index index) { message.set_prev_index(index); });
}

// One operation, such as {"check":{"name":"c","index":7}}.
MaybeProblem take_operation(nlohmann::json& json, Message& message) {
    const auto kinds = {"put", "delete", "move", "add", "check", "get"};
    erase_nulls(json, kinds);
    if (!json.is_object() || json.size() != 1) {
        return invalid(fmt::format("must be an object with one member: {} or {}",
                                   fmt::join(kinds.begin(), kinds.end() - 1, ", "),
                                   *std::rbegin(kinds)));
    }
    const std::string kind = json.begin().key();
    nlohmann::json& content = json.begin().value();
    if (kind == "move") {
        return take_move(content, *message.mutable_move());
    }
    const std::optional<std::string> name = take_bytes_member(content, "name");
    if (!name) {
        if (const auto error = find_base64_error(content, "name")) {
            return invalid(shown(kind) + ": " + *error);
        }
        return invalid(
            shown(kind) +
            " must be an object with a \"name\", or with \"name_base64\" in standard base64");
    }
    if (kind == "put") {
        return take_put(content, *name, *message.mutable_put());
    }
    if (kind == "add") {
        Add add{*name};
        if (MaybeProblem error = parse_add_members(content, "by", add)) {
            return invalid("add: " + error->detail, error->reason);
        }
        encode_add(add, *message.mutable_add());
        return std::nullopt;
    }
    if (kind == "delete") {
        fsm::set_any_name(*name, *message.mutable_delete_());
        return take_named(content, "prev_index", [&](fsm::Index index) {
            message.mutable_delete_()->set_prev_index(index);
        });
    }
    if (kind == "check") {
        fsm::set_any_name(*name, *message.mutable_check());
        if (!content.contains("index")) {
            return invalid("check has no \"index\"; 0 means that the value must not exist");
        }
        return take_named(content, "index",
                          [&](fsm::Index index) { message.mutable_check()->set_index(index); });
    }
    if (kind == "get") {
        fsm::set_any_name(*name, *message.mutable_get());
        return take_named(content, "", [](fsm::Index) {});
    }
    return invalid(
        fmt::format("has an unknown type {}; supported: {}", shown(kind), fmt::join(kinds, ", ")));
}

fsm::Value value_of(const atomix::multiraft::atomic::value::v1::Value& message,
                    std::string_view lease) {
    return {fsm::Bytes(message.value()), message.index(), 0, fsm::Bytes::or_null(lease)};
}

void append_found(const v1::TransactionResult::Get& get, std::string& out) {
    append_value_member(get.value().value(), out);
    out += ",\"index\":" + std::to_string(get.value().index());
    if (get.has_expire()) {
        const std::int64_t expire_ns = get.expire().seconds() * ns_per_s + get.expire().nanos();
        out += ",\"expire\":\"" + rfc3339_text(expire_ns) + '"';
    }
    append_lease_member(fsm::Bytes::or_null(fsm::any_lease(get)), out);
    append_lock_member(get.lock(), out);
    append_type_member(fsm::value_type_of(get.type()), out);
}

void append_result(const v1::TransactionResult& result, std::string& out) {
    out += '{';
    if (result.has_put()) {
        out += "\"index\":" + std::to_string(result.put().index());
        if (result.put().has_prev_value()) {
            out += ",\"prev_value\":";
            append_bare_value_json(
                value_of(result.put().prev_value(), fsm::any_prev_lease(result.put())), out);
        }
    } else if (result.has_add()) {
        out +=
            fmt::format(R"("value":"{}","index":{})", result.add().value(), result.add().index());
    } else if (result.has_delete_()) {
        out += result.delete_().deleted() > 0 ? "\"deleted\":true" : "\"deleted\":false";
    } else if (result.has_get() && !result.get().has_value()) {
        out += "\"value\":null";
    } else if (result.has_get()) {
        append_found(result.get(), out);
    }
    out += '}';
}

}  // namespace

MaybeProblem parse_transaction_json(std::string_view body, Transact& call) {
    auto [json, fault, id] =
        parse_json_body(body, transaction_json_values_max, ValuePlace::operations);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    if (MaybeProblem problem = take_comment(json, call.guard.comment)) {
        return problem;
    }
    const Result<bool> omits_prev_values = take_omits_prev_values(json);
    if (!omits_prev_values) {
        return omits_prev_values.error();
    }
    call.transaction.set_omits_prev_values(*omits_prev_values);
    if (!json.is_object() || json.size() != 1 || !json.contains("operations") ||
        !json["operations"].is_array()) {
        return invalid("The body must be {\"operations\":[…]}.");
    }
    return take_operations(json["operations"], call.transaction);
}

Result<bool> take_omits_prev_values(nlohmann::json& object) {
    const auto member = object.find("prev_values");
    if (member == object.end()) {
        return false;
    }
    if (!member->is_boolean() && !member->is_null()) {
        return invalid("\"prev_values\" must be true or false.");
    }
    const bool omits = *member == false;
    object.erase(member);
    return omits;
}

MaybeProblem take_operations(nlohmann::json& operations, v1::Transaction& transaction) {
    int number = 0;
    for (nlohmann::json& operation : operations) {
        if (const MaybeProblem error = take_operation(operation, *transaction.add_operations())) {
            return invalid("Operation " + std::to_string(number) + " " + error->detail +
                               (error->detail.ends_with('.') ? "" : "."),
                           error->reason);
        }
        // One too many is enough for the error.
        if (++number > fsm::transaction_operations_max) {
            break;
        }
    }
    return std::nullopt;
}

void drop_excess_operations(v1::Transaction& transaction) {
    const int excess = transaction.operations_size() - fsm::transaction_operations_max;
    if (excess > 1) {
        transaction.mutable_operations()->DeleteSubrange(0, excess - 1);
    }
}

void append_transaction_json(const v1::TransactionOutput& output, std::string& out) {
    out += "{\"index\":" + std::to_string(output.index()) + ",\"results\":[";
    for (int i = 0; i < output.results_size(); ++i) {
        out += i == 0 ? "" : ",";
        append_result(output.results(i), out);
    }
    out += "]}";
}

}  // namespace cairn::server
