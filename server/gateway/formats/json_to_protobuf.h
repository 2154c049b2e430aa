// Fills a protobuf message from a JSON document that has been parsed already.
//
// A pure function for any thread; any JSON may come in.
#pragma once

#include <nlohmann/json_fwd.hpp>

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace cairn::server {

// Follows protobuf's JSON mapping. `message` is empty before. If it returns false,
// protobuf_json_error() says why, and `message` has some of the members.
bool fill_from_json(const nlohmann::json& object, google::protobuf::Message& message);

}  // namespace cairn::server
