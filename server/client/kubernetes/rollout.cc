#include "server/client/kubernetes/rollout.h"

#include <algorithm>
#include <functional>
#include <optional>

#include <spdlog/fmt/fmt.h>

namespace cairn::client {

RolloutMembers rollout_members(const Json& view, const PodRange& pods) {
    RolloutMembers members;
    for (const Json& json : member_of(view, "members")) {
        RolloutMember& member = members.emplace_back();
        member.id = number_of(json, "id");
        member.is_pod = string_of(json, "raft").find("." + pods.domain + ":") != std::string::npos;
        member.leaves = member.is_pod &&
                        (member.id < pods.first_id || member.id - pods.first_id >= pods.replicas);
        member.votes = string_of(json, "role") == "voter";
        member.is_reachable = string_of(json, "state") != "unreachable";
        // A member that this command can't reach has no version, so the leader's view decides.
        const bool is_ready = string_of(json, "version").empty()
                                  ? string_of(json, "state") == "follower"
                                  : member_of(json, "ready") == true;
        member.is_healthy = member.votes && member.is_reachable && is_ready &&
                            member_of(json, "catching_up") != true;
    }
    return members;
}

// A removed member rejoins if it restarts before its pod is deleted, so the members that stay must
// be a majority of the present voters.
std::optional<std::string> objection_to_removal(const RolloutMembers& members) {
    const auto voters = std::ranges::count_if(members, &RolloutMember::votes);
    const auto remaining = std::ranges::count_if(
        members, [](const RolloutMember& member) { return member.is_healthy && !member.leaves; });
    if (2 * remaining > voters || std::ranges::none_of(members, &RolloutMember::leaves)) {
        return std::nullopt;
    }
    return fmt::format(
        "Without the nodes that leave, only {} of {} voters would run. Repair the others, or "
        "remove fewer.",
        remaining, voters);
}

// Kubernetes restarts the pods from the highest number down, whatever the state of the lower ones.
// It waits until each is ready, so a broken pod is repaired before the next one stops.
std::optional<std::string> objection_to_restart(RolloutMembers members) {
    std::erase_if(members, [](const RolloutMember& member) {
        return member.leaves || (!member.is_pod && !member.votes);
    });
    std::ranges::sort(members, std::greater(), &RolloutMember::id);
    for (RolloutMember& member : members) {
        const auto broken = std::ranges::find(members, false, &RolloutMember::is_healthy);
        const auto others = std::ranges::count_if(members, &RolloutMember::is_healthy) - 1;
        if (member.is_pod && member.is_healthy && broken != members.end() &&
            2 * others <= std::ssize(members)) {
            return fmt::format(
                "Kubernetes would restart node {0} while node {1} is not ready, which stops the "
                "cluster. Repair node {1} first, or follow \"Upgrade while a pod is broken\" in "
                "the manual.",
                member.id, broken->id);
        }
        member.is_healthy = member.is_healthy || member.is_pod;
    }
    return std::nullopt;
}

}  // namespace cairn::client
