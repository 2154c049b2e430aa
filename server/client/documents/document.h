// A file of JSON, YAML or TOML as one kind of tree, built from the results of their libraries.
//
// For one thread. Any bytes may come in; time and memory are bounded by their size.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::client {

enum class Syntax : std::uint8_t { json, yaml, toml };

// Returns the extension of a path or name in lowercase, with its dot, or an empty string.
std::string extension_of(std::string_view path);
std::optional<Syntax> syntax_of_extension(std::string_view extension);

// No tree is deeper than this, so callers can recurse safely.
constexpr std::size_t document_depth_max = 100;
// The largest text whose tree fits into this process's memory.
std::size_t document_bytes_max();

struct DocumentError {
    std::uint64_t line = 1;
    std::string text;  // printable
    // False if the file may be valid, and only exceeds what the library or the tree can take.
    bool is_invalid = true;
};

DocumentError too_deep_error(std::uint64_t line);

// A range of bytes in a text, after its byte order mark.
struct TextSpan {
    std::uint32_t begin = 0;
    std::uint32_t end = 0;

    static TextSpan of(std::size_t begin, std::size_t end) {
        return {static_cast<std::uint32_t>(begin), static_cast<std::uint32_t>(end)};
    }
    std::string_view in(std::string_view text) const { return text.substr(begin, end - begin); }
};

struct DocumentNode {
    // A literal is a number or a boolean whose text is valid JSON.
    enum class Kind : std::uint8_t { null, string, literal, list, table };
    enum class Style : std::uint8_t {
        any,    // the writer chooses
        plain,  // a scalar without quotes, which programs may not read as a string
        single_quoted,
        double_quoted,
        flow,   // a list or a table in brackets
        block,  // a list or a table without brackets, or a text with lines of its own
    };
    struct Member {
        std::string key;  // empty in a list
        std::uint64_t line = 1;
        const DocumentNode* node = nullptr;  // YAML aliases share the node
        TextSpan key_span = {};
        TextSpan alias_span = {};
        // The position among the keys that YAML's merge keys supply; see in_reading_order().
        std::uint32_t merged_rank = UINT32_MAX;
        // In a changed copy of a list, this is the item's former position from 1. A new item has 0.
        std::uint32_t origin = 0;
        bool is_key_plain = false;
        bool is_merge_key = false;

        bool is_alias() const { return alias_span.end != 0; }
        TextSpan value_span() const { return is_alias() ? alias_span : node->span; }
    };

    bool is_scalar() const { return kind != Kind::list && kind != Kind::table; }
    // Whether its members are settings, instead of parts of one value.
    bool is_folder() const { return kind == Kind::table && !members.empty(); }
    // The members that the text has, with merge keys instead of what they supply.
    const std::vector<Member>& written() const {
        return unmerged != nullptr ? unmerged->members : members;
    }

    Kind kind = Kind::null;
    Style style = Style::any;
    bool has_anchor = false;
    std::string text = {};
    std::vector<Member> members = {};  // in the order of the file; a key can be repeated
    // It includes YAML's anchor and tag. For a table of TOML, it begins at its header or its key.
    TextSpan span = {};
    const char* tag = nullptr;  // a static text, such as "str" for YAML's !!str
    const DocumentNode* unmerged = nullptr;
};

// Returns the members in the order that programs see: an override takes the merged key's position.
std::vector<const DocumentNode::Member*> in_reading_order(const DocumentNode& node);

using MembersByKey = std::map<std::string_view, const DocumentNode::Member*>;
// The result refers to the table.
MembersByKey members_by_key(const DocumentNode& table);

class Document {
 public:
    enum class Spans : std::uint8_t { unused, needed };

    explicit Document(Spans spans = Spans::unused) : spans_(spans) {}
    Document(const Document&) = delete;
    Document& operator=(const Document&) = delete;

    // Unless this is true, the spans of the nodes have no meaning.
    bool has_spans() const { return spans_ == Spans::needed; }
    // Returns the top node, or null if there is none yet.
    const DocumentNode* root() const { return roots_.empty() ? nullptr : roots_.front(); }
    // The top node of each YAML document that has content.
    const std::vector<const DocumentNode*>& roots() const { return roots_; }
    std::size_t depth() const { return open_.size(); }

    // In a table, a key comes before each node. A key without one has the value null. A returned
    // member is valid until the next is added.
    DocumentNode::Member& add_key(std::string key, std::uint64_t line);
    // A list or a table takes all further nodes, until close().
    DocumentNode& add(DocumentNode::Kind kind, std::string text = {});
    DocumentNode::Member& add_alias(const DocumentNode& node);
    DocumentNode& close();
    // Owns a node without adding it to the tree.
    DocumentNode& own(DocumentNode node) { return nodes_.emplace_back(std::move(node)); }

 private:
    Spans spans_;
    std::deque<DocumentNode> nodes_;
    std::vector<const DocumentNode*> roots_;
    std::vector<DocumentNode*> open_;
};

// Parses UTF-8 text into an empty document. After an error, the document has the part before it.
// With a null `document`, this only checks the syntax. JSON may have comments.
std::optional<DocumentError> parse_document(Syntax syntax, std::string_view text,
                                            Document* document);

// The parts of parse_document(). `text` is valid UTF-8, without a NUL or a byte order mark.
std::optional<DocumentError> parse_json_document(std::string_view text, Document* document);
std::optional<DocumentError> parse_yaml_document(std::string_view text, Document* document);
std::optional<DocumentError> parse_toml_document(std::string_view text, Document* document);

// Replaces each comma between the last item and a closing bracket with a space, as .NET ignores it.
void blank_final_commas(std::string& json);

// Returns the first offset from `at` that is neither white space nor in a comment.
std::size_t skip_blanks(Syntax syntax, std::string_view text, std::size_t at);

// Returns the line, from 1, of the byte at `offset`.
std::uint64_t line_at(std::string_view text, std::size_t offset);

}  // namespace cairn::client
