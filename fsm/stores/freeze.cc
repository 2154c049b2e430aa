#include "fsm/stores/freeze.h"

#include <algorithm>

#include "cairn/server/v1/command.pb.h"
#include "fsm/legacy_encoding.h"

namespace cairn::fsm {

Output Freeze::run(const server::v1::FreezeCommand& command, std::uint64_t values,
                   const TokenTable& tokens) {
    if (!command.has_freeze() && !command.has_set_suspension()) {
        fenced_index = std::max(
            fenced_index, command.fence() > legacy::suspension_fence_max ? command.fence() : 0);
        successor = successor == command.thaw() && successor != deletion ? 0 : successor;
        return {};
    }
    if (!tokens.is_of_store()) {
        return {.status = Status::invalid};  // it has the catalog
    }
    if (is_frozen()) {
        return {.status = successor == command.freeze() ? Status::ok : Status::frozen};
    }
    if ((command.only_if_empty() && values > 0) ||
        (command.has_expected_suspension() &&
         Suspension::decode(command.expected_suspension()) != suspension) ||
        (command.has_tokens_digest() && command.tokens_digest() != digest_of_tokens(tokens))) {
        return {.status = Status::conflict, .index = values};
    }
    if (command.has_set_suspension()) {
        suspension = Suspension::decode(command.set_suspension());
    } else {
        successor = command.freeze();
    }
    return {};
}

void Freeze::encode(Version version, server::v1::SnapshotFields& fields) const {
    fields.set_successor(version >= freeze_version ? successor : 0);
    fields.set_fenced_index(version >= freeze_version ? fenced_index : 0);
    fields.clear_suspension();
    if (version >= suspension_version && suspension != Suspension()) {
        suspension.encode(*fields.mutable_suspension());
        if (version < suspended_move_version) {
            fields.mutable_suspension()->clear_stays_suspended();
        }
    } else if (version >= freeze_version && suspension.is_suspended) {
        fields.set_fenced_index(legacy::fence_of(suspension));
    }
}

Freeze Freeze::decode(const server::v1::SnapshotFields& fields) {
    const Index fence = fields.fenced_index();
    if (const std::optional<Suspension> suspension = legacy::suspension_of(fence)) {
        return {.successor = fields.successor(), .suspension = *suspension};
    }
    return {fields.successor(), fence, Suspension::decode(fields.suspension())};
}

// Ids come from hashes of secrets that the nodes draw, so their sum is as good as a hash. The
// revision of the users is 0 if there are none.
std::uint64_t digest_of_tokens(const TokenTable& tokens) {
    std::uint64_t sum = tokens.users().revision();
    for (const Token* const token : tokens.tokens()) {
        sum += token->kind == Token::Kind::token ? token->id + token->revision : 0;
    }
    return sum;
}

}  // namespace cairn::fsm
