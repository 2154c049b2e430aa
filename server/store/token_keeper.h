// Decides which access tokens of a store the gateways may rely on, and creates the operator's
// token.
//
// Owned by the replica, on the Raft thread. A token that was revoked before a restart must not work
// again. So the tokens are unknown until all their changes in the log are applied, or a
// linearizable read shows that the rest was never committed.
#pragma once

#include <functional>
#include <optional>

#include "raft/core/core.h"
#include "server/store/backend.h"
#include "server/store/next_turn.h"
#include "server/store/store_state.h"

namespace cairn::server {

class TokenKeeper {
 public:
    // `submit` passes a request to the replica. ReplicaOptions describes the three arguments
    // before it.
    TokenKeeper(const raft::Core& core, const StoreState& state,
                std::optional<fsm::Token> operator_token, bool needs_tokens,
                bool accepts_plain_peers, std::function<void(AnyRequest, ReplyChannel&)> submit);

    // After each entry, with its payload, and after a snapshot was installed.
    void on_applied(std::string_view command = {});
    // A linearizable read has been served.
    void on_confirmed();
    void tick(std::int64_t steady_ns);

    bool are_known() const { return state_.summary().applied_index() >= needed_index_; }
    // Null: nobody can be served yet.
    const fsm::SharedTokens& visible() const { return visible_; }
    // The last applied entry that a restart would have to wait for; 0: none.
    fsm::Index changed_index() const { return changed_index_; }
    bool allows(fsm::TokenId sender, fsm::Access access) const;
    bool may_administrate(fsm::TokenId sender) const { return allows(sender, fsm::Access::admin); }
    bool is_operator_token_revoked() const;
    // True while the operator's token is missing, also across changes of the leader. A refusal or
    // a timeout ends the wait, because the node can still serve the other tokens.
    bool awaits_operator_token() const;
    std::int64_t next_turn_ns() const { return next_turn::each_tick_if(!are_known()); }
    // At a start: whether the state or the log has tokens, or the data is still to be copied.
    bool may_exist() const {
        return !are_known() || state_.summary().tokens()->requires_credentials();
    }

 private:
    void maybe_create_operator_token(std::int64_t steady_ns);

    const raft::Core& core_;
    const StoreState& state_;
    const std::optional<fsm::Token> operator_token_;
    const bool needs_tokens_;
    std::function<void(AnyRequest, ReplyChannel&)> submit_;
    OwnRequests own_requests_;
    fsm::SharedTokens visible_;
    fsm::Index needed_index_;
    fsm::Index changed_index_ = 0;
    bool owes_peer_warning_;
    bool is_confirming_ = false;
    bool is_creating_token_ = false;
    bool has_tried_creation_ = false;
    bool has_reported_revocation_ = false;
    std::int64_t create_token_after_ns_ = 0;
};

}  // namespace cairn::server
