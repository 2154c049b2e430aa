// Writes nodes for an edit of YAML. A scalar that comes from the file keeps its bytes where its new
// place allows that, because programs such as Rails expand templates before they parse the file.
//
// For one thread.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

class YamlSpelling {
 public:
    // Both must outlive this. The strings `requoted` never keep their bytes.
    YamlSpelling(std::string_view text, const std::set<const DocumentNode*>& requoted)
        : text_(text), requoted_(requoted) {}

    // Returns the anchor and the tag that a node of the file begins with, if any.
    std::vector<TextSpan> properties_of(const DocumentNode& node) const;
    std::size_t content_begin(const DocumentNode& node) const;

    // Returns a scalar of the file without its anchor, or else nullopt. The lines of a block of
    // text have no indentation, and the last has no line end.
    std::optional<std::string> bytes_of(const DocumentNode& node) const;
    // Whether all scalars of the file in this tree can keep their bytes between brackets.
    bool fits_in_brackets(const DocumentNode& node) const;

    // These are like block_yaml() for a list or a table, and like inline_text().
    std::string lines(const DocumentNode& node, std::size_t step_columns) const;
    std::string line(const DocumentNode& node) const;

 private:
    bool has_copy(const DocumentNode& node) const;
    std::string key_of(const Member& member) const;

    std::string_view text_;
    const std::set<const DocumentNode*>& requoted_;
};

}  // namespace cairn::client::exporting
