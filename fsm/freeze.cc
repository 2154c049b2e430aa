#include "fsm/freeze.h"

#include <algorithm>

#include "cairn/server/v1/command.pb.h"

namespace cairn::fsm {

Output Freeze::run(const server::v1::FreezeCommand& command, std::uint64_t values,
                   const TokenTable& tokens) {
    if (!command.has_freeze()) {
        fenced_index = std::max(fenced_index, command.fence());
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
        (command.has_tokens_digest() && command.tokens_digest() != digest_of_tokens(tokens))) {
        return {.status = Status::conflict, .index = values};
    }
    successor = command.freeze();
    return {};
}

// Ids come from hashes of secrets that the nodes draw, so their sum is as good as a hash.
std::uint64_t digest_of_tokens(const TokenTable& tokens) {
    std::uint64_t sum = 0;
    for (const Token* const token : tokens.tokens()) {
        sum += token->kind == Token::Kind::token ? token->id : 0;
    }
    return sum;
}

}  // namespace cairn::fsm
