#include "server/gateway/formats/precondition.h"

#include <algorithm>
#include <charconv>

#include <boost/container/small_vector.hpp>

#include "server/base/optional_whitespace.h"

namespace cairn::server {
namespace {

struct Tag {
    fsm::Index index = never_index;
    bool weak = false;
};
using TagList = boost::container::small_vector<Tag, 1>;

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
bool take_tag(std::string_view& text, Tag& tag) {
    if (const auto digits = text.substr(0, text.find_first_not_of("0123456789")); !digits.empty()) {
        tag.index = index_of(digits);
        text.remove_prefix(digits.size());
        return true;
    }
    tag.weak = text.substr(0, 2) == "W/";
    if (tag.weak) {
        text.remove_prefix(2);
    }
    if (text.empty() || text.front() != '"') {
        return false;
    }
    const auto end = text.find('"', 1);
    if (end == std::string_view::npos) {
        return false;
    }
    const auto opaque = text.substr(1, end - 1);
    if (std::any_of(opaque.begin(), opaque.end(), [](char c) {
            const auto byte = static_cast<unsigned char>(c);
            return byte <= 0x20 || byte == 0x7f;
        })) {
        return false;
    }
    tag.index = index_of(opaque);
    text.remove_prefix(end + 1);
    return true;
}

// Returns no tags if the list is invalid. RFC 9110 §5.6.1: it may have empty elements, but not only
// those.
TagList parse_tag_list(std::string_view field) {
    TagList tags;
    for (field = trim(field); !field.empty(); field = trim(field)) {
        if (field.starts_with(',')) {
            field.remove_prefix(1);
        } else if (!take_tag(field, tags.emplace_back()) ||
                   (!field.empty() && !trim(field).starts_with(','))) {
            return {};
        }
    }
    return tags;
}

}  // namespace

IfMatch parse_if_match(std::string_view field) {
    if (field.data() == nullptr) {
        return {};
    }
    if (field == "*") {
        return {IfMatch::Kind::any, 0};
    }
    const TagList tags = parse_tag_list(field);
    if (tags.size() != 1) {
        return {tags.empty() ? IfMatch::Kind::malformed : IfMatch::Kind::several};
    }
    const Tag& tag = tags.front();
    IfMatch match{.kind = IfMatch::Kind::index, .is_weak = tag.weak};
    match.index = tag.weak ? never_index : tag.index;
    return match;
}

bool IfNoneMatch::names(fsm::Index index) const {
    return kind == Kind::any || (kind == Kind::tags &&
                                 std::find(indexes.begin(), indexes.end(), index) != indexes.end());
}

IfNoneMatch parse_if_none_match(std::string_view field) {
    using Kind = IfNoneMatch::Kind;
    if (field.data() == nullptr || field == "*") {
        return {.kind = field == "*" ? Kind::any : Kind::absent};
    }
    const TagList tags = parse_tag_list(field);
    IfNoneMatch match{.kind = tags.empty() ? Kind::malformed : Kind::tags};
    for (const Tag& tag : tags) {
        if (tag.index != never_index) {
            match.indexes.push_back(tag.index);
        }
    }
    return match;
}

}  // namespace cairn::server
