// The members of the JSON objects that write values. Each member is defined once, and each kind of
// request has a table of those that it accepts. The error texts come from these tables.
//
// Pure functions for any thread; any JSON may come in.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

#include "fsm/counter.h"
#include "server/service/value_calls.h"

namespace cairn::server {

// The parsed members of one object. Those that its table lacks keep their defaults.
struct WriteFields {
    Put put;  // also has the name, TTL, index and comment of other requests
    int value_count = 0;
    std::string source;  // of a move
    fsm::Addition addition;
    std::int64_t expire_ns = 0;  // UTC
    bool omits_prev_values = false;
};

struct JsonMember {
    enum class Form : std::uint8_t {
        plain,
        // A null counts as absent. A condition or a lease never has this form, because a program's
        // unset variable must not drop one.
        nullable,
        // The object has it as text, or in base64 under its name with the ending _base64. A null
        // counts as absent only beside the other spelling.
        bytes,
    };

    std::string_view name;
    Form form = Form::plain;
    // Returns what is wrong. It may move the value. Null: the caller reads this member itself.
    std::optional<Problem> (*take)(std::string_view name, nlohmann::json& value,
                                   WriteFields& fields) = nullptr;
    std::string_view if_missing = {};  // the error without it; empty: it is optional
};

using MemberTable = std::span<const JsonMember>;

namespace member_tables {

extern const MemberTable put_body;
extern const MemberTable patch_body;
extern const MemberTable transaction_body;
extern const MemberTable socket_transaction;  // a message on a WebSocket
extern const MemberTable synced_value;

extern const MemberTable put_operation;
extern const MemberTable delete_operation;
extern const MemberTable move_operation;
extern const MemberTable add_operation;
extern const MemberTable check_operation;
extern const MemberTable get_operation;

}  // namespace member_tables

// Reads an object into `fields`, and moves its values. Unknown members are errors, because a
// mistyped one would otherwise change what a write does. `subject` begins the sentence of an error
// about the object itself, as "The body" does.
std::optional<Problem> take_members(nlohmann::json& object, MemberTable table,
                                    std::string_view subject, WriteFields& fields);

// The error for an object that has this member, which the table lacks.
Problem unknown_member(std::string_view subject, std::string_view name, MemberTable table);

}  // namespace cairn::server
