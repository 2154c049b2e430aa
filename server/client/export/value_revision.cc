#include "server/client/export/value_revision.h"

#include <algorithm>
#include <cctype>
#include <iterator>
#include <utility>

#include "server/client/documents/setting.h"
#include "server/client/export/value_types.h"

namespace cairn::client::exporting {
namespace {

// The items of a list as JSON, and how often each is still to come.
class ItemCursor {
 public:
    explicit ItemCursor(const DocumentNode& list) {
        for (const Member& item : list.members) {
            ++counts_[items_.emplace_back(compact_json(*item.node))];
        }
    }

    std::size_t position() const { return position_; }
    std::size_t remaining() const { return items_.size() - position_; }
    // Returns an empty text beyond the end.
    std::string peek(std::size_t ahead = 0) const {
        return ahead < remaining() ? items_[position_ + ahead] : "";
    }
    std::size_t count_of(const std::string& item) { return counts_[item]; }
    void advance() { --counts_[items_[position_++]]; }

 private:
    std::vector<std::string> items_;
    std::map<std::string, std::size_t> counts_;
    std::size_t position_ = 0;
};

class ValueRevision {
 public:
    ValueRevision(Syntax syntax, Document& owner) : syntax_(syntax), owner_(owner) {}

    const DocumentNode& node_for(const DocumentNode& old, std::string_view bytes, bool as_string) {
        if (is_quoted_string(syntax_, old)) {
            const std::string_view text = setting_text(bytes);
            return string_like(
                old, std::string(text.empty() || old.text.ends_with('\n') ? bytes : text));
        }
        const DocumentNode& fresh = read_setting(bytes, owner_, as_string);
        if (fresh.is_scalar()) {
            return as_string && type_of(syntax_, old) != ValueType::string
                       ? fresh
                       : scalar_like(old, fresh);
        }
        remember_parts("", old);
        return revise_part("", &old, fresh);
    }

 private:
    const DocumentNode& string_like(const DocumentNode& old, std::string text) {
        const bool keeps_tag =
            old.tag != nullptr && std::ranges::all_of(text, [](unsigned char letter) {
                // Parsers refuse !!binary with anything but base64.
                return std::isalnum(letter) != 0 || letter == '+' || letter == '/' ||
                       letter == '=' || letter == '\n';
            });
        return owner_.own({.kind = Kind::string,
                           .style = old.style == Style::plain && has_implicit_type(text)
                                        ? Style::double_quoted
                                        : old.style,
                           .text = std::move(text),
                           .tag = keeps_tag ? old.tag : nullptr});
    }

    // `fresh` has the type that it would get without a template.
    const DocumentNode& scalar_like(const DocumentNode& old, const DocumentNode& fresh) {
        if (fresh.kind != Kind::string) {
            return owner_.own(fresh);
        }
        if (std::optional<DocumentNode> typed = with_type_of(syntax_, old, fresh.text)) {
            return owner_.own(*std::move(typed));
        }
        // Quotes that YAML doesn't need would keep a mistyped number a string for good.
        const bool keeps_style =
            type_of(syntax_, old) == ValueType::string ||
            (syntax_ == Syntax::yaml && old.style == Style::plain && old.tag == nullptr);
        return keeps_style ? string_like(old, fresh.text) : owner_.own(fresh);
    }

    void remember_parts(const std::string& key, const DocumentNode& node) {
        parts_.emplace(std::pair(key, compact_json(node)), &node);
        for (const Member& member : node.members) {
            remember_parts(node.kind == Kind::list ? key : member.key, *member.node);
        }
    }

    // `key` is the nearest one above the part. `old` is null for a part that has a new position.
    const DocumentNode& revise_part(const std::string& key, const DocumentNode* old,
                                    const DocumentNode& fresh) {
        if (old != nullptr && are_same_json(*old, fresh)) {
            return *old;
        }
        if (old == nullptr || old->kind != fresh.kind ||
            (fresh.kind == Kind::table && is_reordered(*old, fresh))) {
            if (const auto known = parts_.find({key, compact_json(fresh)}); known != parts_.end()) {
                DocumentNode& copy = owner_.own(*known->second);
                copy.style = copy.is_scalar() ? copy.style : Style::any;
                return copy;
            }
            old = &owner_.own({.kind = fresh.kind});
        }
        if (fresh.is_scalar()) {
            return scalar_like(*old, fresh);
        }
        DocumentNode& revised = owner_.own(*old);
        revised.members =
            fresh.kind == Kind::list ? revise_items(key, *old, fresh) : revise_members(*old, fresh);
        return revised;
    }

    // In TOML, the syntax decides where tables go, so an earlier export may have moved them.
    bool is_reordered(const DocumentNode& old, const DocumentNode& fresh) const {
        const MembersByKey before = members_by_key(old);
        const Member* last = old.members.data();
        return std::ranges::any_of(fresh.members, [&](const Member& member) {
            const auto found = before.find(member.key);
            if (found == before.end()) {
                return false;
            }
            const DocumentNode& node = *found->second->node;
            const bool has_position =
                syntax_ != Syntax::toml || node.is_scalar() || node.style != Style::block;
            return has_position && std::exchange(last, found->second) > found->second;
        });
    }

    std::vector<Member> revise_members(const DocumentNode& old, const DocumentNode& fresh) {
        const MembersByKey before = members_by_key(old);
        std::vector<Member> members;
        for (const Member& member : fresh.members) {
            const auto found = before.find(member.key);
            Member& revised =
                members.emplace_back(found == before.end() ? Member{member.key} : *found->second);
            revised.node = &revise_part(member.key, revised.node, *member.node);
        }
        // The editors need the old members in their old order; see is_reordered().
        std::vector<std::pair<const Member*, Member*>> kept;
        for (Member& member : members) {
            if (const auto found = before.find(member.key); found != before.end()) {
                kept.emplace_back(found->second, &member);
            }
        }
        if (std::ranges::is_sorted(kept)) {
            return members;
        }
        std::ranges::sort(kept);
        std::vector<Member> ordered;
        std::ranges::transform(kept, std::back_inserter(ordered),
                               [](const auto& pair) { return *pair.second; });
        std::ranges::copy_if(members, std::back_inserter(ordered),
                             [&](const Member& member) { return !before.contains(member.key); });
        return ordered;
    }

    // Matches equal items in one pass. An item that is gone and one that is new count as a change.
    std::vector<Member> revise_items(const std::string& key, const DocumentNode& old,
                                     const DocumentNode& fresh) {
        ItemCursor before(old);
        ItemCursor after(fresh);
        std::vector<Member> items;
        while (after.remaining() > 0) {
            const std::string was = before.peek();
            const std::string is = after.peek();
            const bool is_gone = before.count_of(was) > after.count_of(was);
            const bool is_new = after.count_of(is) > before.count_of(is);
            const bool is_pair = was == is || (is_gone && is_new);
            if (!is_pair && (is_gone || (!is_new && before.peek(1) == is))) {
                before.advance();
                continue;
            }
            Member& item = items.emplace_back();
            item.node = &revise_part(key, is_pair ? old.members[before.position()].node : nullptr,
                                     *fresh.members[after.position()].node);
            after.advance();
            if (is_pair) {
                before.advance();
                item.origin = static_cast<std::uint32_t>(before.position());
            }
        }
        return items;
    }

    Syntax syntax_;
    Document& owner_;
    // The parts of the old list by their key and JSON, so that a moved False stays a boolean.
    std::map<std::pair<std::string, std::string>, const DocumentNode*> parts_;
};

}  // namespace

const DocumentNode& revise_value(Syntax syntax, const DocumentNode& old, std::string_view bytes,
                                 bool as_string, Document& owner) {
    return ValueRevision(syntax, owner).node_for(old, bytes, as_string);
}

}  // namespace cairn::client::exporting
