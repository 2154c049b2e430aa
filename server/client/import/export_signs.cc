#include "server/client/import/export_signs.h"

#include <algorithm>
#include <initializer_list>

#include <boost/algorithm/string/predicate.hpp>

#include "fsm/text.h"
#include "server/base/nearest_word.h"
#include "server/client/documents/document.h"

namespace cairn::client::importing {
namespace {

using ExportKeys = std::initializer_list<std::string_view>;

std::size_t count_keys(const DocumentNode& table, ExportKeys keys) {
    return static_cast<std::size_t>(
        std::ranges::count_if(table.members, [keys](const auto& member) {
            return std::ranges::any_of(keys, [&](auto key) {
                return member.key.size() == key.size() && boost::iequals(member.key, key);
            });
        }));
}

// One line of Cairn's export or one entry of Consul's, even with a misspelled or missing member.
bool resembles_exported_value(const DocumentNode& table) {
    const std::size_t names = count_keys(table, {"name", "name_base64", "key"});
    const std::size_t values = count_keys(table, {"value", "value_base64"});
    const std::size_t notes =
        count_keys(table, {"index", "create_index", "expire", "ttl", "lease", "lease_base64"});
    const std::size_t others = table.members.size() - names - values - notes -
                               count_keys(table, {"version", "time", "by", "comment", "type",
                                                  "cursor", "prev_value", "flags", "lock"});
    const auto is_typo = [](const auto& member) {
        return member.node->kind == DocumentNode::Kind::string &&
               !server::nearest_word(member.key.substr(0, 20), {"value"}).empty();
    };
    if (names == 0) {
        return values > 0 && others <= 1;
    }
    return values > 0 || table.members.size() == 1 || (notes > 0 && others == 0) ||
           (others <= 1 &&
            (std::ranges::any_of(table.members, is_typo) || count_keys(table, {"index"}) > 0));
}

// A response of etcd, or a list or an error of some HTTP API.
bool resembles_response(const DocumentNode& table) {
    const auto is_payload = [](const DocumentNode::Member& member) {
        const DocumentNode& node = *member.node;
        return member.key == "kvs" ||
               (member.key == "header" && count_keys(node, {"revision", "cluster_id"}) > 0) ||
               (member.key == "values" && node.kind == DocumentNode::Kind::list &&
                !node.members.empty() && count_keys(*node.members[0].node, {"name", "index"}) == 2);
    };
    const bool has_signs =
        count_keys(table, {"error", "errors", "errorCode", "detail", "raft_term"}) > 0 ||
        count_keys(table, {"code", "message"}) == 2 || count_keys(table, {"action", "node"}) == 2 ||
        count_keys(table, {"cluster_id", "leases"}) == 2;
    const std::size_t known = count_keys(
        table, {"error",   "errors",     "errorCode", "detail",    "details",   "code",
                "message", "type",       "title",     "status",    "reason",    "outcome",
                "cause",   "index",      "leader",    "timestamp", "path",      "action",
                "node",    "cluster_id", "member_id", "revision",  "raft_term", "leases"});
    return std::ranges::any_of(table.members, is_payload) ||
           (has_signs && 2 * known > table.members.size());
}

}  // namespace

bool resembles_export(const Spool& text) {
    // An export can be larger than the memory. An error still leaves the members before it.
    constexpr std::size_t head_bytes = std::size_t{256} << 10U;
    SpoolReader reader(text);
    const std::string_view head = reader.ahead(head_bytes);
    Document document;
    parse_document(Syntax::json, head.substr(0, fsm::valid_utf8_prefix(head)), &document);
    const DocumentNode* const root = document.root();
    if (root != nullptr && root->kind == DocumentNode::Kind::list) {
        // [name] and [[name]] are headings of TOML.
        return root->members.empty() ? document.depth() == 0
                                     : root->members[0].node->kind == DocumentNode::Kind::table;
    }
    return root != nullptr && (resembles_exported_value(*root) || resembles_response(*root));
}

}  // namespace cairn::client::importing
