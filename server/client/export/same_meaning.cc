#include "server/client/export/same_meaning.h"

#include <algorithm>
#include <utility>

#include "server/client/documents/setting.h"

namespace cairn::client::exporting {
namespace {

bool have_same_toml_members(const DocumentNode& wanted, const DocumentNode& found) {
    const MembersByKey others = members_by_key(found);
    const Member* last = found.members.data();
    return std::ranges::all_of(wanted.members, [&](const Member& member) {
        const auto other = others.find(member.key);
        const bool has_position = member.node->is_scalar() && member.node->style != Style::any;
        return other != others.end() &&
               have_same_meaning(Syntax::toml, *member.node, *other->second->node) &&
               (!has_position || std::exchange(last, other->second) <= other->second);
    });
}

}  // namespace

bool have_same_meaning(Syntax syntax, const DocumentNode& wanted, const DocumentNode& found,
                       std::set<const DocumentNode*>* other_texts) {
    const auto tag_of = [](const DocumentNode& node) {
        return std::string_view(node.tag == nullptr ? "" : node.tag);
    };
    if (wanted.kind != found.kind || wanted.members.size() != found.members.size() ||
        tag_of(wanted) != tag_of(found) ||
        is_implicitly_typed(wanted) != is_implicitly_typed(found)) {
        return false;
    }
    if (wanted.kind == Kind::string && wanted.text != found.text && other_texts != nullptr) {
        other_texts->insert(&wanted);
        return true;
    }
    if (wanted.is_scalar()) {
        // The reader of TOML respells a number such as 1.50 or 0xA0.
        return wanted.kind == Kind::null || wanted.text == found.text ||
               (syntax == Syntax::toml && found.style == Style::plain &&
                read_toml_literal(wanted.text) == found.text);
    }
    if (syntax == Syntax::toml && wanted.kind == Kind::table) {
        return have_same_toml_members(wanted, found);
    }
    return std::ranges::equal(
        in_reading_order(wanted), in_reading_order(found), [&](const Member* a, const Member* b) {
            return a->key == b->key &&
                   (a->is_key_plain == b->is_key_plain || !has_implicit_type(a->key)) &&
                   have_same_meaning(syntax, *a->node, *b->node, other_texts);
        });
}

}  // namespace cairn::client::exporting
