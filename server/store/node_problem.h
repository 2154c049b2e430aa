// What can be wrong with a node. server/node/node_health.h makes the list, which readiness,
// admission, the status and the metrics read.
//
// Plain values and pure functions, for any thread. Every client may read the texts, so they have no
// paths, and nothing about other clients.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::server {

// Nodes send these numbers to each other, so add new kinds at the end.
enum class ProblemKind : std::uint8_t {
    cluster_mismatch,
    store_damaged,
    catching_up,
    disk_full,
    disk_stalled,
    store_suspended,
    admin_token_revoked,
    no_leader,
    audit_log_failed,
    only_in_memory,
    disk_failing,
    certificate_expired,
    certificate_expiring,
    member_unreachable,
    store_no_leader,
    history_short,
    behind,
    old_data,
    issuer_no_keys,
};

inline constexpr std::size_t problem_kind_count =
    static_cast<std::size_t>(ProblemKind::issuer_no_keys) + 1;

// The log and the list of problems warn this long before a certificate expires.
inline constexpr std::int64_t certificate_warning_s = std::int64_t{21} * 86'400;

struct NodeProblem {
    ProblemKind kind = ProblemKind::no_leader;
    std::string detail;
    bool makes_unready = false;  // otherwise it is a warning
};

std::string_view name_of(ProblemKind kind);
std::string_view usual_detail_of(ProblemKind kind);
// Returns what an operator must do. It is empty if the problem is intended, or passes without help.
std::string_view advice_for(ProblemKind kind);

// Has at most one problem of each kind, in the order in which they were added.
class NodeProblems {
 public:
    // Returns the problems of kind_bits(), with their usual details. It ignores unknown bits.
    static NodeProblems of_kind_bits(std::uint64_t bits);

    // Both keep an earlier problem of the same kind. An empty `detail` means the kind's usual one.
    void add_unready(ProblemKind kind, std::string detail = {}) {
        add({kind, std::move(detail), true});
    }
    void add_warning(ProblemKind kind, std::string detail = {}) {
        add({kind, std::move(detail), false});
    }
    void add(NodeProblem problem);

    const std::vector<NodeProblem>& all() const { return problems_; }
    // Both return null if there is none.
    const NodeProblem* find(ProblemKind kind) const;
    const NodeProblem* first_unready() const;
    bool has(ProblemKind kind) const { return find(kind) != nullptr; }
    std::uint64_t kind_bits() const;

 private:
    std::vector<NodeProblem> problems_;
};

}  // namespace cairn::server
