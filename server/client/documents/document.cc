#include "server/client/documents/document.h"

#include <algorithm>
#include <utility>

#include <boost/algorithm/string/case_conv.hpp>

#include "fsm/text.h"
#include "server/base/machine.h"

namespace cairn::client {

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
    return bytes;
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

void Document::add_key(std::string key, std::uint64_t line) {
    static const DocumentNode null;
    open_.back()->members.push_back({std::move(key), line, &null});
}

const DocumentNode& Document::add(DocumentNode::Kind kind, std::string text) {
    DocumentNode& node = nodes_.emplace_back(DocumentNode{kind, std::move(text)});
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

void Document::add_alias(const DocumentNode& node) {
    DocumentNode& parent = *open_.back();
    if (parent.kind == DocumentNode::Kind::list) {
        parent.members.emplace_back();
    }
    parent.members.back().node = &node;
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
        return DocumentError{line_at(text, end), "this is not UTF-8 text; save the file as UTF-8"};
    }
    return syntax == Syntax::json   ? parse_json_document(text, document)
           : syntax == Syntax::yaml ? parse_yaml_document(text, document)
                                    : parse_toml_document(text, document);
}

}  // namespace cairn::client
