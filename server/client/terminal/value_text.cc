#include "server/client/terminal/value_text.h"

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/terminal/secrets.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

// A value ends at its own time or with its lease, whichever is first.
std::string expiry_text(const Json& value) {
    const std::string expire = shown(value, "expire");
    const std::string lease = shown(value, "lease");
    return lease.empty() ? or_dash(expire)
                         : (expire.empty() ? "" : expire + " or ") + "with lease " + lease;
}

}  // namespace

std::string list_text(const Json& values, bool with_header) {
    Rows rows;
    if (with_header) {
        rows.push_back({"NAME", "INDEX", "EXPIRES", "VALUE"});
    }
    for (const Json& value : values) {
        rows.push_back(
            {shown(value, "name"), shown(value, "index"), expiry_text(value), shown_value(value)});
    }
    return table(rows);
}

std::string previous_text(std::string_view name, std::uint64_t index, std::string_view bytes,
                          bool shows_value) {
    return shows_value ? fmt::format("previous value (index {}): {}", index,
                                     shown_bytes(masked_value(name, bytes)))
                       : fmt::format("previous index {}", index);
}

std::string put_text(const Response<WrittenValue>& written, bool is_update, bool shows_value) {
    const std::string name = server::printable(written->name);
    if (is_update) {
        return fmt::format("updated {} at index {}; {}\n", name, written->index,
                           previous_text(written->name, written->previous.index,
                                         written->previous.bytes, shows_value));
    }
    return fmt::format("{} {} at index {}\n", written.asked.reply.status == 201 ? "created" : "set",
                       name, written->index);
}

bool has_message_text(const Json& message) {
    const std::string type = string_of(message, "type");
    return type == "value" || type == "created" || type == "updated" || type == "deleted" ||
           type == "gap";
}

std::string message_text(const Json& message) {
    if (!has_message_text(message)) {
        return {};
    }
    const std::string type = string_of(message, "type");
    if (type == "gap") {
        return "-\tgap\n";
    }
    const bool is_deleted = type == "deleted";
    const bool is_gone = is_deleted || (type == "value" && !value_bytes(message));
    const std::string what = !is_gone                                ? type
                             : member_of(message, "expired") == true ? "expired"
                             : is_deleted                            ? type
                                                                     : "not set";
    const std::string index = or_dash(shown(message, is_deleted ? "deleted_index" : "index"));
    return fmt::format("{}\t{}\t{}{}\n", index, what, shown(message, "name"),
                       is_gone ? "" : "\t" + shown_value(message));
}

}  // namespace cairn::client
