#include "server/client/export/tree_builder.h"

#include <algorithm>
#include <utility>

#include "fsm/text.h"
#include "server/client/export/value_revision.h"

namespace cairn::client::exporting {
namespace {

bool has_null(const DocumentNode& node) {
    return node.kind == Kind::null || std::ranges::any_of(node.members, [](const Member& each) {
               return has_null(*each.node);
           });
}

// Adds the folder of each table, and returns the number of settings.
std::size_t list_folders(const DocumentNode& table, const std::string& folder,
                         std::vector<std::string>& folders) {
    folders.push_back(folder);
    std::size_t count = 0;
    for (const Member& member : table.members) {
        count += member.node->is_folder()
                     ? list_folders(*member.node, folder + member.key + "/", folders)
                     : 1;
    }
    return count;
}

// If a table has keys such as /api or text/html, a new key follows their example.
class SlashedKeys {
 public:
    explicit SlashedKeys(const DocumentNode& table) {
        for (const Member& member : table.members) {
            is_flat_ = is_flat_ && !member.node->is_folder();
            if (member.key.contains('/')) {
                exist_ = true;
                if (member.node->is_folder()) {
                    inner_.merge(members_by_key(*member.node));
                }
            }
        }
    }

    bool exist() const { return exist_; }

    // Whether the examples show where the key at the start of `rest` ends.
    bool explain(std::string_view rest) const {
        const std::size_t end = end_of_key(rest, 0);
        return is_flat_ || (end != std::string_view::npos && is_inner_key(rest, end));
    }

    // Returns the offset of the slash after the key that begins at `begin`, or npos.
    std::size_t end_of_key(std::string_view name, std::size_t begin) const {
        if (!exist_) {
            return name.find('/', begin);
        }
        std::size_t last = std::string_view::npos;
        for (std::size_t end = begin;
             !inner_.empty() && (end = name.find('/', end + 1)) != std::string_view::npos;) {
            last = end;
            if (is_inner_key(name, end)) {
                break;
            }
        }
        return last;
    }

 private:
    bool is_inner_key(std::string_view name, std::size_t slash) const {
        return inner_.contains(name.substr(slash + 1, name.find('/', slash + 1) - slash - 1));
    }

    bool exist_ = false;
    bool is_flat_ = true;  // the table has no inner tables
    MembersByKey inner_;
};

}  // namespace

void TreeBuilder::refuse(const std::string& name, const std::string& cause) const {
    throw Failure(server::in_quotes(prefix_ + name) + " " + cause);
}

const DocumentNode& TreeBuilder::leaf(const std::string& name, const StoredValue& value,
                                      const DocumentNode* old, std::size_t depth) {
    if (!fsm::is_valid_utf8(name) || !fsm::is_valid_utf8(value.bytes)) {
        refuse(name, "is not UTF-8 text; use --dir for such values");
    }
    const DocumentNode& node =
        revise_value(syntax_, old, value, document_depth_max - depth, owner_);
    if (syntax_ == Syntax::toml && has_null(node)) {
        refuse(name, "is a list with null, which TOML doesn't have");
    }
    return node;
}

// `additions` are sorted, so a value comes before a folder of the same name.
std::vector<Member> TreeBuilder::new_members(const DocumentNode& table, const std::string& folder,
                                             const Additions& additions, std::size_t depth) {
    const SlashedKeys slashed(table);
    const MembersByKey old = members_by_key(table);
    const bool is_below_slash = static_cast<std::size_t>(std::ranges::count(folder, '/')) >= depth;
    DocumentNode top;
    std::map<std::string_view, DocumentNode*> tables;  // by name; null for a value
    for (const Values::value_type* const value : additions) {
        const std::string_view name = value->first;
        DocumentNode* parent = &top;
        std::size_t level = depth;
        std::size_t begin = folder.size();
        for (std::size_t end = slashed.end_of_key(name, begin); end != std::string_view::npos;
             end = name.find('/', begin)) {
            if (level++ == document_depth_max) {
                refuse(value->first, "has too many folders in its name");
            }
            const auto [inner, is_new] = tables.emplace(name.substr(0, end), nullptr);
            if (is_new) {
                inner->second = &owner_.own({.kind = Kind::table});
                parent->members.push_back(
                    {.key = std::string(name.substr(begin, end - begin)), .node = inner->second});
            } else if (inner->second == nullptr) {
                refuse(std::string(inner->first),
                       "is both a value and a folder; rename or delete one of them, or use a "
                       "--template that has the keys");
            }
            parent = inner->second;
            begin = end + 1;
        }
        const std::string_view rest = name.substr(folder.size());
        const bool is_in_doubt =
            slashed.exist() ? rest.contains('/') && !slashed.explain(rest)
                            : rest.starts_with('/') || rest.contains(is_below_slash ? "/" : "//");
        if (is_in_doubt) {
            refuse(value->first,
                   "has a slash that may be part of a key; use a template that has the key");
        }
        tables.emplace_hint(tables.end(), name, nullptr);
        // A value with a JSON map takes the place of the table that an earlier export made of it.
        const auto same = parent == &top ? old.find(rest) : old.end();
        const bool replaces_table = same != old.end() && same->second->node->is_folder();
        parent->members.push_back(
            {.key = std::string(name.substr(begin)),
             .node = &leaf(value->first, value->second,
                           replaces_table ? same->second->node : nullptr, level)});
    }
    return std::move(top.members);
}

const DocumentNode& TreeBuilder::build(const Values& values) {
    Additions all;
    all.reserve(values.size());
    for (const Values::value_type& value : values) {
        all.push_back(&value);
    }
    return owner_.own({.kind = Kind::table, .members = new_members({}, "", all, 1)});
}

// A new setting goes into the deepest table that its name leads to.
void TreeBuilder::assign_additions(const ParsedFile& file, const Changes& changes) {
    const std::vector<const DocumentNode*>& roots = file.document().roots();
    std::vector<std::vector<std::string>> folders(roots.size());
    std::map<std::size_t, std::size_t> roots_by_ordinal;
    for (std::size_t i = 0, ordinal = 0; i < roots.size(); ++i) {
        if (roots[i]->is_folder()) {
            roots_by_ordinal[ordinal] = i;
            ordinal += list_folders(*roots[i], "", folders[i]);
        }
    }
    std::map<std::string_view, std::size_t> roots_by_folder;
    for (const importing::EntryRange document : changes.documents) {
        const std::size_t root = roots_by_ordinal.at(document.first);
        for (const std::string& folder : folders[root]) {
            roots_by_folder.emplace(folder, root);
        }
    }
    roots_by_folder.emplace("", 0);  // for a file without settings
    for (const Values::value_type& value : changes.added) {
        std::string_view folder = value.first;
        folder = folder.substr(0, folder.rfind('/') + 1);
        while (!roots_by_folder.contains(folder)) {
            folder = folder.substr(0, folder.substr(0, folder.size() - 1).rfind('/') + 1);
        }
        additions_[{roots_by_folder.at(folder), std::string(folder)}].push_back(&value);
    }
}

// This visits the settings in the order of their ordinals.
const DocumentNode* TreeBuilder::revise_table(const DocumentNode& table, const std::string& folder,
                                              const Changes& changes, std::size_t depth) {
    std::vector<Member> members = table.members;
    for (Member& member : members) {
        if (member.node->is_folder()) {
            member.node = revise_table(*member.node, folder + member.key + "/", changes, depth + 1);
            // An empty table would be a value of its own.
            member.node = member.node->is_folder() ? member.node : nullptr;
        } else if (const std::size_t ordinal = ordinal_++; changes.removed.contains(ordinal)) {
            member.node = nullptr;
        } else if (const auto update = changes.updated.find(ordinal);
                   update != changes.updated.end()) {
            member.node = &leaf(folder + member.key, update->second, member.node, depth);
        }
    }
    if (const auto additions = additions_.extract({root_, folder})) {
        const MembersByKey old = members_by_key(table);
        for (Member& added : new_members(table, folder, additions.mapped(), depth)) {
            const auto same = old.find(added.key);
            if (same == old.end()) {
                members.push_back(std::move(added));
            } else if (std::exchange(
                           members[static_cast<std::size_t>(same->second - table.members.data())]
                               .node,
                           added.node) != nullptr) {
                refuse(folder + added.key,
                       "is both a value and a folder; rename or delete one of them");
            }
        }
    }
    if (std::ranges::equal(members, table.members, {}, &Member::node, &Member::node)) {
        return &table;
    }
    std::erase_if(members, [](const Member& member) { return member.node == nullptr; });
    DocumentNode& revised = owner_.own(table);
    revised.members = std::move(members);
    return &revised;
}

std::vector<const DocumentNode*> TreeBuilder::revise(const ParsedFile& file,
                                                     const Changes& changes) {
    std::vector<const DocumentNode*> roots = file.document().roots();
    if (roots.empty()) {
        return {&build(changes.added)};
    }
    assign_additions(file, changes);
    for (; root_ < roots.size(); ++root_) {
        roots[root_] = revise_table(*roots[root_], "", changes, 1);
    }
    return roots;
}

}  // namespace cairn::client::exporting
