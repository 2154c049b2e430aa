// Builds the trees that an export of nested settings must have. It knows nothing of their text.
//
// For one thread. Throws Failure for values that the syntax can't have, or whose keys are in doubt.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

class TreeBuilder {
 public:
    // Only messages show `prefix`.
    TreeBuilder(Syntax syntax, std::string prefix) : syntax_(syntax), prefix_(std::move(prefix)) {}

    // Call one of these two, once. The trees live as long as this builder and `file`.
    const DocumentNode& build(const Values& values);
    // Returns a tree for each root of the file. An unchanged part is the file's own node. A changed
    // list or table is a copy with its style; a new one has Style::any.
    std::vector<const DocumentNode*> revise(const ParsedFile& file, const Changes& changes);

 private:
    using Additions = std::vector<const Values::value_type*>;

    [[noreturn]] void refuse(const std::string& name, const std::string& cause) const;
    const DocumentNode& leaf(const std::string& name, const StoredValue& value,
                             const DocumentNode* old, std::size_t depth);
    std::vector<Member> new_members(const DocumentNode& table, const std::string& folder,
                                    const Additions& additions, std::size_t depth);
    void assign_additions(const ParsedFile& file, const Changes& changes);
    const DocumentNode* revise_table(const DocumentNode& table, const std::string& folder,
                                     const Changes& changes, std::size_t depth);

    Syntax syntax_;
    std::string prefix_;
    Document owner_;
    // The key is the position of a root, and the folder of one of its tables.
    std::map<std::pair<std::size_t, std::string>, Additions> additions_;
    std::size_t root_ = 0;     // the position of the root that is being revised
    std::size_t ordinal_ = 0;  // of the next setting
};

}  // namespace cairn::client::exporting
