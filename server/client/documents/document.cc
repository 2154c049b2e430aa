#include "server/client/documents/document.h"

#include <algorithm>
#include <utility>

#include <boost/algorithm/string/case_conv.hpp>

#include "fsm/text.h"
#include "server/base/machine.h"
#include "server/client/documents/odd_spaces.h"

namespace cairn::client {
namespace {

// The user can't see such a cause. A parser may notice it only in the next line.
void mention_odd_space(std::string_view text, DocumentError& error) {
    std::string mention;
    for (std::uint64_t line = 1; line <= error.line && !text.empty(); ++line) {
        const std::string_view content = text.substr(0, text.find('\n'));
        if (const auto name = line + 1 >= error.line ? first_odd_space(content) : std::nullopt) {
            mention = "; line " + std::to_string(line) + " has " + *name +
                      ", which doesn't count as a space";
        }
        text.remove_prefix(std::min(content.size() + 1, text.size()));
    }
    if (!error.text.contains("(U+")) {
        error.text += mention;
    }
}

}  // namespace

std::string extension_of(std::string_view path) {
    const std::string_view file = path.substr(path.rfind('/') + 1);
    return boost::to_lower_copy(std::string(file.substr(std::min(file.rfind('.'), file.size()))));
}

std::optional<Syntax> syntax_of_extension(std::string_view extension) {
    if (extension == ".yaml" || extension == ".yml") {
        return Syntax::yaml;
    }
    if (extension == ".toml") {
        return Syntax::toml;
    }
    return extension == ".json" ? std::optional(Syntax::json) : std::nullopt;
}

std::size_t document_bytes_max() {
    // Two bytes of a list can become two nodes: one in our tree and one in the library's.
    constexpr std::size_t growth_max = 128;
    static const std::size_t bytes = server::usable_memory_bytes() / growth_max;
    return std::min<std::size_t>(bytes, INT32_MAX);  // for TextSpan
}

DocumentError too_deep_error(std::uint64_t line) {
    return {
        line,
        "the settings are nested more than " + std::to_string(document_depth_max) + " levels deep",
        false};
}

std::uint64_t line_at(std::string_view text, std::size_t offset) {
    return 1 + static_cast<std::uint64_t>(std::ranges::count(text.substr(0, offset), '\n'));
}

std::size_t skip_blanks(Syntax syntax, std::string_view text, std::size_t at) {
    while ((at = text.find_first_not_of(" \t\r\n", at)) != std::string_view::npos) {
        if (text.substr(at).starts_with(syntax == Syntax::json ? "//" : "#")) {
            at = text.find_first_of("\r\n", at);
        } else if (syntax == Syntax::json && text.substr(at).starts_with("/*")) {
            at = std::min(text.find("*/", at + 2), text.size()) + 2;
        } else {
            return at;
        }
    }
    return text.size();
}

std::vector<const DocumentNode::Member*> in_reading_order(const DocumentNode& node) {
    std::vector<const DocumentNode::Member*> members;
    members.reserve(node.members.size());
    for (const DocumentNode::Member& member : node.members) {
        members.push_back(&member);
    }
    if (node.unmerged != nullptr) {
        std::ranges::sort(
            members, {}, [](const auto* member) { return std::pair(member->merged_rank, member); });
    }
    return members;
}

MembersByKey members_by_key(const DocumentNode& table) {
    MembersByKey members;
    for (const DocumentNode::Member& member : table.members) {
        members.emplace(member.key, &member);
    }
    return members;
}

DocumentNode::Member& Document::add_key(std::string key, std::uint64_t line) {
    static const DocumentNode null;
    open_.back()->members.push_back({std::move(key), line, &null});
    return open_.back()->members.back();
}

DocumentNode& Document::add(DocumentNode::Kind kind, std::string text) {
    DocumentNode& node = own({.kind = kind, .text = std::move(text)});
    if (open_.empty()) {
        roots_.push_back(&node);
    } else {
        add_alias(node);
    }
    if (kind == DocumentNode::Kind::list || kind == DocumentNode::Kind::table) {
        open_.push_back(&node);
    }
    return node;
}

DocumentNode::Member& Document::add_alias(const DocumentNode& node) {
    DocumentNode& parent = *open_.back();
    if (parent.kind == DocumentNode::Kind::list) {
        parent.members.emplace_back();
    }
    parent.members.back().node = &node;
    return parent.members.back();
}

DocumentNode& Document::close() {
    DocumentNode& node = *open_.back();
    open_.pop_back();
    return node;
}

std::optional<DocumentError> parse_document(Syntax syntax, std::string_view text,
                                            Document* document) {
    constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
    while (text.starts_with(byte_order_mark)) {
        text.remove_prefix(byte_order_mark.size());
    }
    if (const std::size_t end = std::min(fsm::valid_utf8_prefix(text), text.find('\0'));
        end < text.size()) {
        return DocumentError{line_at(text, end),
                             text.contains('\0')
                                 ? "this is not UTF-8 text, but binary or UTF-16 without a byte "
                                   "order mark; save the file as UTF-8"
                                 : "this is not UTF-8 text; save the file as UTF-8"};
    }
    std::optional<DocumentError> error =
        syntax == Syntax::json   ? parse_json_document(text, document)
        : syntax == Syntax::yaml ? parse_yaml_document(text, document)
                                 : parse_toml_document(text, document);
    if (error && error->is_invalid) {
        mention_odd_space(text, *error);
    }
    return error;
}

}  // namespace cairn::client
