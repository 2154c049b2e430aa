#include "server/client/name_hints.h"

#include <chrono>

#include <nlohmann/json.hpp>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/client/output.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

constexpr std::chrono::milliseconds probe_timeout{1'000};

bool is_read_by_person() {
    return ::isatty(STDERR_FILENO) != 0;
}

// "`purpose`: cairn `command` `name`", for the same nodes. Empty if it can't be pasted.
std::string hint_line(const Options& options, const std::string& purpose,
                      const std::string& command, const std::string& name) {
    const std::string line = "cairn " + command + options.connection_words +
                             (name.starts_with('-') ? " -- " : " ") + server::shell_word(name);
    return server::printable(line) == line ? purpose + ": " + line : "";
}

bool looks_like_prefix(const std::string& name) {
    return name.ends_with('/') || name.ends_with('*');
}

std::string without_star(const std::string& name) {
    return name.substr(0, name.size() - (name.ends_with('*') ? 1 : 0));
}

// The first name with this prefix. Empty if there is none, or the token can't read them.
std::string first_name_under(const std::string& prefix, Endpoints& endpoints) {
    const Options list{
        .verb = Verb::list, .name = prefix, .consistency = "local", .limit = 1, .keys_only = true};
    const server::HttpReply reply = endpoints.client().ask(
        endpoints.current(), make_question(list, {}), {.timeout = probe_timeout});
    const Json page = parse_json(reply.body);
    const Json& values = member_of(page, "values");
    return values.is_array() && !values.empty() ? name_of(values.front()) : "";
}

}  // namespace

std::string missing_name_hint(const Options& options) {
    if (options.is_prefix || !options.at.empty() || !looks_like_prefix(options.name)) {
        return {};
    }
    const std::string prefix = without_star(options.name);
    if (options.verb == Verb::remove && !prefix.empty()) {
        return hint_line(options, " To see what --prefix would delete", "delete --prefix --dry-run",
                         prefix);
    }
    return options.verb == Verb::get || options.verb == Verb::history
               ? hint_line(options, " To list the values with this prefix", "list", prefix)
               : "";
}

std::string missing_name_hint(const Options& options, Endpoints& endpoints) {
    const std::string& name = options.name;
    if (looks_like_prefix(name) || !options.at.empty() || !is_read_by_person()) {
        return missing_name_hint(options);
    }
    if (!first_name_under(name + "/", endpoints).empty()) {
        return hint_line(options, " To list the values under it", "list", name + "/");
    }
    const std::string other = name.starts_with('/') ? name.substr(1) : "/" + name;
    return first_name_under(other, endpoints) == other
               ? hint_line(options, " A leading slash is part of a name; try", "get", other)
               : "";
}

void warn_of_slips(const Options& options) {
    const std::string& name = options.name;
    const bool is_stream = options.verb == Verb::watch || options.verb == Verb::events;
    std::string warning;
    if (options.verb == Verb::list && name.ends_with('*')) {
        warning = hint_line(options, "* is no wildcard here; to list by prefix", "list",
                            without_star(name));
    } else if (is_stream && !options.is_prefix && looks_like_prefix(name)) {
        warning = hint_line(options, "this follows one name; for all with this prefix",
                            options.verb == Verb::watch ? "watch --prefix" : "events --prefix",
                            without_star(name));
    } else if (options.verb == Verb::get && options.output == "json") {
        warning =
            hint_line(options, "-o writes to the file \"json\"; to print JSON", "get --json", name);
    }
    if (!warning.empty() && is_read_by_person()) {
        complain(warning);
    }
}

}  // namespace cairn::client
