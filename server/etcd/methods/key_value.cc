#include "server/etcd/methods/key_value.h"

#include <cstdint>

#include "fsm/etcd/leases.h"
#include "mvccpb/kv.pb.h"

namespace cairn::server::etcd {
namespace {

std::size_t append_tagged_varint(int tag, std::uint64_t number, std::string* out) {
    std::size_t bytes = 2;
    if (out != nullptr) {
        *out += static_cast<char>(tag);
    }
    for (; number >= 0x80; number >>= 7U, ++bytes) {
        if (out != nullptr) {
            *out += static_cast<char>(number | 0x80U);
        }
    }
    if (out != nullptr) {
        *out += static_cast<char>(number);
    }
    return bytes;
}

// These two leave out defaults, as protobuf does.
std::size_t append_number_field(int number, std::uint64_t value, std::string* out) {
    return value == 0 ? 0 : append_tagged_varint(number << 3, value, out);
}

std::size_t append_bytes_field(int number, std::string_view value, std::string* out) {
    const std::size_t bytes = value.empty() ? 0 : append_field_head(number, value.size(), out);
    if (out != nullptr) {
        *out += value;
    }
    return bytes;
}

// `append_content` is called for the size first.
template <class AppendContent>
std::size_t append_message_field(int number, AppendContent append_content, std::string* out) {
    const std::size_t bytes = append_field_head(number, append_content(nullptr), out);
    if (out != nullptr) {
        append_content(out);
    }
    return bytes;
}

}  // namespace

std::size_t append_field_head(int number, std::size_t content_bytes, std::string* out) {
    return append_tagged_varint(number << 3 | 2, content_bytes, out) + content_bytes;
}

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
