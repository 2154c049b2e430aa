#include "server/settings/initial_cluster.h"

#include <algorithm>
#include <charconv>
#include <system_error>
#include <utility>

#include "server/base/optional_whitespace.h"
#include "server/base/printable.h"

namespace cairn::server {
namespace {

Expected<InitialMember> parse_member(std::string_view text) {
    const std::size_t equals = text.find('=');
    if (equals == std::string_view::npos) {
        return parse_error(text.empty() ? "the list has an empty entry"
                                        : in_quotes(text) + " is not ID=HOST:PORT");
    }
    const Expected<std::uint64_t> id = parse_node_id(text.substr(0, equals));
    if (!id) {
        return id.error();
    }
    Expected<Address> raft = parse_address(text.substr(equals + 1), PortZero::refused);
    if (!raft) {
        return raft.error();
    }
    return InitialMember{*id, *std::move(raft)};
}

Expected<> check_whole_list(const InitialCluster& members) {
    if (members.size() > initial_members_max) {
        return parse_error("the list has more than " + std::to_string(initial_members_max) +
                           " nodes");
    }
    for (std::size_t i = 0; i < members.size(); ++i) {
        const InitialMember& member = members[i];
        if (i > 0 && members[i - 1].id == member.id) {
            return parse_error("id " + std::to_string(member.id) + " is in the list twice");
        }
        if (members.size() > 1 && member.raft.is_wildcard()) {
            return parse_error("other nodes can't connect to " + in_quotes(member.raft.text()) +
                               "; use a host name or IP address of node " +
                               std::to_string(member.id));
        }
        for (std::size_t j = 0; j < i; ++j) {
            if (members[j].raft == member.raft) {
                return parse_error("nodes " + std::to_string(members[j].id) + " and " +
                                   std::to_string(member.id) + " have the same address " +
                                   in_quotes(member.raft.text()));
            }
        }
    }
    return {};
}

}  // namespace

Expected<std::uint64_t> parse_node_id(std::string_view text) {
    std::uint64_t id = 0;
    const char* end = text.data() + text.size();
    const std::from_chars_result read = std::from_chars(text.data(), end, id);
    if (text.empty() || read.ec != std::errc() || read.ptr != end || id < 1 || id > node_id_max) {
        return parse_error(in_quotes(text) + " is not a node id; use a whole number from 1 to " +
                           std::to_string(node_id_max));
    }
    return id;
}

Expected<InitialCluster> parse_initial_cluster(std::string_view text) {
    InitialCluster members;
    std::string_view rest = text;
    while (true) {
        const std::size_t comma = rest.find(',');
        Expected<InitialMember> member = parse_member(trim(rest.substr(0, comma)));
        if (!member) {
            return member.error();
        }
        members.push_back(*std::move(member));
        // One too many is enough to refuse the list.
        if (comma == std::string_view::npos || members.size() > initial_members_max) {
            break;
        }
        rest.remove_prefix(comma + 1);
    }
    std::ranges::sort(members, {}, &InitialMember::id);
    if (const Expected<> checked = check_whole_list(members); !checked) {
        return checked.error();
    }
    return members;
}

std::string initial_cluster_text(const InitialCluster& members) {
    std::string text;
    for (const InitialMember& member : members) {
        if (!text.empty()) {
            text += ',';
        }
        text += std::to_string(member.id) + "=" + member.raft.text();
    }
    return text;
}

bool has_member(const InitialCluster& members, std::uint64_t id) {
    return std::ranges::find(members, id, &InitialMember::id) != members.end();
}

bool have_common_member(const InitialCluster& a, const InitialCluster& b) {
    return std::ranges::find_first_of(a, b) != a.end();
}

std::uint64_t cluster_id_of(const InitialCluster& members) {
    return cluster_id_of(initial_cluster_text(members));
}

std::uint64_t cluster_id_of(std::string_view text) {
    // FNV-1a over the text, then MurmurHash3's finalizer, so that one changed digit changes all
    // bits. Data directories hold the result: it can never change.
    std::uint64_t hash = 0xcbf29ce484222325U;
    for (const char c : text) {
        hash ^= static_cast<unsigned char>(c);
        hash *= 0x100000001b3U;
    }
    hash ^= hash >> 33U;
    hash *= 0xff51afd7ed558ccdU;
    hash ^= hash >> 33U;
    hash *= 0xc4ceb9fe1a85ec53U;
    hash ^= hash >> 33U;
    return hash == 0 ? 1 : hash;
}

}  // namespace cairn::server
