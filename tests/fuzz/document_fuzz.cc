// Files of JSON, YAML and TOML: their libraries, and the tree that `cairn import` builds from them.
#include <string>
#include <string_view>
#include <vector>

#include "server/client/documents/document.h"
#include "tests/fuzz/fuzz.h"

namespace cairn::fuzz {
namespace {

void check_depth(const client::DocumentNode& node, std::size_t depth) {
    require(depth <= client::document_depth_max, "the depth is limited, also through aliases");
    for (const client::DocumentNode::Member& member : node.members) {
        check_depth(*member.node, depth + 1);
    }
}

}  // namespace

void run_input(std::string_view input) {
    for (const auto syntax : {client::Syntax::json, client::Syntax::yaml, client::Syntax::toml}) {
        client::Document document;
        const bool is_imported = !parse_document(syntax, input, &document);
        const bool is_valid = !parse_document(syntax, input, nullptr);
        require(is_valid || !is_imported, "a file that can be imported gets no warning");
        if (is_imported && document.root() != nullptr) {
            check_depth(*document.root(), 0);
        }
    }
}

std::vector<std::string> seed_inputs() {
    return {
        "// a\n{\"a\":{\"b\":[1.10,-0,null,\"\\u00e9\"]},\"c\":{}}",
        "---\na: &a {x: &b 1, y: !!str ~}\n*b : |\n  é\nc:\n  <<: [*a, {z: 2}]\n  d:\n  - "
        "*a\n...\n",
        "a.b = [1_0, 0xf, 1e3, inf, {c = 'é'}] # d\n[[e.\"f\"]]\ng = \"\"\"\\\n h\\u00e9\"\"\"\n"
        "[i]\nj = 1979-05-27T07:32:00.5+01:00\nk = true\n",
    };
}

}  // namespace cairn::fuzz
