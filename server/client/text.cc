#include "server/client/text.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/printable.h"

namespace cairn::client {
namespace {

using server::byte_size_text;
using server::printable;
using Rows = std::vector<std::vector<std::string>>;

constexpr std::size_t value_bytes_shown = 100;

// A string or a whole number.
std::string shown(const Json& object, const char* key) {
    const Json& member = member_of(object, key);
    return member.is_number_unsigned() ? member.dump() : printable(name_of(object, key));
}

std::string or_dash(const std::string& text) {
    return text.empty() ? "-" : text;
}

// How a value begins, on one line.
std::string shown_value(const Json& holder) {
    const std::optional<std::string> bytes = value_bytes(holder);
    if (!bytes) {
        return {};
    }
    std::size_t kept = std::min(bytes->size(), value_bytes_shown);
    // Not through the middle of a character; of bytes that aren't text, not far back.
    for (int i = 0; i < 3 && kept > 0 && kept < bytes->size() &&
                    (static_cast<unsigned char>((*bytes)[kept]) & 0xc0U) == 0x80;
         ++i) {
        --kept;
    }
    return printable(std::string_view(*bytes).substr(0, kept)) +
           (kept < bytes->size() ? fmt::format("… ({} bytes)", bytes->size()) : "");
}

std::size_t width_of(std::string_view text) {
    return static_cast<std::size_t>(std::ranges::count_if(
        text, [](char c) { return (static_cast<unsigned char>(c) & 0xc0U) != 0x80; }));
}

// Columns with two spaces between them.
std::string table(const Rows& rows) {
    std::vector<std::size_t> widths(rows.empty() ? 0 : rows.front().size());
    for (const std::vector<std::string>& row : rows) {
        for (std::size_t i = 0; i < row.size(); ++i) {
            widths[i] = std::max(widths[i], width_of(row[i]));
        }
    }
    std::string text;
    for (const std::vector<std::string>& row : rows) {
        std::size_t padding = 0;  // before the next cell that isn't empty
        for (std::size_t i = 0; i < row.size(); ++i) {
            if (!row[i].empty()) {
                text.append(std::exchange(padding, 0), ' ');
            }
            text += row[i];
            padding += widths[i] - width_of(row[i]) + 2;
        }
        text += '\n';
    }
    return text;
}

struct NewestFirst {
    bool operator()(const std::string& a, const std::string& b) const {
        return ::strverscmp(a.c_str(), b.c_str()) > 0;
    }
};

// A value ends at its own time or with its lease, whichever is first.
std::string expiry_text(const Json& value) {
    const std::string expire = shown(value, "expire");
    const std::string lease = shown(value, "lease");
    return lease.empty() ? or_dash(expire)
                         : (expire.empty() ? "" : expire + " or ") + "with lease " + lease;
}

// "0.2.0 on node 1; 0.1.0 on nodes 2, 3"
std::string versions_text(const Json& members) {
    std::map<std::string, std::string, NewestFirst> nodes;  // ids by version
    for (const Json& member : members) {
        std::string& ids = nodes[shown(member, "version")];
        ids += (ids.empty() ? "" : ", ") + shown(member, "id");
    }
    std::string text;
    for (const auto& [version, ids] : nodes) {
        const char* const node = ids.find(',') == std::string::npos ? "node " : "nodes ";
        text += fmt::format("{}{} on {}", text.empty() ? "" : "; ",
                            version.empty() ? "unknown" : version,
                            nodes.size() == 1 ? "all members" : node + ids);
    }
    return text;
}

// Which member can be restarted without an outage: the oldest version first, the leader last.
std::string restart_text(const Json& cluster) {
    constexpr std::uint64_t lag_max = 1'000;  // under load, it is never 0
    const Json& members = member_of(cluster, "members");
    const Json* next = nullptr;
    std::size_t voters = 0;
    const auto is_before = [](const Json& a, const Json& b) {
        const int order =
            ::strverscmp(string_of(a, "version").c_str(), string_of(b, "version").c_str());
        return order < 0 || (order == 0 && string_of(b, "state") == "leader");
    };
    for (const Json& member : members) {  // the others may be waiting for it
        if (string_of(member, "version").empty()) {
            return fmt::format("wait until node {} is ready", shown(member, "id"));
        }
    }
    bool is_mixed = false;
    for (const Json& member : members) {
        if (member_of(member, "ready") != true || member_of(member, "catching_up") == true ||
            number_of(member, "lag") > lag_max) {
            return fmt::format("wait until node {} is ready", shown(member, "id"));
        }
        is_mixed = is_mixed || member_of(member, "version") != members[0]["version"];
        voters += string_of(member, "role") == "voter" ? 1 : 0;
        if (next == nullptr || is_before(member, *next)) {
            next = &member;
        }
    }
    for (const Json& store : member_of(cluster, "stores")) {
        if (number_of(store, "leader") == 0 || store.contains("damaged_on")) {
            return fmt::format("wait until the store {} {}", shown(store, "name"),
                               store.contains("damaged_on") ? "is repaired" : "has a leader");
        }
    }
    return next == nullptr
               ? "-"
               : fmt::format(
                     "{}node {}{}",
                     is_mixed ? "next is " : "not needed; a rolling restart would begin with ",
                     shown(*next, "id"), voters < 3 ? "; requests fail until it is back" : "");
}

// "12.0 MiB of 47.7 MiB (25 %)"
std::string use_text(const Json& usage) {
    const std::uint64_t bytes = number_of(usage, "bytes");
    const std::uint64_t max_bytes = number_of(usage, "max_bytes");
    return byte_size_text(bytes) +
           (max_bytes == 0
                ? ""
                : fmt::format(" of {} ({} %)", byte_size_text(max_bytes), bytes * 100 / max_bytes));
}

// Which voters the limit comes from, unless all have the same.
std::string limit_origin_text(const Json& members, std::uint64_t max_bytes) {
    std::string ids;
    bool is_mixed = false;
    for (const Json& member : members) {
        const std::uint64_t own_bytes = number_of(member, "max_data_bytes");
        if (string_of(member, "role") == "voter" && own_bytes == max_bytes) {
            ids += (ids.empty() ? "" : ", ") + shown(member, "id");
        } else if (string_of(member, "role") == "voter") {
            is_mixed = is_mixed || own_bytes != 0;
        }
    }
    const char* const node = ids.find(',') == std::string::npos ? "node" : "nodes";
    return is_mixed && !ids.empty() ? fmt::format("; the limit is that of {} {}", node, ids) : "";
}

// The cluster's limit is for all stores together.
Json total_usage(const Json& cluster) {
    Json usage = member_of(cluster, "usage");
    const Json& stores = member_of(cluster, "stores");
    if (usage.is_object() && stores.is_array()) {
        for (const char* const key : {"values", "bytes"}) {
            std::uint64_t sum = 0;
            for (const Json& store : stores) {
                sum += number_of(store, key);
            }
            usage[key] = sum;
        }
    }
    return usage;
}

// A line of the status from 80 % of the limit on, where the alerts begin, too.
std::string capacity_text(const std::string& subject, const Json& usage) {
    const std::uint64_t bytes = number_of(usage, "bytes");
    const std::uint64_t max_bytes = number_of(usage, "max_bytes");
    const bool refuses_writes = member_of(usage, "full") == true;
    if (!refuses_writes && (max_bytes == 0 || bytes < max_bytes - max_bytes / 5)) {
        return {};
    }
    return fmt::format("problem  The {} is {}full: it takes {}.\n", subject,
                       refuses_writes || bytes >= max_bytes ? "" : "nearly ", use_text(usage));
}

// A line of the status; none if the node is too old to count.
std::string data_text(const Json& cluster) {
    const Json usage = total_usage(cluster);
    if (!usage.is_object()) {
        return {};
    }
    const std::uint64_t max_bytes = number_of(usage, "max_bytes");
    return fmt::format("data     {}, {} value{}{}\n", use_text(usage), shown(usage, "values"),
                       number_of(usage, "values") == 1 ? "" : "s",
                       max_bytes == 0
                           ? "; no limit until all members support it"
                           : limit_origin_text(member_of(cluster, "members"), max_bytes));
}

// Joins strings and numbers: "1, 2".
std::string comma_list(const Json& list) {
    std::string text;
    for (const Json& each : list) {
        text += (text.empty() ? "" : ", ") +
                printable(each.is_string() ? each.get<std::string>() : each.dump());
    }
    return text;
}

std::string store_problems_text(const Json& cluster) {
    std::string text =
        capacity_text(cluster.contains("store") ? "store " + shown(cluster, "store") : "cluster",
                      total_usage(cluster));
    for (const Json& store : member_of(cluster, "stores")) {
        const std::string subject = "store " + shown(store, "name");
        if (number_of(store, "leader") == 0) {
            text += fmt::format("problem  The {} has no leader.\n", subject);
        }
        if (const Json& nodes = member_of(store, "damaged_on"); !nodes.empty()) {
            text +=
                fmt::format("problem  The {} is damaged on node{} {}; the log there says more.\n",
                            subject, nodes.size() == 1 ? "" : "s", comma_list(nodes));
        }
        text += capacity_text(subject, store);
        if (store.contains("short_history_seconds")) {
            const auto seconds = static_cast<std::int64_t>(std::clamp<std::uint64_t>(
                number_of(store, "short_history_seconds"), 1, UINT32_MAX));
            text += fmt::format("problem  The history of the {} reaches back only {}.\n", subject,
                                server::format_duration(seconds * server::ns_per_s));
        }
    }
    for (const Json& member : member_of(cluster, "members")) {
        if (const std::uint64_t count = number_of(member, "short_histories"); count > 0) {
            text += fmt::format(
                "problem  Node {} keeps less than half of --history for {} store{}; enlarge its "
                "disk or raise --history-bytes.\n",
                shown(member, "id"), count, count == 1 ? "" : "s");
        }
    }
    return text;
}

Rows client_rows(const Json& clients) {
    std::map<std::pair<std::string, std::string>, std::size_t> name_counts;  // by store and name
    for (const Json& client : clients) {
        ++name_counts[{shown(client, "store"), shown(client, "token")}];
    }
    Rows rows{{"TOKEN", "READS", "WRITES", "REFUSED", "IN", "OUT", "CONNS", "WATCHES", "MEMORY",
               "ADDRESSES"}};
    for (const Json& client : clients) {
        const std::string name = shown(client, "token");
        rows.push_back(
            {name.empty()                                      ? "(none)"
             : name_counts[{shown(client, "store"), name}] > 1 ? name + " " + shown(client, "id")
                                                               : name,
             shown(client, "reads"), shown(client, "writes"), shown(client, "refused"),
             byte_size_text(number_of(client, "bytes_in")),
             byte_size_text(number_of(client, "bytes_out")), shown(client, "connections"),
             shown(client, "watches"), byte_size_text(number_of(client, "memory_bytes")),
             or_dash(comma_list(member_of(client, "addresses")))});
    }
    return rows;
}

Rows busy_name_rows(const Json& names) {
    Rows rows{{"READS", "WRITES", "NAME"}};
    for (const Json& entry : names) {
        const std::string name = shown(entry, "name");
        rows.push_back({shown(entry, "reads"), shown(entry, "writes"),
                        name.empty() ? "(all names)"
                                     : name + (member_of(entry, "truncated") == true ? "…" : "")});
    }
    return rows;
}

// `rows` are a header and one row for each of the `entries`.
void add_store_column(const Json& entries, Rows& rows) {
    auto row = rows.begin();
    row->insert(row->begin(), "STORE");
    for (const Json& entry : entries) {
        const std::string store = shown(entry, "store");
        ++row;
        row->insert(row->begin(), store.empty() ? "default" : store);
    }
}

bool has_any_store(const Json& entries) {
    return std::any_of(entries.begin(), entries.end(),
                       [](const Json& entry) { return entry.contains("store"); });
}

}  // namespace

bool is_plain_text(std::string_view text, std::string_view allowed) {
    while (!text.empty()) {
        const server::DecodedCharacter character = server::decode_utf8(text);
        if (!character.valid || (server::is_unprintable(character.code_point) &&
                                 allowed.find(text.front()) == std::string_view::npos)) {
            return false;
        }
        text.remove_prefix(character.size_bytes);
    }
    return true;
}

std::string terminal_value(std::string_view bytes, bool& is_escaped) {
    is_escaped = !is_plain_text(bytes, "\n\t");
    std::string text = is_escaped ? printable(bytes) : std::string(bytes);
    return text.empty() || text.back() == '\n' ? text : text + "\n";
}

std::string json_line(std::string_view json) {
    std::string line;
    line.reserve(json.size() + 1);
    while (!json.empty()) {
        const server::DecodedCharacter character = server::decode_utf8(json);
        if (!character.valid) {
            line += "\\ufffd";
        } else if (character.code_point < 0x20) {
            line += ' ';  // between two parts; inside strings they are escaped already
        } else if (server::is_unprintable(character.code_point)) {
            line += fmt::format("\\u{:04x}", static_cast<unsigned>(character.code_point));
        } else {
            line += json.substr(0, character.size_bytes);
        }
        json.remove_prefix(character.size_bytes);
    }
    return line + "\n";
}

std::string json_lines(const Json& list) {
    std::string text;
    for (const Json& entry : list) {
        text += json_line(entry.dump(-1, ' ', false, Json::error_handler_t::replace));
    }
    return text;
}

std::string list_text(const Json& page, bool with_header) {
    Rows rows;
    if (with_header) {
        rows.push_back({"NAME", "INDEX", "EXPIRES", "VALUE"});
    }
    for (const Json& value : member_of(page, "values")) {
        rows.push_back(
            {shown(value, "name"), shown(value, "index"), expiry_text(value), shown_value(value)});
    }
    return table(rows);
}

std::string usage_text(const Json& report) {
    Rows rows{{"PREFIX", "VALUES", "SIZE"}};
    std::uint64_t other_values = number_of(report, "values");
    std::uint64_t other_bytes = number_of(report, "bytes");
    for (const Json& folder : member_of(report, "folders")) {
        rows.push_back({shown(folder, "prefix"), shown(folder, "values"), use_text(folder)});
        // Folders are counted after the total, and may have grown.
        other_values -= std::min(other_values, number_of(folder, "values"));
        other_bytes -= std::min(other_bytes, number_of(folder, "bytes"));
    }
    if (other_values > 0 && rows.size() > 1) {
        rows.push_back({"(other)", std::to_string(other_values), byte_size_text(other_bytes)});
    }
    rows.push_back({"(total)", shown(report, "values"), use_text(report)});
    return table(rows);
}

std::string history_text(const Json& history) {
    Rows rows{{"INDEX", "TIME", "BY", "VALUE"}};
    for (const Json& version : member_of(history, "versions")) {
        const bool is_deleted = member_of(version, "deleted") == true;
        const std::string deletion =
            member_of(version, "expired") == true ? "(expired)" : "(deleted)";
        rows.push_back({shown(version, "index"), or_dash(shown(version, "time")),
                        or_dash(shown(version, "by")),
                        is_deleted ? deletion : shown_value(version)});
    }
    const bool has_more = history.contains("truncated") || history.contains("next");
    return table(rows) + (has_more ? "(older versions are not shown)\n" : "");
}

std::string members_text(const Json& cluster) {
    Rows rows{{"ID", "ROLE", "STATE", "RAFT", "HTTP", "MATCH", "LAG", "LAST CONTACT"}};
    for (const Json& member : member_of(cluster, "members")) {
        const std::string contact_ms = shown(member, "last_contact_ms");
        rows.push_back({shown(member, "id"), shown(member, "role"), shown(member, "state"),
                        or_dash(shown(member, "raft")), or_dash(shown(member, "http")),
                        or_dash(shown(member, "match_index")), or_dash(shown(member, "lag")),
                        contact_ms.empty() ? "-" : contact_ms + " ms ago"});
    }
    return table(rows);
}

std::string stores_text(const Json& stores) {
    Rows rows{{"NAME", "LEADER", "VALUES", "SIZE"}};
    for (const Json& store : stores) {
        rows.push_back({shown(store, "name"),
                        number_of(store, "leader") == 0 ? "none" : shown(store, "leader"),
                        shown(store, "values"), use_text(store)});
    }
    return table(rows);
}

std::string top_text(const Json& report, std::size_t lines_max) {
    const Json& nodes = member_of(report, "nodes");
    const Json& missing = member_of(report, "missing");
    std::string text = nodes.empty() ? "No node responds.\n"
                                     : fmt::format("The last minute on node{} {}\n",
                                                   nodes.size() == 1 ? "" : "s", comma_list(nodes));
    for (const Json& node : missing) {
        text += fmt::format("Without node {}: {}\n", shown(node, "node"), shown(node, "detail"));
    }
    Rows clients = client_rows(member_of(report, "clients"));
    Rows names = busy_name_rows(member_of(report, "names"));
    if (has_any_store(member_of(report, "clients")) || has_any_store(member_of(report, "names"))) {
        add_store_column(member_of(report, "clients"), clients);
        add_store_column(member_of(report, "names"), names);
    }
    // Each table gets half of the lines, and what the other doesn't need.
    const std::size_t left = lines_max - std::min(lines_max, missing.size() + 3);
    clients.resize(std::min(clients.size(), left - std::min(names.size(), left / 2)));
    names.resize(std::min(names.size(), left - clients.size()));
    return text + "\n" + table(clients) + "\n" + table(names);
}

std::string tokens_text(const Json& list) {
    Rows rows{{"ID", "NAME", "EXPIRES", "LAST USED", "ACCESS"}};
    for (const Json& token : member_of(list, "tokens")) {
        std::string access;
        for (const Json& grant : member_of(token, "grants")) {
            const std::optional<std::string> prefix = bytes_of(grant, "prefix");
            access += (access.empty() ? "" : ", ") + shown(grant, "access") +
                      (prefix ? " " + server::in_quotes(*prefix) : "");
            if (const std::uint64_t max_bytes = number_of(grant, "max_bytes"); max_bytes != 0) {
                access += " up to " + byte_size_text(max_bytes);
            }
        }
        if (const std::string common_name = string_of(token, "certificate"); !common_name.empty()) {
            access += "; certificate " + server::in_quotes(common_name, common_name.size());
        }
        rows.push_back({shown(token, "id"), shown(token, "name"), or_dash(shown(token, "expire")),
                        or_dash(shown(token, "last_used")), access});
    }
    return table(rows);
}

// Lines of the status: why the answering node isn't ready, and which disks and stores have
// problems.
std::string problems_text(const Json& cluster) {
    const std::string reason = string_of(cluster, "not_ready_reason");
    std::string text = reason.empty() ? "" : "problem  " + server::printable(reason) + "\n";
    for (const Json& member : member_of(cluster, "members")) {
        if (!string_of(member, "disk_problem").empty()) {
            text += fmt::format("problem  The disk of node {} is {}; its log says more.\n",
                                shown(member, "id"), shown(member, "disk_problem"));
        }
    }
    return text + store_problems_text(cluster);
}

std::string status_text(const Json& cluster) {
    const std::uint64_t leader = number_of(cluster, "leader");
    const std::string store = shown(cluster, "store");
    const Json& stores = member_of(cluster, "stores");
    const std::string founding_id = string_of(cluster, "founding_id");
    return fmt::format(
               "cluster  {}{}\n{}"
               "leader   {}, term {}\n"
               "seen by  node {} ({}, {})\n{}"
               "log      last index {}, committed {}, applied {}\n{}"
               "version  {}\n"
               "restart  {}\n\n",
               shown(cluster, "cluster_id"),
               founding_id.empty() ? "" : ", founding " + shown(cluster, "founding_id"),
               store.empty() ? "" : "store    " + store + "\n",
               leader == 0 ? "none" : fmt::format("node {}", leader), shown(cluster, "term"),
               shown(cluster, "node"), shown(cluster, "state"),
               member_of(cluster, "ready") == true ? "ready" : "not ready", problems_text(cluster),
               shown(cluster, "last_index"), shown(cluster, "commit_index"),
               shown(cluster, "applied_index"), data_text(cluster),
               versions_text(member_of(cluster, "members")), restart_text(cluster)) +
           members_text(cluster) + (stores.is_array() ? "\n" + stores_text(stores) : "");
}

std::string written_text(Verb verb, unsigned status, const Json& answer) {
    const std::string name = shown(answer, "name");
    const std::string index = shown(answer, "index");
    const std::string id = shown(answer, "id");
    switch (verb) {
        case Verb::set:
            return fmt::format("{} {} at index {}\n", status == 201 ? "created" : "set", name,
                               index);
        case Verb::update: {
            const Json& before = member_of(answer, "prev_value");
            return fmt::format("updated {} at index {}; previous value (index {}): {}\n", name,
                               index, shown(before, "index"), shown_value(before));
        }
        case Verb::remove:
            return fmt::format("deleted {}; previous value (index {}): {}\n", name, index,
                               shown_value(answer));
        case Verb::add_member:
            return fmt::format("{} node {} at {}\n",
                               status == 201 ? "added" : "already a member:", id,
                               shown(answer, "raft"));
        case Verb::create_token:
            return string_of(answer, "token") + "\n";
        case Verb::create_store:
            return fmt::format("created store {}\n", name);
        case Verb::update_store:
            return fmt::format("updated store {}\n", name);
        case Verb::delete_store:
            return fmt::format("deleted store {}\n", name);
        case Verb::restore_store:
            return fmt::format(
                "{} store {} with {} value{}{}\n", status == 201 ? "restored" : "replaced", name,
                shown(answer, "values"), number_of(answer, "values") == 1 ? "" : "s",
                answer.contains("tokens_lost") ? "; its tokens were lost, so create new ones" : "");
        case Verb::revoke_token:
            return fmt::format("revoked token {}\n", id);
        case Verb::remove_member:
            return fmt::format("removed node {}\n", id);
        default:
            return fmt::format("node {} is now the leader\n", shown(answer, "leader"));
    }
}

std::string message_text(const Json& message) {
    const std::string type = string_of(message, "type");
    if (type == "gap") {
        return "-\tgap\n";
    }
    if (type != "value" && type != "created" && type != "updated" && type != "deleted") {
        return {};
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
