// Builds a document from YAML, with its aliases and merge keys. Scalars keep their text, because
// libraries disagree about the type of NO, 010 and 1.10.
#include <algorithm>
#include <array>
#include <map>
#include <ranges>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/client/documents/text_index.h"
#include "server/client/documents/yaml_events.h"

namespace cairn::client {
namespace {

// Returns "str" for !!str, an empty text without a tag, and nullopt for an application's own tag.
// The text is a string literal.
std::optional<std::string_view> yaml_type_of(std::string_view tag) {
    constexpr std::string_view standard = "tag:yaml.org,2002:";
    constexpr auto types =
        std::to_array<std::string_view>({"str", "int", "float", "bool", "null", "timestamp",
                                         "binary", "map", "seq", "set", "omap", "pairs", "merge"});
    if (tag.empty() || tag == "!") {
        return tag.empty() ? "" : "str";
    }
    if (tag.starts_with(standard) && std::ranges::count(types, tag.substr(standard.size())) > 0) {
        return *std::ranges::find(types, tag.substr(standard.size()));
    }
    return std::nullopt;
}

DocumentNode::Kind yaml_scalar_kind(const YamlEvent& event, std::string_view type) {
    const std::string_view text = event.text;
    const bool is_untyped = event.is_plain() && type.empty();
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

    YamlDocumentReader(Document& document, std::string_view text)
        : document_(document),
          text_(text),
          index_(Syntax::yaml, document.has_spans() ? text : ""),
          aliased_bytes_max_((std::size_t{16} << 20U) + 20 * text.size()) {}

    Error take(const YamlEvent& event) {
        if (event.closes()) {
            return close(event);
        }
        if (!event.opens() && event.type != YAML_SCALAR_EVENT && event.type != YAML_ALIAS_EVENT) {
            return std::nullopt;
        }
        const std::optional<std::string_view> type = yaml_type_of(event.tag);
        if (!type) {
            // The message doesn't quote the tag, which may be a password that starts with "!".
            return refuse(event.line,
                          "only the application knows what the tag means; if it is text that "
                          "starts with !, put it in quotes");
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

    TextSpan span_of(const YamlEvent& event) const {
        std::size_t end = index_.offset_of(event.end.line, event.end.column);
        // A block scalar ends with its last line. Empty lines count only if they are in its text.
        if (event.type == YAML_SCALAR_EVENT && event.style == DocumentNode::Style::block &&
            end > 0) {
            end = text_[end - 1] == '\n' && (event.text.ends_with("\n\n") || event.text == "\n")
                      ? end - 1
                      : std::min(text_.find('\n', text_.find_last_not_of(" \n", end - 1)), end);
        }
        return TextSpan::of(index_.offset_of(event.begin.line, event.begin.column), end);
    }

    DocumentNode::Member& add_key(const DocumentNode& key, const YamlEvent& event) {
        DocumentNode::Member& member = document_.add_key(key.text, event.line);
        member.key_span = span_of(event);
        member.is_key_plain = key.style == DocumentNode::Style::plain && key.tag == nullptr;
        return member;
    }

    // If a key has no colon, libyaml puts its value at the next token, which may be far away.
    void place_missing_value(DocumentNode& node) const {
        if (document_.has_spans() && node.is_scalar() && node.span.begin == node.span.end &&
            !open_.empty() && open_.back().measured.node->kind == Kind::table) {
            const std::uint32_t end = open_.back().measured.node->members.back().key_span.end;
            if (!text_.substr(skip_blanks(Syntax::yaml, text_, end)).starts_with(':')) {
                node.span = {end, end};
            }
        }
    }

    Error take_node(const YamlEvent& event, std::string_view type) {
        const std::string anchor(event.anchor);
        const bool is_table = event.type == YAML_MAPPING_START_EVENT;
        const Kind kind = is_table        ? Kind::table
                          : event.opens() ? Kind::list
                                          : yaml_scalar_kind(event, type);
        DocumentNode node{.kind = kind,
                          .style = event.style,
                          .has_anchor = !anchor.empty() && !needs_key(),
                          .text = std::string(event.text),
                          .span = span_of(event),
                          .tag = type.empty() ? nullptr : type.data()};
        Measured measured{.depth = event.opens() ? 1U : 0U};
        measured.bytes += event.text.size();
        if (!needs_key()) {
            place_missing_value(node);
            measured.node = &(document_.add(kind) = std::move(node));
        } else if (event.opens()) {
            return refuse_key(event.line);
        } else {
            DocumentNode::Member& member = add_key(node, event);
            member.is_merge_key = type == "merge" || (member.key == "<<" && member.is_key_plain);
            measured.node = anchor.empty() ? nullptr : &document_.own(std::move(node));
        }
        if (event.opens()) {
            anchors_.erase(anchor);
            open_.push_back({measured, anchor, is_table});
            return std::nullopt;
        }
        if (!anchor.empty()) {
            anchors_[anchor] = measured;
        }
        count(measured);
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
            add_key(*target.node, event);
        } else {
            document_.add_alias(*target.node).alias_span = span_of(event);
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

    Error close(const YamlEvent& event) {
        const Open closed = std::move(open_.back());
        open_.pop_back();
        if (!closed.anchor.empty()) {
            // An inner anchor with the same name wins.
            anchors_.emplace(closed.anchor, closed.measured);
        }
        count(closed.measured);
        DocumentNode& node = document_.close();
        // libyaml ends a block at the next token, after any comments.
        node.span.end = node.members.empty() || event.end.index > event.begin.index
                            ? span_of(event).end
                            : node.members.back().value_span().end;
        return std::ranges::any_of(node.members, &DocumentNode::Member::is_merge_key)
                   ? merge(node)
                   : std::nullopt;
    }

    // A table's own keys take precedence, then those of its last merge key. Within a list of merged
    // tables, the first table wins.
    Error merge(DocumentNode& table) {
        table.unmerged = &document_.own({.members = std::exchange(table.members, {})});
        std::map<std::string_view, bool> is_taken;
        std::map<std::string_view, std::uint32_t> ranks;
        const auto is_own = [](const DocumentNode::Member& member) { return !member.is_merge_key; };
        for (const DocumentNode::Member& member : table.written()) {
            is_taken[member.key] |= is_own(member);
        }
        for (const DocumentNode::Member& key : std::views::reverse(table.written())) {
            if (is_own(key)) {
                continue;
            }
            for (const auto& source :
                 key.node->kind == Kind::list ? key.node->members : std::vector{key}) {
                if (source.node->kind != Kind::table) {
                    return refuse(key.line, "the merge key << needs a table, or a list of tables");
                }
                std::ranges::copy_if(
                    source.node->members, std::back_inserter(table.members),
                    [&](const auto& member) { return !std::exchange(is_taken[member.key], true); });
                for (const DocumentNode::Member* const member : in_reading_order(*source.node)) {
                    ranks.emplace(member->key, ranks.size());
                }
            }
        }
        std::ranges::copy_if(table.written(), std::back_inserter(table.members), is_own);
        for (DocumentNode::Member& member : table.members) {
            const auto rank = ranks.find(member.key);
            member.merged_rank = rank == ranks.end() ? UINT32_MAX : rank->second;
        }
        return std::nullopt;
    }

    Document& document_;
    std::string_view text_;
    const TextIndex index_;
    const std::size_t aliased_bytes_max_;
    std::size_t aliased_bytes_ = 0;
    std::vector<Open> open_;
    std::map<std::string, Measured, std::less<>> anchors_;  // only the anchors of finished nodes
};

}  // namespace

std::optional<DocumentError> parse_yaml_document(std::string_view text, Document* document) {
    if (document == nullptr) {
        return read_yaml_events(text, [](const YamlEvent& /*event*/) { return std::nullopt; });
    }
    YamlDocumentReader reader(*document, text);
    return read_yaml_events(text, [&reader](const YamlEvent& event) { return reader.take(event); });
}

}  // namespace cairn::client
