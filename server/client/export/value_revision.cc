#include "server/client/export/value_revision.h"

#include <algorithm>
#include <cctype>
#include <iterator>
#include <utility>

#include "server/client/documents/literals.h"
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

    const DocumentNode& node_for(const DocumentNode* old, const StoredValue& value,
                                 std::size_t depth_max) {
        const DocumentNode& fresh = read(value, depth_max);
        if (old == nullptr) {
            return respelled(fresh);
        }
        if (value.type == fsm::ValueType::other && has_bare_exponent(*old)) {
            if (auto typed = with_type_of(syntax_, *old, std::string(setting_text(value.bytes)))) {
                return owner_.own(*std::move(typed));
            }
        }
        if (fresh.is_scalar()) {
            const bool is_same =
                are_same_json(*old, fresh) && type_of(syntax_, *old) == type_of(syntax_, fresh);
            return is_same ? *old : scalar_like(*old, fresh);
        }
        remember_parts("", *old);
        return revise_part("", old, fresh);
    }

 private:
    const DocumentNode& read(const StoredValue& value, std::size_t depth_max) {
        if (value.type == fsm::ValueType::string) {
            return owner_.own({.kind = Kind::string, .text = value.bytes});
        }
        const DocumentNode& untyped = read_setting(value.bytes, owner_, false, depth_max);
        if (value.type == fsm::ValueType::unknown || untyped.kind != Kind::string) {
            return untyped;
        }
        if (const DocumentNode* const map = parse_nested_value(value.bytes, owner_, depth_max)) {
            return *map;
        }
        std::optional<DocumentNode> literal = literal_in(syntax_, untyped.text);
        return literal ? owner_.own(*std::move(literal)) : untyped;
    }

    // Only YAML 1.2 reads 1234e56 as a number. A file with that spelling may mean a commit's hash,
    // which another spelling would destroy.
    bool has_bare_exponent(const DocumentNode& node) {
        return node.is_scalar() && respelled(node).text != node.text;
    }

    // A JSON list can have a number such as 1e3, which YAML 1.1 would read as a string.
    const DocumentNode& respelled(const DocumentNode& node) {
        if (syntax_ != Syntax::yaml || node.is_scalar()) {
            const bool has_exponent = syntax_ == Syntax::yaml &&
                                      type_of(syntax_, node) == NodeType::number &&
                                      node.text.find_first_of("eE") != std::string::npos;
            return has_exponent ? owner_.own(literal_in(syntax_, node.text).value_or(node)) : node;
        }
        DocumentNode& copy = owner_.own(node);
        for (Member& member : copy.members) {
            member.node = &respelled(*member.node);
        }
        return copy;
    }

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

    // Returns `fresh`, with its own type, in the style of `old`.
    const DocumentNode& scalar_like(const DocumentNode& old, const DocumentNode& fresh) {
        if (type_of(syntax_, fresh) != NodeType::string) {
            return respelled(fresh);
        }
        const bool keeps_style =
            type_of(syntax_, old) == NodeType::string ||
            (syntax_ == Syntax::yaml && old.style == Style::plain && old.tag == nullptr);
        return keeps_style ? string_like(old, fresh.text) : fresh;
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
            // The JSON of a list has strings for items such as False or a date, but not for 5.
            std::optional<DocumentNode> typed = with_type_of(syntax_, *old, fresh.text);
            return typed && typed->kind == Kind::string && fresh.kind == Kind::string
                       ? owner_.own(*std::move(typed))
                       : scalar_like(*old, fresh);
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

const DocumentNode& revise_value(Syntax syntax, const DocumentNode* old, const StoredValue& value,
                                 std::size_t depth_max, Document& owner) {
    return ValueRevision(syntax, owner).node_for(old, value, depth_max);
}

}  // namespace cairn::client::exporting
