// A Sender is the token or identity that has sent a command. Finding it is deterministic.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "fsm/access/tokens.h"

namespace cairn::server::v1 {
class Command;
}

namespace cairn::fsm {

class Sender {
 public:
    Sender() = default;
    // Both are valid as long as the table.
    Sender(const TokenTable& tokens, TokenId id) : id_(id), token_(tokens.find(id)) {}
    Sender(const TokenTable& tokens, const server::v1::Command& command);

    TokenId id() const { return id_; }  // 0: none
    // Null if it has no valid token.
    const Token* token() const { return token_; }

 private:
    TokenId id_ = 0;
    const Token* token_ = nullptr;
    std::shared_ptr<const Token> identity_;  // owns the token of a JWT
};

// The last identity, because a program with a JWT often sends many writes in a row.
class SenderCache {
 public:
    // `command` is PlainSet::identity. Returns null if it is malformed.
    const Sender* find(const SharedTokens& tokens, std::string_view command);

 private:
    SharedTokens tokens_;
    std::string command_;
    Sender sender_;
};

}  // namespace cairn::fsm
