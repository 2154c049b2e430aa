#include "server/gateway/formats/precondition.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "server/base/optional_whitespace.h"

namespace cairn::server {
namespace {

// The index in a tag from set_entity_tag(); otherwise never_index.
fsm::Index index_of(std::string_view opaque) {
    if (opaque.empty() || opaque.front() == '0') {
        return never_index;
    }
    fsm::Index index = 0;
    const auto [end, error] = std::from_chars(opaque.data(), opaque.data() + opaque.size(), index);
    return error == std::errc() && end == opaque.data() + opaque.size() ? index : never_index;
}

// Removes one entity tag, or an index without quotes, from the front of `text`.
bool take_tag(std::string_view& text, EntityTag& tag) {
    if (const auto digits = text.substr(0, text.find_first_not_of("0123456789")); !digits.empty()) {
        tag.index = index_of(digits);
        text.remove_prefix(digits.size());
        return true;
    }
    tag.weak = text.starts_with("W/");
    text.remove_prefix(tag.weak ? 2 : 0);
    const auto end = text.find('"', 1);
    if (!text.starts_with('"') || end == std::string_view::npos) {
        return false;
    }
    const auto opaque = text.substr(1, end - 1);
    if (std::ranges::any_of(opaque, [](unsigned char c) { return c <= 0x20 || c == 0x7f; })) {
        return false;
    }
    tag.index = index_of(opaque);
    text.remove_prefix(end + 1);
    return true;
}

}  // namespace

Precondition parse_precondition(std::string_view field) {
    using Kind = Precondition::Kind;
    if (field.data() == nullptr || field == "*") {
        return {field == "*" ? Kind::any : Kind::absent};
    }
    // RFC 9110 §5.6.1: the list may have empty elements, but not only those.
    std::vector<EntityTag> tags;
    for (field = trim(field); !field.empty(); field = trim(field)) {
        if (field.starts_with(',')) {
            field.remove_prefix(1);
        } else if (!take_tag(field, tags.emplace_back()) ||
                   (!field.empty() && !trim(field).starts_with(','))) {
            return {Kind::malformed};
        }
    }
    return {tags.empty() ? Kind::malformed : Kind::tags, std::move(tags)};
}

bool Precondition::names(fsm::Index index) const {
    return kind == Kind::any ||
           (index != never_index && std::ranges::count(tags, index, &EntityTag::index) > 0);
}

fsm::Index Precondition::required_index() const {
    if (tags.empty()) {
        return 0;
    }
    return is_weak() ? never_index : tags.front().index;
}

}  // namespace cairn::server
