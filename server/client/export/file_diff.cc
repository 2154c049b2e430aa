#include "server/client/export/file_diff.h"

#include <algorithm>

#include "server/client/terminal/secrets.h"

namespace cairn::client::exporting {
namespace {

// A list is one value, and only its JSON shows which of its items are `secrets`.
void add_scalars(const DocumentNode& node, const std::vector<std::string_view>& secrets,
                 std::vector<SecretRange>& ranges) {
    constexpr std::size_t compared_max = 100;
    const auto overlaps = [&node](std::string_view secret) {
        return secret.find(node.text) != std::string_view::npos ||
               node.text.find(secret) != std::string::npos ||
               secret.find('\\') != std::string_view::npos;
    };
    if (node.is_scalar() && !node.text.empty() &&
        (secrets.size() > compared_max || std::ranges::any_of(secrets, overlaps))) {
        ranges.push_back({node.span.begin, node.span.end});
    }
    for (const Member& member : node.members) {
        add_scalars(*member.node, secrets, ranges);
    }
}

SecretText secrets_of(const ParsedFile& file, const std::string& prefix, const SecretNames& known) {
    // This also covers comments.
    SecretText text{file.text(), find_passwords(file.text())};
    for (const Entry& entry : file.entries()) {
        std::vector<std::string_view> secrets;
        for (const auto [begin, end] : find_secrets(prefix + entry.name, entry.value)) {
            secrets.push_back(std::string_view(entry.value).substr(begin, end - begin));
        }
        if (!entry.value.empty() && known.contains(entry.name)) {
            secrets.emplace_back(entry.value);
        }
        if (entry.node != nullptr) {
            add_scalars(*entry.node, secrets, text.ranges);
        } else if (!secrets.empty()) {
            text.ranges.push_back({entry.value_span.begin, entry.value_span.end});
        }
    }
    return text;
}

}  // namespace

std::string file_diff(const ParsedFile& before, const ParsedFile& after, const std::string& prefix,
                      SecretNames known) {
    // The export may write out an alias of a secret under another name.
    std::set<const DocumentNode*> hidden;
    for (const Entry& entry : before.entries()) {
        if (hidden.contains(entry.node)) {
            known.insert(entry.name);
        } else if (entry.node != nullptr && is_secret(prefix + entry.name, entry.value)) {
            hidden.insert(entry.node);
        }
    }
    return masked_diff(secrets_of(before, prefix, known), secrets_of(after, prefix, known));
}

}  // namespace cairn::client::exporting
