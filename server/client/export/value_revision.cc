#include "server/client/export/value_revision.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "server/base/flag_text.h"
#include "server/client/documents/setting.h"

namespace cairn::client::exporting {
namespace {

// Returns "9.9" for 1.10, and "09" for 0644, whose zero makes it octal.
std::string number_shape(std::string_view text) {
    text.remove_prefix(text.starts_with('-') ? 1 : 0);
    const bool is_hex = text.starts_with("0x");
    std::string shape =
        text.starts_with('0') && text.find_first_of(".:") == std::string_view::npos && text != "0"
            ? "0"
            : "";
    for (const char letter : text) {
        const auto byte = static_cast<unsigned char>(letter);
        if (letter != '_' && (is_hex ? std::isxdigit(byte) : std::isdigit(byte)) == 0) {
            shape += letter;
        } else if (!shape.ends_with('9')) {
            shape += '9';
        }
    }
    return shape;
}

// Whether `text` without quotes would have the type of `old`, which isn't a string.
bool has_same_type(const std::string& old, const std::string& text) {
    if (is_yaml_boolean(old)) {
        // YAML 1.2 reads yes and no as strings, so they replace only each other.
        return server::flag_switch(text).has_value() ||
               (is_yaml_boolean(text) && !server::flag_switch(old).has_value());
    }
    const std::string shape = number_shape(text);
    // A long integer loses digits in some programs, unless the template shows that they take one.
    return has_implicit_type(text) && shape == number_shape(old) &&
           (shape != "9" || !is_stable_number(old));
}

// Returns the scalar that `text` is without quotes, if `sync` would store the same text for it.
std::optional<DocumentNode> unquoted(Syntax syntax, const std::string& text) {
    Document probe;
    // libyaml doesn't check dates, but other parsers refuse a file with an impossible one.
    const bool is_bad_date =
        text.find('-') == 4 && parse_document(Syntax::toml, "a=" + text, nullptr);
    if (is_bad_date ||
        parse_document(syntax, syntax == Syntax::toml ? "a=" + text : "{\"a\": " + text + "}",
                       &probe)) {
        return std::nullopt;
    }
    const DocumentNode& node = *probe.root()->members.front().node;
    return node.text == text && node.kind != Kind::null ? std::optional(node) : std::nullopt;
}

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

    const DocumentNode& revise(const DocumentNode& old, std::string_view bytes, bool as_string) {
        if (is_string(old)) {
            const std::string_view text = setting_text(bytes);
            return string_like(
                old, std::string(text.empty() || old.text.ends_with('\n') ? bytes : text));
        }
        const DocumentNode& fresh = read_setting(bytes, owner_, as_string);
        if (fresh.is_scalar()) {
            return as_string ? fresh : typed_like(old, fresh);
        }
        remember_parts("", old);
        return revise_part("", &old, fresh);
    }

 private:
    bool is_string(const DocumentNode& node) const {
        const std::string_view tag = node.tag == nullptr ? "str" : node.tag;
        return node.kind == Kind::string && (tag == "str" || tag == "binary") &&
               (syntax_ == Syntax::toml ? node.style != Style::plain : !is_implicitly_typed(node));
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

    // The dashboard turns True into False, which must not become a string.
    const DocumentNode& typed_like(const DocumentNode& old, const DocumentNode& fresh) {
        std::optional<DocumentNode> node;
        if (fresh.kind == Kind::string && old.is_scalar() && old.kind != Kind::null &&
            has_same_type(old.text, fresh.text)) {
            node = unquoted(syntax_, fresh.text);
        }
        return node ? owner_.own(*std::move(node)) : fresh;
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
            return fresh.kind != Kind::string ? fresh
                   : is_string(*old)          ? string_like(*old, fresh.text)
                                              : typed_like(*old, fresh);
        }
        DocumentNode& revised = owner_.own(*old);
        revised.members =
            fresh.kind == Kind::list ? revise_items(key, *old, fresh) : revise_members(*old, fresh);
        return revised;
    }

    static bool is_reordered(const DocumentNode& old, const DocumentNode& fresh) {
        const MembersByKey before = members_by_key(old);
        const Member* last = old.members.data();
        return std::ranges::any_of(fresh.members, [&](const Member& member) {
            const auto found = before.find(member.key);
            return found != before.end() && std::exchange(last, found->second) > found->second;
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
        return members;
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
    return ValueRevision(syntax, owner).revise(old, bytes, as_string);
}

}  // namespace cairn::client::exporting
