#include "fsm/access/sender.h"

#include "cairn/server/v1/command.pb.h"
#include "fsm/text.h"

namespace cairn::fsm {

Sender::Sender(const TokenTable& tokens, const server::v1::Command& command)
    : id_(command.sender()) {
    if (!command.has_identity()) {
        token_ = tokens.find(id_);
        return;
    }
    const std::string& name = command.identity().name();
    const auto& matches = command.identity().matches();
    const auto count = static_cast<std::size_t>(matches.size());
    if (name.size() <= token_name_bytes_max && valid_name(name) && count <= identity_matches_max) {
        identity_ = tokens.identity_of(id_, name, {matches.data(), count});
        token_ = identity_.get();
    }
}

const Sender* SenderCache::find(const SharedTokens& tokens, std::string_view command) {
    if (tokens != tokens_ || command != command_) {
        server::v1::Command parsed;
        if (!parsed.ParseFromArray(command.data(), static_cast<int>(command.size()))) {
            return nullptr;
        }
        tokens_ = tokens;
        command_ = command;
        sender_ = Sender(*tokens, parsed);
    }
    return &sender_;
}

}  // namespace cairn::fsm
