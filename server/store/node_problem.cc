#include "server/store/node_problem.h"

#include <algorithm>

#include "server/base/enum_table.h"

namespace cairn::server {
namespace {

struct ProblemTexts {
    ProblemKind kind;
    std::string_view name;
    std::string_view usual_detail;
    std::string_view advice;
};

constexpr ProblemTexts problem_texts[] = {
    {ProblemKind::cluster_mismatch, "cluster_mismatch",
     "The data of this node doesn't belong to the cluster of the other nodes.",
     "See \"Deleted, copied and restored data directories\" in the manual."},
    {ProblemKind::store_damaged, "store_damaged", "The data of a store on this node is damaged.",
     "Check the disk, and start the other members if they are down."},
    {ProblemKind::catching_up, "catching_up", "This node is still catching up.", ""},
    {ProblemKind::disk_full, "disk_full", "The disk is full.",
     "Free some space or enlarge the disk; the node continues without a restart."},
    {ProblemKind::disk_stalled, "disk_stalled", "The disk is stalled.",
     "Check the disk and the kernel log."},
    {ProblemKind::store_suspended, "store_suspended", "The store is suspended.", ""},
    {ProblemKind::admin_token_revoked, "admin_token_revoked",
     "The token in --admin-token-file was revoked, and this node knows no other. Write a new token "
     "into the file, or remove the option, and restart this node.",
     "To get a new token, run cairn token create NAME --admin on another node."},
    {ProblemKind::no_leader, "no_leader", "There is no leader, or it can't be reached.",
     "Start the members that are down, and check that the nodes reach each other's Raft ports."},
    {ProblemKind::audit_log_failed, "audit_log_failed", "The audit log can't be written.",
     "Free some space or fix the disk of --audit-log. Until then, this node refuses writes, "
     "backups and administrative requests."},
    {ProblemKind::only_in_memory, "only_in_memory",
     "This node can't repair its files, and only its memory has the data.",
     "Don't stop it. Free some space or fix its disk. Until then, save the data on another disk "
     "with: cairn backup FILE --consistency local --endpoint THIS_NODE"},
    {ProblemKind::disk_failing, "disk_failing",
     "The disk is failing: this node can't write snapshots or repair its files.",
     "Its log names the cause, such as a nearly full disk or wrong permissions."},
    {ProblemKind::certificate_expired, "certificate_expired",
     "A certificate or CA of this node has expired, or isn't valid yet.",
     "Check the clock, and follow \"Renew certificates\" in the manual."},
    {ProblemKind::certificate_expiring, "certificate_expiring",
     "A certificate or CA of this node expires within 21 days.",
     "Follow \"Renew certificates\" in the manual; the log of the node names the file."},
    {ProblemKind::member_unreachable, "member_unreachable",
     "This node and another member can't reach each other.",
     "Start that member, or check the network and the certificates between the two."},
    {ProblemKind::store_no_leader, "store_no_leader", "This node knows no leader of a store.",
     "Find the store with cairn store list, and read the logs of the nodes."},
    {ProblemKind::history_short, "history_short",
     "This node lacks the space for the recent history of a store.",
     "Enlarge its disk or raise --history-bytes."},
    {ProblemKind::behind, "behind", "This node lags behind the leader.", ""},
    {ProblemKind::old_data, "old_data",
     "The data is from an earlier release, and isn't served until its cluster version has risen.",
     "Start all members with this release. If the others run the last release, you can run cairn "
     "upgrade finish instead."},
    {ProblemKind::issuer_no_keys, "issuer_no_keys",
     "This node has no usable keys for the JWTs of an issuer.",
     "Check that the node can reach the issuer; its log names the cause."},
};
static_assert(is_indexed_by(problem_texts, &ProblemTexts::kind, problem_kind_count));

const ProblemTexts& texts_of(ProblemKind kind) {
    return problem_texts[static_cast<std::size_t>(kind)];
}

std::uint64_t bit_of(ProblemKind kind) {
    return std::uint64_t{1} << static_cast<unsigned>(kind);
}

}  // namespace

std::string_view name_of(ProblemKind kind) {
    return texts_of(kind).name;
}

std::string_view usual_detail_of(ProblemKind kind) {
    return texts_of(kind).usual_detail;
}

std::string_view advice_for(ProblemKind kind) {
    return texts_of(kind).advice;
}

NodeProblems NodeProblems::of_kind_bits(std::uint64_t bits) {
    NodeProblems problems;
    for (const ProblemTexts& texts : problem_texts) {
        if ((bits & bit_of(texts.kind)) != 0) {
            problems.add_warning(texts.kind);
        }
    }
    return problems;
}

void NodeProblems::add(NodeProblem problem) {
    if (problem.detail.empty()) {
        problem.detail = texts_of(problem.kind).usual_detail;
    }
    if (!has(problem.kind)) {
        problems_.push_back(std::move(problem));
    }
}

const NodeProblem* NodeProblems::find(ProblemKind kind) const {
    const auto found = std::ranges::find(problems_, kind, &NodeProblem::kind);
    return found == problems_.end() ? nullptr : &*found;
}

const NodeProblem* NodeProblems::first_unready() const {
    const auto found = std::ranges::find_if(problems_, &NodeProblem::makes_unready);
    return found == problems_.end() ? nullptr : &*found;
}

std::uint64_t NodeProblems::kind_bits() const {
    std::uint64_t bits = 0;
    for (const NodeProblem& problem : problems_) {
        bits |= bit_of(problem.kind);
    }
    return bits;
}

}  // namespace cairn::server
