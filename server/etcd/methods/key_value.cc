#include "server/etcd/methods/key_value.h"

#include <cstdint>

#include "fsm/etcd/leases.h"
#include "fsm/wire_writer.h"
#include "mvccpb/kv.pb.h"

namespace cairn::server::etcd {

using fsm::append_bytes_field;
using fsm::append_message_field;
using fsm::append_number_field;

std::size_t append_key_value(int number, std::string_view name, const fsm::Value& value,
                             std::string* out) {
    using mvccpb::KeyValue;
    const auto lease = static_cast<std::uint64_t>(fsm::lease_id_of(value.lease.or_empty()));
    const auto append_content = [&](std::string* to) {
        std::size_t bytes = append_bytes_field(KeyValue::kKeyFieldNumber, name, to);
        bytes +=
            append_number_field(KeyValue::kCreateRevisionFieldNumber, value.create_index(), to);
        bytes += append_number_field(KeyValue::kModRevisionFieldNumber, value.index, to);
        bytes += append_number_field(KeyValue::kVersionFieldNumber, value.version(), to);
        bytes += append_bytes_field(KeyValue::kValueFieldNumber, value.bytes.or_empty(), to);
        return bytes + append_number_field(KeyValue::kLeaseFieldNumber, lease, to);
    };
    return append_message_field(number, append_content, out);
}

std::size_t append_event(int number, const fsm::Event& event, bool with_previous,
                         std::string* out) {
    using mvccpb::KeyValue;
    const bool is_deletion = event.kind == fsm::Event::Kind::deleted;
    const auto append_deleted = [&event](std::string* to) {
        const std::size_t bytes = append_bytes_field(KeyValue::kKeyFieldNumber, event.name, to);
        return bytes + append_number_field(KeyValue::kModRevisionFieldNumber, event.at_index, to);
    };
    const auto append_content = [&](std::string* to) {
        constexpr int kv = mvccpb::Event::kKvFieldNumber;
        std::size_t bytes =
            append_number_field(mvccpb::Event::kTypeFieldNumber,
                                is_deletion ? mvccpb::Event::DELETE : mvccpb::Event::PUT, to);
        bytes += is_deletion ? append_message_field(kv, append_deleted, to)
                             : append_key_value(kv, event.name, event.value, to);
        if (with_previous && event.kind != fsm::Event::Kind::created) {
            bytes += append_key_value(mvccpb::Event::kPrevKvFieldNumber, event.name,
                                      is_deletion ? event.value : *event.prev_value, to);
        }
        return bytes;
    };
    return append_message_field(number, append_content, out);
}

}  // namespace cairn::server::etcd
