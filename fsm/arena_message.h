// A protobuf message whose nested messages lie right beside it. A small one is built and destroyed
// without the allocator, apart from its long strings.
//
// For one thread at a time. Moving a part of the message to another message copies it.
#pragma once

#include <array>
#include <cstddef>

#include <google/protobuf/arena.h>

namespace cairn::fsm {

template <class Message, std::size_t InlineBytes>
class ArenaMessage {
 public:
    // Arena::Create() tells a message about its arena only since protobuf 26; New() always does.
    ArenaMessage()
        : arena_(block_.data(), block_.size()),
          message_(Message::default_instance().New(&arena_)) {}

    Message& get() { return *message_; }

 private:
    alignas(std::max_align_t) std::array<char, InlineBytes> block_;
    google::protobuf::Arena arena_;
    Message* message_;
};

}  // namespace cairn::fsm
