// Edits TOML, whose tables can be spread over headers and dotted keys.
#include <algorithm>

#include <boost/algorithm/string/replace.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/client/documents/document_writer.h"
#include "server/client/export/tree_editor.h"

namespace cairn::client::exporting {
namespace {

// Whether the node is made of headers or dotted keys, instead of being the value of one statement.
bool is_spread(const DocumentNode& node) {
    return !node.is_scalar() && node.style == Style::block;
}

// `path` is empty or ends with a dot.
std::string toml_statements(const std::string& path, const Member& member, bool uses_dots) {
    const std::string key = path + key_text(Syntax::toml, member);
    if (!uses_dots || !member.node->is_folder()) {
        return key + " = " + inline_text(Syntax::toml, *member.node) + "\n";
    }
    std::string lines;
    for (const Member& inner : member.node->members) {
        lines += toml_statements(key + ".", inner, true);
    }
    return lines;
}

class TomlEditor final : public FlowEditor {
 public:
    TomlEditor(TextEdits& edits, const DocumentNode& root)
        : FlowEditor(Syntax::toml, edits), text_(edits.text()), root_(root) {}

    void edit_root(const DocumentNode& wanted) {
        edit_table(root_, wanted, {});
        // A new header must follow all new statements at its offset.
        for (auto& [at, lines] : sections_) {
            edits_.insert_lines(at, std::move(lines));
        }
    }

    void edit_value(const Member& old, const DocumentNode& wanted) override {
        if (old.node == &wanted || wanted.kind != Kind::string || wanted.style != Style::block ||
            !wanted.text.contains('\n') || !has_only_printable(wanted.text, "\n\t")) {
            FlowEditor::edit_value(old, wanted);
            return;
        }
        const TextSpan span = old.node->span;
        std::string text = wanted.text;
        std::string quotes(3, '\'');
        if (!span.in(text_).starts_with(quotes) || text.contains(quotes)) {
            quotes.assign(3, '"');
            boost::replace_all(text, "\\", "\\\\");
            boost::replace_all(text, quotes, R"(""\")");
        }
        edits_.replace(span.begin, span.end, quotes + "\n" + text + quotes);
    }

 private:
    // Both paths are empty or end with a dot.
    struct Scope {
        std::string path;      // from the root
        std::string relative;  // from the header above the table's statements
        bool is_in_list = false;
    };

    // Whether a header, instead of a dotted key, has created it.
    bool is_section(const DocumentNode& node) const {
        return is_spread(node) && &node != &root_ && text_.substr(node.span.begin).starts_with('[');
    }

    // The header [a.b] also creates the table a.
    bool has_own_header(const DocumentNode& node) const {
        const std::size_t end = edits_.line_end(node.span.begin);
        return node.kind == Kind::table && is_section(node) &&
               std::ranges::none_of(node.members, [&](const Member& member) {
                   return member.key_span.begin > node.span.begin && member.key_span.begin < end;
               });
    }

    // Returns the start of the line after the node's last statement or header. Without
    // `with_sections`, nothing below a header counts.
    std::size_t end_of(const DocumentNode& node, bool with_sections) const {
        if (!is_spread(node)) {
            return edits_.next_line(node.span.end);
        }
        if (is_section(node) && !with_sections) {
            return 0;
        }
        std::size_t end = is_section(node) ? edits_.next_line(node.span.begin) : 0;
        for (const Member& member : node.members) {
            end = std::max(end, end_of(*member.node, with_sections));
        }
        return end;
    }

    // Returns where a statement goes that comes before all others of the table.
    std::size_t start_of(const DocumentNode& table) const {
        if (is_section(table)) {
            return edits_.next_line(table.span.begin);
        }
        if (table.members.empty()) {
            return text_.size();
        }
        // The comment above a line belongs to that line.
        std::size_t at = edits_.line_start(table.members.front().key_span.begin);
        while (&table == &root_ && at > 0 && text_[edits_.line_start(at - 1)] == '#') {
            at = edits_.line_start(at - 1);
        }
        return at;
    }

    void remove(const Member& member) {
        const DocumentNode& node = *member.node;
        if (!is_spread(node)) {
            edits_.remove_lines(member.key_span.begin, node.span.end);
            return;
        }
        if (has_own_header(node)) {
            edits_.remove_lines(node.span.begin, node.span.begin);
        }
        for (const Member& inner : node.members) {
            remove(inner);
        }
    }

    // Returns false, without an edit, if the member must be removed and added again.
    bool edit_member(const Member& member, const DocumentNode& wanted, const Scope& outer) {
        const DocumentNode& old = *member.node;
        if (&old == &wanted || !is_spread(old)) {
            edit_value(member, wanted);
            return true;
        }
        const std::string key = key_text(Syntax::toml, member);
        const auto is_table = [](const Member& item) { return item.node->kind == Kind::table; };
        if (old.kind == Kind::list && is_revision(old, wanted) && !wanted.members.empty() &&
            std::ranges::all_of(wanted.members, is_table)) {
            edit_list(old, wanted, outer.path + key);
            return true;
        }
        if (old.kind == Kind::table && wanted.kind == Kind::table &&
            (wanted.members.empty() ? has_own_header(old)
                                    : is_revision(old, wanted) || old.members.empty())) {
            edit_table(old, wanted,
                       {outer.path + key + ".", is_section(old) ? "" : outer.relative + key + ".",
                        outer.is_in_list});
            return true;
        }
        return false;
    }

    void edit_table(const DocumentNode& old, const DocumentNode& wanted, const Scope& scope) {
        const bool needs_header = is_section(old) && !has_own_header(old);
        std::size_t insert_at = start_of(old);
        std::string indent;
        std::string below_new_header;
        std::string new_tables;
        bool is_after_section = false;
        for (const auto [before, after] : pair_members(old, wanted)) {
            if (before != nullptr) {
                insert_at = std::max(insert_at, end_of(*before->node, false));
                indent = edits_.indent_before(before->key_span.begin).value_or(indent);
                if (after != nullptr && edit_member(*before, *after->node, scope)) {
                    is_after_section = is_after_section || is_section(*before->node);
                    continue;
                }
                remove(*before);
            }
            if (after == nullptr) {
                continue;
            }
            if (after->node->is_folder() && scope.relative.empty() &&
                (!scope.is_in_list || is_after_section)) {
                new_tables +=
                    toml_sections(*after->node, scope.path + key_text(Syntax::toml, *after));
            } else if (const std::string lines =
                           toml_statements(scope.relative, *after, !scope.is_in_list);
                       needs_header) {
                below_new_header += lines;
            } else {
                edits_.insert_lines(insert_at, indent + with_hanging_indent(lines, indent));
            }
        }
        if (!below_new_header.empty()) {
            new_tables.insert(0,
                              fmt::format("\n[{}]\n{}", scope.path.substr(0, scope.path.size() - 1),
                                          below_new_header));
        }
        if (!new_tables.empty()) {
            sections_.emplace_back(&old == &root_ ? text_.size() : end_of(old, true), new_tables);
        }
    }

    void edit_list(const DocumentNode& old, const DocumentNode& wanted, const std::string& path) {
        const std::size_t start = edits_.line_start(old.members.front().node->span.begin);
        std::size_t insert_at = start;
        for (const auto [before, after] : pair_members(old, wanted)) {
            if (before != nullptr) {
                insert_at = end_of(*before->node, true);
                if (after != nullptr && is_revision(*before->node, *after->node)) {
                    edit_table(*before->node, *after->node, {path + ".", "", true});
                    continue;
                }
                remove(*before);
            }
            if (after != nullptr) {
                std::string lines = "[[" + path + "]]\n";
                for (const Member& member : after->node->members) {
                    lines += toml_statements("", member, false);
                }
                sections_.emplace_back(insert_at, insert_at == start ? lines + "\n" : "\n" + lines);
            }
        }
    }

    std::string_view text_;
    const DocumentNode& root_;
    std::vector<std::pair<std::size_t, std::string>> sections_;  // new ones, with their offsets
};

}  // namespace

void edit_toml(const DocumentNode& old, const DocumentNode& wanted, TextEdits& edits) {
    TomlEditor(edits, old).edit_root(wanted);
}

}  // namespace cairn::client::exporting
