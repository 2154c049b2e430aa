// Reads the usual JSON of "subscribe" and "unsubscribe" in one pass. The general way builds a
// document, prints it, and has protobuf parse that, which is half the cost of a subscription.
//
// A pure function for any thread; any bytes may come in.
#pragma once

#include <cstddef>
#include <string_view>

#include "cairn/server/v1/stream.pb.h"

namespace cairn::server {

inline constexpr std::size_t plain_subscribe_bytes_max = 1024;

// Returns false and leaves `message` empty if the text is anything else, valid or not, or if it
// needs a conversion: a shorthand, base64, null, or a number in quotes. `message` is empty before.
bool parse_plain_subscribe(std::string_view text, v1::ClientMessage& message);

}  // namespace cairn::server
