// The messages of GET /v1/stream beside those of streams: ClientMessage and ServerMessage of
// stream.proto, or their JSON (see server/docs/streams.md).
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "cairn/server/v1/stream.pb.h"
#include "server/gateway/formats/stream_message.h"
#include "server/service/call.h"

namespace cairn::server {

using MessageId = std::optional<std::uint64_t>;  // none: the client's message has no valid id

struct ParsedMessage {
    v1::ClientMessage message;     // without unknown fields
    std::optional<Problem> error;  // none: the message has an id and a request
    MessageId id;
};

ParsedMessage parse_client_message(std::string_view bytes, StreamEncoding encoding);

// Precedes the other members or fields of a message. In JSON it replaces the opening brace.
std::string id_prefix(std::uint64_t id, StreamEncoding encoding);

std::string result_message(std::uint64_t id, const fsm::Output& output, const Receipt& receipt,
                           StreamEncoding encoding);
std::string result_message(std::uint64_t id, const v1::TransactionOutput& output,
                           const Receipt& receipt, StreamEncoding encoding);
// `cursor` is where a subscription can resume.
std::string error_message(MessageId id, const Problem& problem, StreamEncoding encoding,
                          const std::optional<fsm::Cursor>& cursor = std::nullopt);
std::string unsubscribed_message(std::uint64_t id, const std::optional<fsm::Cursor>& cursor,
                                 StreamEncoding encoding);

}  // namespace cairn::server
