// Builds a document from YAML, with its aliases and merge keys. Scalars keep their text, because
// libraries disagree about the type of NO, 010 and 1.10.
#include <algorithm>
#include <array>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/printable.h"
#include "server/client/documents/yaml_events.h"

namespace cairn::client {
namespace {

// Returns "str" for !!str, an empty text without a tag, and nullopt for an application's own tag.
std::optional<std::string_view> yaml_type_of(std::string_view tag) {
    constexpr std::string_view standard = "tag:yaml.org,2002:";
    constexpr auto types =
        std::to_array<std::string_view>({"str", "int", "float", "bool", "null", "timestamp",
                                         "binary", "map", "seq", "set", "omap", "pairs", "merge"});
    if (tag.empty() || tag == "!") {
        return tag.empty() ? "" : "str";
    }
    if (tag.starts_with(standard) && std::ranges::count(types, tag.substr(standard.size())) > 0) {
        return tag.substr(standard.size());
    }
    return std::nullopt;
}

DocumentNode::Kind yaml_scalar_kind(const YamlEvent& event, std::string_view type) {
    const std::string_view text = event.text;
    const bool is_untyped = event.is_plain && type.empty();
    if (type == "null" || (is_untyped && (text.empty() || text == "~" || text == "null" ||
                                          text == "Null" || text == "NULL"))) {
        return DocumentNode::Kind::null;
    }
    const bool is_literal = (is_untyped || type == "int" || type == "float" || type == "bool") &&
                            (text == "true" || text == "false" ||
                             (text.find_first_not_of("+-.0123456789eE") == std::string_view::npos &&
                              nlohmann::json::accept(text)));
    return is_literal ? DocumentNode::Kind::literal : DocumentNode::Kind::string;
}

class YamlDocumentReader {
 public:
    using Kind = DocumentNode::Kind;
    using Error = std::optional<DocumentError>;

    YamlDocumentReader(Document& document, std::size_t file_bytes)
        : document_(document), aliased_bytes_max_((std::size_t{16} << 20U) + 20 * file_bytes) {}

    Error take(const YamlEvent& event) {
        if (event.closes()) {
            return close();
        }
        if (!event.opens() && event.type != YAML_SCALAR_EVENT && event.type != YAML_ALIAS_EVENT) {
            return std::nullopt;
        }
        const std::optional<std::string_view> type = yaml_type_of(event.tag);
        if (!type) {
            return refuse(event.line, "only the application knows what the tag " +
                                          server::in_quotes(event.tag) +
                                          " means; if it is text, put it in quotes");
        }
        if (open_.empty() && !event.opens() && yaml_scalar_kind(event, *type) == Kind::null) {
            return std::nullopt;  // a document without content
        }
        return event.type == YAML_ALIAS_EVENT ? take_alias(event) : take_node(event, *type);
    }

 private:
    // A node, and its size with all aliases expanded.
    struct Measured {
        const DocumentNode* node = nullptr;
        std::size_t bytes = 32;  // each node is some work, even without text
        std::size_t depth = 0;
    };
    struct Open {
        Measured measured;
        std::string anchor;
        bool needs_key = false;
        std::set<std::size_t> merge_keys;  // their positions among the members
    };

    static Error refuse(std::uint64_t line, std::string text) {
        return DocumentError{line, std::move(text), false};
    }
    static Error refuse_key(std::uint64_t line) {
        return refuse(line,
                      "a list or a table can't be a key; if this is text, such as {{ name }}, put "
                      "it in quotes");
    }
    bool needs_key() const { return !open_.empty() && open_.back().needs_key; }

    Error take_node(const YamlEvent& event, std::string_view type) {
        const std::string anchor(event.anchor);
        if (event.opens()) {
            if (needs_key()) {
                return refuse_key(event.line);
            }
            const bool is_table = event.type == YAML_MAPPING_START_EVENT;
            anchors_.erase(anchor);
            open_.push_back(
                {{.node = &document_.add(is_table ? Kind::table : Kind::list), .depth = 1},
                 anchor,
                 is_table,
                 {}});
            return std::nullopt;
        }
        const Kind kind = yaml_scalar_kind(event, type);
        Measured scalar;
        scalar.bytes += event.text.size();
        if (!needs_key()) {
            document_.add(kind, std::string(event.text));
        } else {
            if (type == "merge" || (event.text == "<<" && event.is_plain && type.empty())) {
                open_.back().merge_keys.insert(open_.back().measured.node->members.size());
            }
            document_.add_key(std::string(event.text), event.line);
        }
        if (!anchor.empty()) {
            scalar.node =
                &anchored_scalars_.emplace_back(DocumentNode{kind, std::string(event.text)});
            anchors_[anchor] = scalar;
        }
        count(scalar);
        return std::nullopt;
    }

    Error take_alias(const YamlEvent& event) {
        const auto found = anchors_.find(event.anchor);
        if (found == anchors_.end()) {
            return refuse(event.line, "the alias is inside its own anchor");
        }
        const Measured& target = found->second;
        aliased_bytes_ += target.bytes;
        if (aliased_bytes_ > aliased_bytes_max_) {
            return refuse(event.line, "the aliases make the file too large");
        }
        if (open_.size() + target.depth > document_depth_max) {
            return too_deep_error(event.line);
        }
        if (needs_key() && target.depth > 0) {
            return refuse_key(event.line);
        }
        if (needs_key()) {
            document_.add_key(target.node->text, event.line);
        } else if (target.depth == 0) {
            document_.add(target.node->kind, target.node->text);
        } else {
            document_.add_alias(*target.node);
        }
        count(target);
        return std::nullopt;
    }

    // Adds a finished key or value to the measures of its parent.
    void count(const Measured& child) {
        if (!open_.empty()) {
            Open& parent = open_.back();
            parent.measured.bytes += child.bytes;
            parent.measured.depth = std::max(parent.measured.depth, child.depth + 1);
            parent.needs_key = parent.measured.node->kind == Kind::table && !parent.needs_key;
        }
    }

    Error close() {
        const Open closed = std::move(open_.back());
        open_.pop_back();
        if (!closed.anchor.empty()) {
            // An inner anchor with the same name wins.
            anchors_.emplace(closed.anchor, closed.measured);
        }
        count(closed.measured);
        DocumentNode& node = document_.close();
        return closed.merge_keys.empty() ? std::nullopt : merge(node, closed.merge_keys);
    }

    // A table's own keys take precedence, then those of its last merge key. Within a list of merged
    // tables, the first table wins.
    static Error merge(DocumentNode& table, const std::set<std::size_t>& merge_keys) {
        const std::vector<DocumentNode::Member> given = std::exchange(table.members, {});
        std::vector<DocumentNode::Member> own;
        std::set<std::string_view> keys;
        for (std::size_t i = 0; i < given.size(); ++i) {
            if (!merge_keys.contains(i)) {
                own.push_back(given[i]);
                keys.insert(given[i].key);
            }
        }
        for (const std::size_t position : std::views::reverse(merge_keys)) {
            const DocumentNode::Member& key = given[position];
            for (const auto& source :
                 key.node->kind == Kind::list ? key.node->members : std::vector{key}) {
                if (source.node->kind != Kind::table) {
                    return refuse(key.line, "the merge key << needs a table, or a list of tables");
                }
                std::ranges::copy_if(
                    source.node->members, std::back_inserter(table.members),
                    [&keys](const auto& member) { return keys.insert(member.key).second; });
            }
        }
        table.members.insert(table.members.end(), own.begin(), own.end());
        return std::nullopt;
    }

    Document& document_;
    const std::size_t aliased_bytes_max_;
    std::size_t aliased_bytes_ = 0;
    std::vector<Open> open_;
    std::map<std::string, Measured, std::less<>> anchors_;  // only the anchors of finished nodes
    std::deque<DocumentNode>
        anchored_scalars_;  // copies, because a key has no node in the document
};

}  // namespace

std::optional<DocumentError> parse_yaml_document(std::string_view text, Document* document) {
    if (document == nullptr) {
        return read_yaml_events(text, [](const YamlEvent& /*event*/) { return std::nullopt; });
    }
    YamlDocumentReader reader(*document, text.size());
    return read_yaml_events(text, [&reader](const YamlEvent& event) { return reader.take(event); });
}

}  // namespace cairn::client
