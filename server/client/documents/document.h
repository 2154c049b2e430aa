// A file of JSON, YAML or TOML as one kind of tree, built from the results of their libraries.
//
// For one thread. Any bytes may come in; time and memory are bounded by their size.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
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

struct DocumentNode {
    // A literal is a number or a boolean whose text is valid JSON.
    enum class Kind : std::uint8_t { null, string, literal, list, table };
    struct Member {
        std::string key;  // empty in a list
        std::uint64_t line = 1;
        const DocumentNode* node = nullptr;  // YAML aliases share the node
    };

    Kind kind = Kind::null;
    std::string text = {};
    std::vector<Member> members = {};  // in the order of the file; a key can be repeated
};

class Document {
 public:
    Document() = default;
    Document(const Document&) = delete;
    Document& operator=(const Document&) = delete;

    // Returns the top node, or null if there is none yet.
    const DocumentNode* root() const { return nodes_.empty() ? nullptr : &nodes_.front(); }
    // The top node of each YAML document that has content.
    const std::vector<const DocumentNode*>& roots() const { return roots_; }
    std::size_t depth() const { return open_.size(); }

    // In a table, a key comes before each node. A key without one has the value null.
    void add_key(std::string key, std::uint64_t line);
    // A list or a table takes all further nodes, until close().
    const DocumentNode& add(DocumentNode::Kind kind, std::string text = {});
    void add_alias(const DocumentNode& node);
    DocumentNode& close();

 private:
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

// Returns the line, from 1, of the byte at `offset`.
std::uint64_t line_at(std::string_view text, std::size_t offset);

}  // namespace cairn::client
