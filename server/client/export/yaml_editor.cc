// Edits YAML. An alias stays if its anchor has the wanted content, and is written out otherwise.
#include <algorithm>
#include <utility>

#include "server/client/documents/document_writer.h"
#include "server/client/export/same_meaning.h"
#include "server/client/export/yaml_merges.h"
#include "server/client/export/yaml_spelling.h"

namespace cairn::client::exporting {
namespace {

// Where a member of a table or list without brackets is.
struct BlockEntry {
    std::size_t begin;         // its key or dash
    std::size_t after_marker;  // after its colon or dash
    std::size_t column;
    bool is_item;
};

struct BlockValue {
    std::string head;   // what follows the key in its line
    std::string lines;  // those below it, without their indentation
};

// It visits unchanged parts too, in the order of the text, because an alias in them may name an
// anchor that has changed.
class YamlEditor final : public FlowEditor {
 public:
    YamlEditor(TextEdits& edits, const std::set<const DocumentNode*>& requoted)
        : FlowEditor(Syntax::yaml, edits),
          text_(edits.text()),
          requoted_(requoted),
          spelling_(text_, requoted) {}

    std::set<std::string> take_copied_merges() { return std::move(copied_merges_); }

    // This is for the root, and for values in brackets.
    void edit_value(const Member& old, const DocumentNode& wanted) override {
        if (!edit_in_place(old, wanted)) {
            const TextSpan span = old.value_span();
            const bool lacks_colon =
                span.begin == span.end &&
                text_.substr(0, span.begin).find(':', old.key_span.end) == std::string_view::npos;
            edits_.replace(
                span.begin, span.end,
                (lacks_colon ? ": " : "") + keep_anchor(old, wanted) + spelling_.line(wanted));
        }
    }

 private:
    std::string line_of(const DocumentNode& node) const override { return spelling_.line(node); }

    bool can_alias_stay(const DocumentNode& old, const DocumentNode& wanted) const {
        const auto anchor = anchors_.find(&old);
        // The anchor of a key has no entry.
        const DocumentNode* const content = anchor != anchors_.end() ? anchor->second
                                            : old.has_anchor         ? nullptr
                                                                     : &old;
        return content == &wanted ||
               (content != nullptr && have_same_meaning(Syntax::yaml, wanted, *content));
    }

    void note_copied_merge() {
        std::string name;
        for (const Member* const member : path_) {
            name += member->is_merge_key || member->key.empty() ? "" : member->key + "/";
        }
        copied_merges_.insert(name + "<<");
    }

    // Whether a list such as [*a, *b] gets a copy that could keep its bytes only outside of it.
    bool needs_lines(const Member& merge_key, const DocumentNode& wanted) const {
        const std::vector<Member>& sources = merge_key.node->members;
        return merge_key.is_merge_key && !merge_key.is_alias() && wanted.kind == Kind::list &&
               wanted.style == Style::flow &&
               std::ranges::any_of(wanted.members, [&](const Member& source) {
                   return source.is_alias() && !spelling_.fits_in_brackets(*source.node) &&
                          !can_alias_stay(*sources.at(source.origin - 1).node, *source.node);
               });
    }

    // Returns false, without an edit, if the value must be replaced.
    bool edit_in_place(const Member& member, const DocumentNode& wanted) {
        const DocumentNode& old = *member.node;
        if (member.is_alias()) {
            const bool stays = can_alias_stay(old, wanted);
            if (!stays && (member.is_merge_key ||
                           (member.key.empty() && !path_.empty() && path_.back()->is_merge_key))) {
                note_copied_merge();
            }
            return stays;
        }
        const bool is_block =
            old.style == Style::block && is_revision(old, wanted) && !wanted.members.empty();
        if (is_block || can_edit_flow(old, wanted)) {
            const bool was_in_list = is_in_list_;
            is_in_list_ = is_in_list_ || (old.kind == Kind::list && !member.is_merge_key);
            const MemberPairs pairs =
                pair_written_members(old, wanted, anchors_, is_in_list_, owner_);
            path_.push_back(&member);
            if (is_block) {
                edit_block(old, pairs);
            } else {
                edit_flow(old, pairs);
            }
            path_.pop_back();
            is_in_list_ = was_in_list;
        } else if (&old != &wanted || requoted_.contains(&wanted)) {
            return false;
        }
        if (old.has_anchor) {
            anchors_[&old] = &wanted;
        }
        return true;
    }

    // Returns the anchor that the replacement inherits, with a space after it.
    std::string keep_anchor(const Member& old, const DocumentNode& wanted) {
        for (const TextSpan property : spelling_.properties_of(*old.node)) {
            if (!old.is_alias() && property.in(text_).starts_with('&')) {
                anchors_[old.node] = &wanted;
                return std::string(property.in(text_)) + " ";
            }
        }
        return "";
    }

    // `begin` is where the parent's content begins.
    BlockEntry locate(const DocumentNode& parent, const Member& member, std::size_t begin) const {
        const std::size_t column = begin - edits_.line_start(begin);
        if (&member != parent.written().data()) {
            begin = skip_blanks(Syntax::yaml, text_, (&member - 1)->value_span().end);
        }
        const bool is_item = parent.kind == Kind::list;
        return {begin,
                1 + (is_item ? begin : skip_blanks(Syntax::yaml, text_, member.key_span.end)),
                column, is_item};
    }

    void edit_block(const DocumentNode& old, const MemberPairs& pairs) {
        const std::size_t begin = spelling_.content_begin(old);
        const std::string indent(begin - edits_.line_start(begin), ' ');
        // After a dash, the first member has no line of its own, so its successor moves up.
        bool is_after_dash = !edits_.indent_before(begin);
        std::string leading;  // the new members that go there
        std::size_t insert_at = edits_.line_start(begin);
        for (const auto [before, after] : pairs) {
            if (before == nullptr) {
                const std::string lines = with_hanging_indent(
                    spelling_.lines({.kind = old.kind, .members = {*after}}, step_columns_),
                    indent);
                if (is_after_dash) {
                    leading += lines + indent;
                } else {
                    edits_.insert_lines(insert_at, indent + lines);
                }
            } else if (const BlockEntry entry = locate(old, *before, begin); after != nullptr) {
                if (std::exchange(is_after_dash, false)) {
                    // The comments above the successor move up with it.
                    const std::size_t end =
                        before == old.written().data()
                            ? begin
                            : text_.find_first_not_of(
                                  " \t\n", edits_.line_end((before - 1)->value_span().end));
                    edits_.replace(begin, end, leading);
                }
                learn_step(*before, entry);
                edit_entry(*before, *after->node, entry);
                insert_at = edits_.next_line(before->value_span().end);
            } else if (!is_after_dash) {
                edits_.remove_lines(entry.begin, before->value_span().end);
            }
        }
        if (is_after_dash) {
            edits_.replace(begin, old.span.end, leading.substr(0, leading.rfind('\n')));
        }
    }

    void edit_entry(const Member& old, const DocumentNode& wanted, const BlockEntry& entry) {
        if (needs_lines(old, wanted)) {
            note_copied_merge();
            replace_value(old, wanted, entry, {"", spelling_.lines(wanted, step_columns_)});
        } else if (!edit_in_place(old, wanted)) {
            replace_value(old, wanted, entry, spell(old, wanted));
        }
    }

    void learn_step(const Member& member, const BlockEntry& entry) {
        if (!entry.is_item && !member.is_alias() && member.node->is_folder() &&
            member.node->style == Style::block) {
            const std::size_t inner = spelling_.content_begin(*member.node);
            step_columns_ =
                std::clamp<std::size_t>(inner - edits_.line_start(inner) - entry.column, 2, 8);
        }
    }

    // The comment in the line of the key stays.
    void replace_value(const Member& old, const DocumentNode& wanted, const BlockEntry& entry,
                       const BlockValue& value) {
        const TextSpan span = old.value_span();
        std::size_t end = span.end;
        std::size_t column = entry.column + step_columns_;
        if (const std::size_t content = spelling_.content_begin(*old.node);
            !old.is_alias() && old.node->style == Style::block) {
            if (old.node->is_scalar()) {
                end = std::min(text_.find_first_of(" \t\n", content), end);
                const std::size_t first = text_.find_first_not_of(" \n", edits_.line_end(content));
                column = first < span.end ? first - edits_.line_start(first) : column;
            } else if (edits_.indent_before(content)) {
                end = content == span.begin ? entry.after_marker
                                            : spelling_.properties_of(*old.node).back().end;
            }
            if (edits_.line_end(end) < span.end) {
                edits_.remove_lines(old.node->is_scalar() ? edits_.next_line(end) : content,
                                    span.end);
            }
        }
        const std::string anchor = keep_anchor(old, wanted);
        const auto& [head, lines] = value;
        if (entry.is_item && head.empty() && anchor.empty() && wanted.tag == nullptr) {
            edits_.replace(entry.after_marker, end,
                           " " + with_hanging_indent(lines.substr(0, lines.size() - 1),
                                                     std::string(entry.column + 2, ' ')));
            return;
        }
        const std::string text = anchor + head;
        const bool keeps_gap = span.begin < end && !head.empty();
        edits_.replace(keeps_gap ? span.begin : entry.after_marker, end,
                       (keeps_gap || text.empty() ? "" : " ") +
                           text.substr(0, text.find_last_not_of(' ') + 1));
        const std::string indent(lines.empty() ? 0 : column, ' ');
        edits_.insert_lines(edits_.next_line(end), indent + with_hanging_indent(lines, indent));
    }

    BlockValue spell(const Member& old, const DocumentNode& wanted) const {
        if (!wanted.is_scalar()) {
            const bool prefers_brackets =
                wanted.style == Style::flow || (wanted.kind == Kind::list && !old.is_alias());
            if (wanted.members.empty() ||
                (prefers_brackets && spelling_.fits_in_brackets(wanted))) {
                return {spelling_.line(wanted), ""};
            }
            return {"", spelling_.lines(wanted, step_columns_)};
        }
        if (const std::string bytes = spelling_.bytes_of(wanted).value_or(""); !bytes.empty()) {
            const std::size_t end = bytes.find('\n');
            return {bytes.substr(0, end),
                    end == std::string::npos ? "" : bytes.substr(end + 1) + "\n"};
        }
        DocumentNode node = wanted;
        node.style = requoted_.contains(&wanted) ? Style::double_quoted : node.style;
        const std::string& text = node.text;
        if (node.style == Style::block && node.tag == nullptr &&
            text.find_first_not_of(" \t\n") == 0 && !text.ends_with("\n\n") &&
            has_only_printable(text, "\n\t")) {
            const bool can_stay_folded = !old.is_alias() && old.node->is_scalar() &&
                                         old.node->style == Style::block &&
                                         text.find('\n') >= text.size() - 1;
            const std::string head(
                1, can_stay_folded ? text_[spelling_.content_begin(*old.node)] : '|');
            return text.ends_with('\n') ? BlockValue{head, text}
                                        : BlockValue{head + "-", text + "\n"};
        }
        const std::string line = block_yaml(node);
        return {line.substr(0, line.find('\n')), ""};
    }

    std::string_view text_;
    const std::set<const DocumentNode*>& requoted_;
    const YamlSpelling spelling_;
    std::vector<const Member*> path_;  // the lists and tables that are being edited
    std::set<std::string> copied_merges_;
    Document owner_;
    Anchors anchors_;
    bool is_in_list_ = false;
    std::size_t step_columns_ = 2;  // the indentation of the last table within its parent
};

}  // namespace

std::set<std::string> edit_yaml(const DocumentNode& old, const DocumentNode& wanted,
                                const std::set<const DocumentNode*>& requoted, TextEdits& edits) {
    YamlEditor editor(edits, requoted);
    editor.edit_value({.node = &old}, wanted);
    return editor.take_copied_merges();
}

}  // namespace cairn::client::exporting
