#include "server/store/token_keeper.h"

#include <utility>

#include <spdlog/spdlog.h>

#include "fsm/command.h"
#include "server/base/printable.h"

namespace cairn::server {

namespace {

constexpr std::int64_t operator_retry_ns = 1'000'000'000;

// Returns 0 if the log has none.
raft::Index last_change_of_tokens(const raft::Log& log) {
    for (raft::Index index = log.last_index(); index >= log.first_index(); --index) {
        const raft::Entry& entry = log.at(index);
        if (entry.kind == raft::EntryKind::command && fsm::changes_tokens(entry.payload.view())) {
            return index;
        }
    }
    return 0;
}

// Whether a write failed only because its leader was missing or replaced. A frozen store drops
// writes too, but sets an error.
bool needs_next_leader(const Request& write) {
    return write.failure == Failure::no_leader || write.failure == Failure::interrupted ||
           (write.failure == Failure::dropped && write.error.empty());
}

}  // namespace

TokenKeeper::TokenKeeper(const raft::Core& core, const StoreState& state,
                         std::optional<fsm::Token> operator_token, bool needs_tokens,
                         bool accepts_plain_peers,
                         std::function<void(AnyRequest, ReplyChannel&)> submit)
    : core_(core),
      state_(state),
      operator_token_(std::move(operator_token)),
      needs_tokens_(needs_tokens),
      submit_(std::move(submit)),
      needed_index_(core.needs_copy() ? UINT64_MAX : last_change_of_tokens(core.log())),
      owes_peer_warning_(accepts_plain_peers) {
    on_applied();
}

void TokenKeeper::on_confirmed() {
    needed_index_ = 0;
    on_applied();
}

void TokenKeeper::tick(std::int64_t steady_ns) {
    if (!are_known() && core_.leader_id() != 0 && !std::exchange(is_confirming_, true)) {
        auto read = std::make_shared<Asked<ConfirmTokens>>(ConfirmTokens{});
        read->on_done = [this] { is_confirming_ = false; };
        submit_(std::move(read), own_requests_);
    }
    maybe_create_operator_token(steady_ns);
}

void TokenKeeper::on_applied(std::string_view command) {
    changed_index_ =
        fsm::changes_tokens(command) ? state_.summary().applied_index() : changed_index_;
    static const fsm::SharedTokens unknown;
    const fsm::SharedTokens& tokens = state_.summary().tokens();
    // After a restore without tokens, a revoked one in the file must not leave the cluster open.
    const bool is_open =
        !tokens->requires_credentials() && (needs_tokens_ || is_operator_token_revoked());
    const fsm::SharedTokens& visible = are_known() && !is_open ? tokens : unknown;
    if (visible != visible_) {  // saves counting references for each entry
        visible_ = visible;
        if (visible && visible->users().is_enabled() && std::exchange(owes_peer_warning_, false)) {
            spdlog::warn(
                "authentication is enabled, but --raft accepts connections without TLS: anybody "
                "who reaches that port can read and change all data; set --peer-cert, --peer-key "
                "and --peer-ca, and don't use --insecure");
        }
    }
}

bool TokenKeeper::is_operator_token_revoked() const {
    return operator_token_ && (state_.summary().tokens()->is_revoked(operator_token_->id) ||
                               state_.summary().early_revocations().contains(operator_token_->id));
}

bool TokenKeeper::awaits_operator_token() const {
    return operator_token_ && !has_tried_creation_ &&
           state_.summary().tokens()->find(operator_token_->id) == nullptr &&
           !is_operator_token_revoked();
}

void TokenKeeper::maybe_create_operator_token(std::int64_t steady_ns) {
    if (!operator_token_ || state_.summary().version() < fsm::oldest_served_version ||
        !are_known() || is_creating_token_ || steady_ns < create_token_after_ns_) {
        return;
    }
    const fsm::Token* const existing = state_.summary().tokens()->find(operator_token_->id);
    if (existing != nullptr && existing->is_permanent_admin() && existing->is_from_file) {
        return;
    }
    create_token_after_ns_ = steady_ns + operator_retry_ns;
    if (is_operator_token_revoked()) {
        if (!std::exchange(has_reported_revocation_, true)) {
            spdlog::warn(
                "--admin-token-file: the token {} was revoked and is ignored; remove the option, "
                "or write a new token into the file and restart this node",
                hexadecimal(operator_token_->id));
        }
        return;
    }
    is_creating_token_ = true;
    Write query;
    fsm::encode_operator_token(*operator_token_, query.command);
    auto write = std::make_shared<Asked<Write>>(std::move(query));
    write->on_done = [this, &answered = *write] {
        is_creating_token_ = false;
        has_tried_creation_ = has_tried_creation_ || !needs_next_leader(answered);
        if (answered.failure == Failure::none && answered.answer.output.status == fsm::Status::ok) {
            spdlog::info("--admin-token-file: added the token {}",
                         hexadecimal(operator_token_->id));
        }
    };
    submit_(std::move(write), own_requests_);
}

bool TokenKeeper::allows(fsm::TokenId sender, fsm::Access access) const {
    const fsm::TokenTable& tokens = *state_.summary().tokens();
    const fsm::Token* const token = tokens.find(sender);
    return tokens.trusts(sender) || (token != nullptr && token->allows(access));
}

}  // namespace cairn::server
