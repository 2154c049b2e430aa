#include "server/client/export/file_diff.h"

#include <algorithm>
#include <map>
#include <utility>

#include "server/client/terminal/secrets.h"

namespace cairn::client::exporting {
namespace {

class SecretFinder {
 public:
    // It also hides the scalars that have one of the texts `copies`, and passwords in comments.
    SecretFinder(const ParsedFile& file, std::set<std::string_view> copies)
        : text_{file.text(), find_passwords(file.text())}, copies_(std::move(copies)) {}

    void add(const Entry& entry, const std::string& prefix, const SecretNames& known) {
        std::vector<std::string_view> secrets;
        for (const auto [begin, end] : find_secrets(prefix + entry.name, entry.value)) {
            secrets.push_back(std::string_view(entry.value).substr(begin, end - begin));
        }
        if (!entry.value.empty() && known.contains(entry.name)) {
            secrets.emplace_back(entry.value);
        }
        if (entry.node != nullptr) {
            add_parts(*entry.node, secrets, std::ranges::count(secrets, entry.value) > 0);
        } else if (!secrets.empty()) {
            hide(entry.value_span);
        }
    }

    const SecretText& text() const { return text_; }

    // YAML's aliases give these secrets other names, under which the export may write them out.
    std::set<std::string_view> shared_texts() const {
        std::set<std::string_view> texts;
        for (const DocumentNode* const node : hidden_) {
            if (uses_.at(node) > 1) {
                texts.insert(node->text);
            }
        }
        return texts;
    }

 private:
    void hide(TextSpan span) { text_.ranges.push_back({span.begin, span.end}); }

    // A list is one value, and only its JSON shows which of its items are `secrets`.
    void add_parts(const DocumentNode& node, const std::vector<std::string_view>& secrets,
                   bool hides_keys) {
        constexpr std::size_t compared_max = 100;
        const auto overlaps = [&node](std::string_view secret) {
            return secret.contains(node.text) || node.text.contains(secret) ||
                   secret.contains('\\');
        };
        if (node.is_scalar() && !node.text.empty()) {
            ++uses_[&node];
            if (secrets.size() > compared_max || std::ranges::any_of(secrets, overlaps) ||
                copies_.contains(node.text)) {
                hidden_.insert(&node);
                hide(node.span);
            }
        }
        for (const Member& member : node.members) {
            if (hides_keys && !member.key.empty()) {
                hide(member.key_span);
            }
            add_parts(*member.node, secrets, hides_keys);
        }
    }

    SecretText text_;
    std::set<std::string_view> copies_;
    std::map<const DocumentNode*, std::size_t> uses_;
    std::set<const DocumentNode*> hidden_;
};

}  // namespace

std::string file_diff(const ParsedFile& before, const ParsedFile& after, const std::string& prefix,
                      const SecretNames& known) {
    const auto search = [&](const ParsedFile& file, std::set<std::string_view> copies) {
        SecretFinder finder(file, std::move(copies));
        for (const Entry& entry : file.entries()) {
            finder.add(entry, prefix, known);
        }
        return finder;
    };
    const SecretFinder old = search(before, {});
    return masked_diff(old.text(), search(after, old.shared_texts()).text());
}

}  // namespace cairn::client::exporting
