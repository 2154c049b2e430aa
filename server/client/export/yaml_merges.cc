#include "server/client/export/yaml_merges.h"

#include <algorithm>

#include "server/client/export/same_meaning.h"

namespace cairn::client::exporting {
namespace {

struct MergeRevision {
    // Returns what the table of `source` must contain.
    const DocumentNode& revise_source(const Member& source) {
        DocumentNode& copy = owner.own(*source.node);
        std::erase_if(copy.members,
                      [&](const Member& member) { return !wanted.contains(member.key); });
        const DocumentNode* result = &copy;
        const auto anchor = source.is_alias() ? anchors.find(source.node) : anchors.end();
        if (is_in_list) {
            for (Member& member : copy.members) {
                member.node =
                    supplied.contains(member.key) ? member.node : wanted.at(member.key)->node;
            }
        } else if (anchor != anchors.end() && anchor->second->kind == Kind::table &&
                   std::ranges::equal(in_reading_order(copy), in_reading_order(*anchor->second), {},
                                      &Member::key, &Member::key)) {
            result = anchor->second;
        }
        supplied.merge(members_by_key(*result));
        return *result;
    }

    const DocumentNode& revise_sources(const Member& merge_key) {
        if (merge_key.node->kind == Kind::table) {
            return revise_source(merge_key);
        }
        DocumentNode& list = owner.own(*merge_key.node);
        std::uint32_t position = 0;
        for (Member& source : list.members) {
            source.node = &revise_source(source);
            source.origin = ++position;
        }
        return list;
    }

    const MembersByKey wanted;
    const Anchors& anchors;
    bool is_in_list;
    Document& owner;
    MembersByKey supplied;  // what the table gets without new keys
};

}  // namespace

MemberPairs pair_written_members(const DocumentNode& old, const DocumentNode& wanted,
                                 const Anchors& anchors, bool is_in_list, Document& owner) {
    if (old.unmerged == nullptr) {
        return pair_members(old, wanted);
    }
    MergeRevision revision{members_by_key(wanted), anchors, is_in_list, owner, {}};
    MemberPairs pairs;
    for (const Member& member : old.written()) {
        const auto kept =
            member.is_merge_key ? revision.wanted.end() : revision.wanted.find(member.key);
        pairs.push_back({&member, kept == revision.wanted.end() ? nullptr : kept->second});
        if (kept != revision.wanted.end()) {
            revision.supplied.insert(*kept);
        }
    }
    // The last merge key takes precedence.
    std::vector<Member>& merge_keys = owner.own(*old.unmerged).members;
    for (std::size_t i = merge_keys.size(); i-- > 0;) {
        if (Member& key = merge_keys[i]; key.is_merge_key) {
            key.node = &revision.revise_sources(key);
            pairs[i].wanted =
                key.node->members.empty() && !pairs[i].old->node->members.empty() ? nullptr : &key;
        }
    }
    for (const Member& member : wanted.members) {
        const auto supplied = revision.supplied.find(member.key);
        if (supplied == revision.supplied.end() ||
            (supplied->second->node != member.node &&
             !have_same_meaning(Syntax::yaml, *member.node, *supplied->second->node))) {
            pairs.push_back({nullptr, &member});
        }
    }
    return pairs;
}

}  // namespace cairn::client::exporting
