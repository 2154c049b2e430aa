// Edits the text of a document, so that it has the tree that a TreeBuilder has made from its own.
// An unusual layout can defeat an edit, so the caller must read the result. For one thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

void edit_json(const DocumentNode& old, const DocumentNode& wanted, TextEdits& edits);
void edit_toml(const DocumentNode& old, const DocumentNode& wanted, TextEdits& edits);
// It writes the strings `requoted` of the wanted tree in double quotes, even if they are unchanged.
// Returns the names of the merge keys in which a copy has replaced an alias.
std::set<std::string> edit_yaml(const DocumentNode& old, const DocumentNode& wanted,
                                const std::set<const DocumentNode*>& requoted, TextEdits& edits);

// A member before and after the edit. `old` is null for a new one, and `wanted` for a removed one.
struct MemberPair {
    const Member* old;
    const Member* wanted;
};
using MemberPairs = std::vector<MemberPair>;

// Whether `wanted` is the list or table `old`, or a changed copy of it.
bool is_revision(const DocumentNode& old, const DocumentNode& wanted);
// Returns the members of such nodes in the order of the text.
MemberPairs pair_members(const DocumentNode& old, const DocumentNode& wanted);

// Edits lists and tables in brackets, which all three syntaxes have.
class FlowEditor {
 public:
    FlowEditor(Syntax syntax, TextEdits& edits) : edits_(edits), syntax_(syntax) {}
    FlowEditor(const FlowEditor&) = delete;
    FlowEditor& operator=(const FlowEditor&) = delete;
    virtual ~FlowEditor() = default;

    // Edits a value in place, or replaces it.
    virtual void edit_value(const Member& old, const DocumentNode& wanted);

 protected:
    // Whether edit_flow() can do the change, and keeps more than a replacement would.
    bool can_edit_flow(const DocumentNode& old, const DocumentNode& wanted) const;
    void edit_flow(const DocumentNode& old, const MemberPairs& pairs);

    TextEdits& edits_;

 private:
    // Where a member is in the text.
    struct Item {
        std::size_t begin;
        std::size_t end;
        std::optional<std::size_t> comma;  // the one after it
        // It is set if the member and its comma have their lines to themselves.
        std::optional<std::string_view> indent;
    };

    virtual std::string line_of(const DocumentNode& node) const;
    Item locate(const DocumentNode& parent, const Member& member) const;
    std::string value_text(const DocumentNode& node, std::optional<std::string_view> indent) const;
    std::string member_text(const DocumentNode& parent, const Member& member,
                            std::optional<std::string_view> indent) const;
    void remove(const Item& item, bool is_at_end);

    Syntax syntax_;
    std::string_view step_;  // one level of the file's indentation; empty until it is known
};

}  // namespace cairn::client::exporting
