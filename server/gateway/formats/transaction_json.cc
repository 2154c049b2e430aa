#include "server/gateway/formats/transaction_json.h"

#include <algorithm>
#include <array>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "server/base/duration.h"
#include "server/base/json_text.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/formats/value_json.h"
#include "server/gateway/formats/write_members.h"
#include "server/service/counter_calls.h"

namespace cairn::server {
namespace {

using Message = v1::TransactionOperation;
using MaybeProblem = std::optional<Problem>;

void encode_put(WriteFields& fields, Message& message) {
    move_put(fields.put, *message.mutable_put());
    if (!fields.source.empty()) {
        message.mutable_put()->set_moved_from(fields.source);
    }
}

void encode_delete(WriteFields& fields, Message& message) {
    fsm::set_any_name(fields.put.name, *message.mutable_delete_());
    message.mutable_delete_()->set_prev_index(fields.put.prev_index.value_or(0));
}

void encode_move(WriteFields& fields, Message& message) {
    Message::Move& move = *message.mutable_move();
    const std::string& to = fields.put.name;
    *(fsm::is_valid_utf8(fields.source) ? move.mutable_from() : move.mutable_from_bytes()) =
        fields.source;
    *(fsm::is_valid_utf8(to) ? move.mutable_to() : move.mutable_to_bytes()) = to;
    if (fields.put.prev_index) {
        move.set_prev_index(*fields.put.prev_index);
    }
}

void encode_addition(WriteFields& fields, Message& message) {
    Put& put = fields.put;
    encode_add({std::move(put.name), fields.addition, put.ttl_ns, put.prev_index},
               *message.mutable_add());
}

void encode_check(WriteFields& fields, Message& message) {
    fsm::set_any_name(fields.put.name, *message.mutable_check());
    message.mutable_check()->set_index(*fields.put.prev_index);
}

void encode_get(WriteFields& fields, Message& message) {
    fsm::set_any_name(fields.put.name, *message.mutable_get());
}

struct OperationFormat {
    std::string_view name;
    const MemberTable* members = nullptr;
    void (*encode)(WriteFields& fields, Message& message) = nullptr;
};

constexpr std::array<OperationFormat, 6> operation_formats = {{
    {"put", &member_tables::put_operation, encode_put},
    {"delete", &member_tables::delete_operation, encode_delete},
    {"move", &member_tables::move_operation, encode_move},
    {"add", &member_tables::add_operation, encode_addition},
    {"check", &member_tables::check_operation, encode_check},
    {"get", &member_tables::get_operation, encode_get},
}};

// Null if there is no such operation.
const OperationFormat* find_operation_format(std::string_view name) {
    const auto* const found = std::ranges::find(operation_formats, name, &OperationFormat::name);
    return found == operation_formats.end() ? nullptr : found;
}

std::string operation_names_text() {
    std::string text;
    for (const OperationFormat& format : operation_formats) {
        text += text.empty() ? "" : &format == &operation_formats.back() ? " or " : ", ";
        text += format.name;
    }
    return text;
}

// One operation, such as {"check":{"name":"c","index":7}}.
MaybeProblem take_operation(nlohmann::json& json, Message& message) {
    auto* const members = json.get_ptr<nlohmann::json::object_t*>();
    if (members != nullptr) {
        std::erase_if(*members, [](const auto& member) {
            return member.second.is_null() && find_operation_format(member.first) != nullptr;
        });
    }
    if (members == nullptr || members->size() != 1) {
        return invalid("must be an object with one member: " + operation_names_text() + ".");
    }
    auto& [kind, content] = *members->begin();
    const OperationFormat* const format = find_operation_format(kind);
    if (format == nullptr) {
        return invalid(
            fmt::format("has an unknown type {}; use {}.", shown(kind), operation_names_text()));
    }
    WriteFields fields;
    if (MaybeProblem problem = take_members(content, *format->members, "It", fields)) {
        if (content.contains("comment")) {
            problem =
                invalid(R"("comment" belongs beside "operations", for the whole transaction.)",
                        Reason::unknown_member);
        }
        return invalid(kind + ": " + problem->detail, problem->reason);
    }
    format->encode(fields, message);
    return std::nullopt;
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
    WriteFields fields;
    if (auto problem = take_members(json, member_tables::transaction_body, "The body", fields)) {
        return problem;
    }
    call.guard.comment = std::move(fields.put.guard.comment);
    call.transaction.set_omits_prev_values(fields.omits_prev_values);
    return take_operations(json["operations"], call.transaction);
}

MaybeProblem take_operations(nlohmann::json& operations, v1::Transaction& transaction) {
    int number = 0;
    for (nlohmann::json& operation : operations) {
        if (const MaybeProblem error = take_operation(operation, *transaction.add_operations())) {
            return invalid("Operation " + std::to_string(number) + " " + error->detail,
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
