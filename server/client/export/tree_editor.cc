#include "server/client/export/tree_editor.h"

#include <algorithm>

#include "server/client/documents/document_writer.h"

namespace cairn::client::exporting {

bool is_revision(const DocumentNode& old, const DocumentNode& wanted) {
    return !old.is_scalar() && old.kind == wanted.kind && wanted.style != Style::any;
}

MemberPairs pair_members(const DocumentNode& old, const DocumentNode& wanted) {
    const MembersByKey keys =
        old.kind == Kind::table && &old != &wanted ? members_by_key(old) : MembersByKey();
    MemberPairs pairs;
    const Member* next = old.members.data();
    const auto remove_until = [&](const Member* end) {
        for (; next < end; ++next) {
            pairs.push_back({next, nullptr});
        }
    };
    for (const Member& member : wanted.members) {
        const auto same_key = keys.find(member.key);
        const Member* const origin = &old == &wanted          ? &member
                                     : member.origin != 0     ? &old.members.at(member.origin - 1)
                                     : same_key != keys.end() ? same_key->second
                                                              : nullptr;
        if (origin != nullptr) {
            remove_until(origin);
            ++next;
        }
        pairs.push_back({origin, &member});
    }
    remove_until(old.members.data() + old.members.size());
    return pairs;
}

bool FlowEditor::can_edit_flow(const DocumentNode& old, const DocumentNode& wanted) const {
    if (old.style != Style::flow || !is_revision(old, wanted)) {
        return false;
    }
    const std::string_view text = old.span.in(edits_.text());
    if (old.members.empty() || wanted.members.empty()) {
        return &old == &wanted ||
               (text.contains('\n') && text.contains(syntax_ == Syntax::json ? '/' : '#'));
    }
    // These members have no brackets of their own: [a: 1] in YAML, and {a.b = 1} in TOML.
    return (&old == &wanted || old.written().back().value_span().end < old.span.end) &&
           (syntax_ != Syntax::toml || std::ranges::none_of(old.members, [](const Member& member) {
                return member.node->is_folder() && member.node->style == Style::block;
            }));
}

FlowEditor::Item FlowEditor::locate(const DocumentNode& parent, const Member& member) const {
    const std::string_view text = edits_.text();
    const TextSpan value = member.value_span();
    Item item{parent.kind == Kind::table ? member.key_span.begin : value.begin, value.end, {}, {}};
    if (const std::size_t next = skip_blanks(syntax_, text, item.end);
        text.substr(next).starts_with(',')) {
        item.comma = next;
    }
    std::size_t after = edits_.skip_spaces(item.comma ? *item.comma + 1 : item.end);
    if (text.substr(after).starts_with("/*")) {
        const std::size_t end = text.find("*/", after + 2) + 2;
        after = text.substr(0, end).find('\n', after) == std::string_view::npos
                    ? edits_.skip_spaces(end)
                    : after;
    }
    if (const std::string_view rest = text.substr(after);
        rest.starts_with('\n') || rest.starts_with('#') || rest.starts_with("//")) {
        item.indent = edits_.indent_before(item.begin);
    }
    return item;
}

std::string FlowEditor::line_of(const DocumentNode& node) const {
    return inline_text(syntax_, node);
}

std::string FlowEditor::value_text(const DocumentNode& node,
                                   std::optional<std::string_view> indent) const {
    return syntax_ == Syntax::json && indent && node.is_folder()
               ? with_hanging_indent(indented_json(node, step_.empty() ? "  " : step_), *indent)
               : line_of(node);
}

std::string FlowEditor::member_text(const DocumentNode& parent, const Member& member,
                                    std::optional<std::string_view> indent) const {
    return (parent.kind == Kind::list
                ? ""
                : key_text(syntax_, member) + (syntax_ == Syntax::toml ? " = " : ": ")) +
           value_text(*member.node, indent);
}

void FlowEditor::remove(const Item& item, bool is_at_end) {
    if (item.indent) {
        edits_.remove_lines(item.begin, item.comma.value_or(item.end));
        return;
    }
    const std::size_t after_previous =
        edits_.text().substr(0, item.begin).find_last_not_of(' ') + 1;
    edits_.replace(is_at_end && !edits_.indent_before(item.begin) ? after_previous : item.begin,
                   item.end, "");
    if (item.comma) {
        edits_.replace(*item.comma, edits_.skip_spaces(*item.comma + 1), "");
    }
}

void FlowEditor::edit_flow(const DocumentNode& old, const MemberPairs& pairs) {
    const std::vector<Member>& written = old.written();
    const bool has_final_comma = !written.empty() && locate(old, written.back()).comma;
    auto wanted_left =
        std::ranges::count_if(pairs, [](const MemberPair& pair) { return pair.wanted != nullptr; });
    auto kept_left = std::ranges::count_if(pairs, [](const MemberPair& pair) {
        return pair.wanted != nullptr && pair.old != nullptr;
    });
    // New members follow the last kept one. Until there is one, they go before the first.
    Item anchor =
        written.empty() ? Item{old.span.end - 1, 0, {}, {}} : locate(old, written.front());
    bool follows_anchor = false;
    step_ = step_.empty() ? anchor.indent.value_or("") : step_;
    for (const auto [before, after] : pairs) {
        if (after == nullptr) {
            remove(locate(old, *before), follows_anchor && kept_left == 0);
            continue;
        }
        const bool is_followed = --wanted_left > 0;
        if (before != nullptr) {
            edit_value(*before, *after->node);
            anchor = locate(old, *before);
            follows_anchor = true;
            const bool needs_comma =
                --kept_left > 0 || has_final_comma || (anchor.indent && is_followed);
            if (needs_comma && !anchor.comma) {
                edits_.insert(anchor.end, ",");
            } else if (!needs_comma && anchor.comma) {
                edits_.replace(*anchor.comma, *anchor.comma + 1, "");
            }
        } else if (const std::string text = member_text(old, *after, anchor.indent);
                   anchor.indent) {
            edits_.insert_lines(follows_anchor ? edits_.next_line(anchor.comma.value_or(anchor.end))
                                               : edits_.line_start(anchor.begin),
                                std::string(*anchor.indent) + text +
                                    (is_followed || has_final_comma ? ",\n" : "\n"));
        } else if (follows_anchor) {
            edits_.insert(anchor.end, ", " + text);
        } else {
            edits_.insert(anchor.begin, is_followed ? text + ", " : text);
        }
    }
}

void FlowEditor::edit_value(const Member& old, const DocumentNode& wanted) {
    if (old.node == &wanted) {
        return;
    }
    if (can_edit_flow(*old.node, wanted)) {
        edit_flow(*old.node, pair_members(*old.node, wanted));
        return;
    }
    const TextSpan span = old.value_span();
    edits_.replace(
        span.begin, span.end,
        value_text(wanted,
                   edits_.indent_before(old.key_span.end != 0 ? old.key_span.begin : span.begin)));
}

void edit_json(const DocumentNode& old, const DocumentNode& wanted, TextEdits& edits) {
    FlowEditor(Syntax::json, edits).edit_value({.node = &old}, wanted);
}

}  // namespace cairn::client::exporting
