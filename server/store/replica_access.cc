// Replica: access tokens. What the gateways may rely on, and who may administrate the cluster.
#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "fsm/command.h"
#include "server/base/printable.h"
#include "server/store/replica.h"

namespace cairn::server {

namespace {

constexpr std::int64_t operator_retry_ns = 1'000'000'000;

// Whether the log can change them once more of it is applied.
bool changes_tokens(const raft::Log& log, raft::Index applied_index) {
    for (raft::Index index = std::max(log.first_index(), applied_index + 1);
         index <= log.last_index(); ++index) {
        const raft::Entry& entry = log.at(index);
        if (entry.kind == raft::EntryKind::command && fsm::changes_tokens(entry.payload.view())) {
            return true;
        }
    }
    return false;
}

}  // namespace

// A token that was revoked before a restart must not work again until the log is applied.
void Replica::recover_tokens() {
    const raft::Core& core = node_.core();
    const bool is_new = core.options().joined && core.log().last_index() == 0;
    knows_tokens_ = !is_new && !changes_tokens(core.log(), state_machine_.applied_index());
    note_tokens();
}

void Replica::note_tokens() {
    static const fsm::SharedTokens unknown;
    const fsm::SharedTokens& tokens = state_machine_.tokens();
    // After a restore without tokens, a revoked one in the file must not leave the cluster open.
    const bool is_open = tokens->empty() && (options_.needs_tokens || is_operator_token_revoked());
    const fsm::SharedTokens& visible = knows_tokens_ && !is_open ? tokens : unknown;
    if (visible != visible_tokens_) {  // saves counting references for each entry
        visible_tokens_ = visible;
    }
}

void Replica::confirm_tokens() {
    if (knows_tokens_ || is_confirming_tokens_ || stopped_ || node_.core().leader_id() == 0) {
        return;
    }
    is_confirming_tokens_ = true;
    auto read = std::make_shared<Asked<ConfirmTokens>>(ConfirmTokens{});
    read->on_done = [this] { is_confirming_tokens_ = false; };
    submit(std::move(read), own_requests_);
}

bool Replica::is_operator_token_revoked() const {
    return options_.operator_token &&
           (state_machine_.tokens()->is_revoked(options_.operator_token->id) ||
            state_machine_.early_revocations().contains(options_.operator_token->id));
}

bool Replica::revokes_operator_token(const Write& write) const {
    return options_.operator_token &&
           fsm::token_revoked_by(write.command) == options_.operator_token->id;
}

void Replica::maybe_create_operator_token() {
    if (!options_.operator_token || state_machine_.version() < fsm::tokens_version ||
        !knows_tokens_ || is_creating_token_ || stopped_ || steady_ns_ < create_token_after_ns_) {
        return;
    }
    const fsm::Token* const existing = state_machine_.tokens()->find(options_.operator_token->id);
    if (existing != nullptr && existing->is_permanent_admin() &&
        (existing->is_from_file || state_machine_.version() < fsm::strict_access_version)) {
        return;
    }
    create_token_after_ns_ = steady_ns_ + operator_retry_ns;
    if (is_operator_token_revoked()) {
        if (!std::exchange(has_reported_revocation_, true)) {
            spdlog::warn(
                "--admin-token-file: the token {} was revoked and is ignored; remove the option, "
                "or write a new token into the file and restart this node",
                hexadecimal(options_.operator_token->id));
        }
        return;
    }
    is_creating_token_ = true;
    Write query{.needed_version = fsm::tokens_version};
    fsm::encode_operator_token(*options_.operator_token, query.command);
    auto write = std::make_shared<Asked<Write>>(std::move(query));
    write->on_done = [this] { is_creating_token_ = false; };
    submit(std::move(write), own_requests_);
}

bool Replica::may_administrate(fsm::TokenId sender) const {
    const fsm::TokenTable& tokens = *state_machine_.tokens();
    const fsm::Token* const token = tokens.find(sender);
    return tokens.trusts(sender) || (token != nullptr && token->allows(fsm::Access::admin, {}));
}

}  // namespace cairn::server
