#include "server/gateway/formats/stream_message.h"

#include <array>
#include <utility>

#include <google/protobuf/util/time_util.h>

#include "cairn/server/v1/stream.pb.h"
#include "fsm/serialize.h"
#include "fsm/transaction.h"
#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/base/printable.h"
#include "server/gateway/formats/value_json.h"

namespace cairn::server {
namespace {

std::string_view type_of_mark(StreamMark mark) {
    switch (mark) {
        case StreamMark::subscribed:
            return "subscribed";
        case StreamMark::synced:
            return "synced";
        case StreamMark::progress:
            return "progress";
        case StreamMark::gap:
            break;
    }
    return "gap";
}

// `write_json` leaves the object open.
template <typename WriteJson, typename WriteProtobuf>
SharedMessage make_message(const fsm::Cursor& cursor, bool more, StreamEncoding encoding,
                           WriteJson write_json, WriteProtobuf write_protobuf) {
    std::string out;
    if (encoding == StreamEncoding::json) {
        write_json(out);
        out += more ? ",\"more\":true" : "";
        append_all(out, ",\"cursor\":\"", cursor.format(), "\"}");
    } else {
        v1::ServerMessage message;
        message.set_cursor(cursor.format());
        message.set_more(more);
        write_protobuf(message);
        fsm::serialize_into(message, out);
    }
    out.shrink_to_fit();  // it may wait for a slow client
    return std::make_shared<const std::string>(std::move(out));
}

void begin_json(std::string_view type, std::string_view name, std::string& out) {
    append_all(out, "{\"type\":\"", type, "\",");
    append_bytes_member("name", name, out);
    out += ',';
}

// Permanent values have no "expire".
template <typename Message>
void set_expire(const fsm::Value& value, std::int64_t utc_offset_ns, Message& message) {
    if (value.deadline_ns != 0) {
        *message.mutable_expire() = google::protobuf::util::TimeUtil::NanosecondsToTimestamp(
            value.deadline_ns + utc_offset_ns);
    }
}

template <typename Message>
void set_value(const fsm::Event& event, Message& message) {
    fsm::set_any_name(event.name, message);
    message.set_value(event.value.bytes.data(), event.value.bytes.size());
    message.set_index(event.value.index);
    fsm::set_any_lease(event.value.lease.or_empty(), message);
    message.set_lock(event.value.is_lock());
}

// Without bytes, the value isn't set since value.index.
SharedMessage watch_message(std::string_view name, const fsm::Value& value, bool expired,
                            std::int64_t utc_offset_ns, const fsm::Cursor& cursor, bool more,
                            StreamEncoding encoding) {
    return make_message(
        cursor, more, encoding,
        [&](std::string& out) {
            begin_json("value", name, out);
            if (value.bytes) {
                append_value_member(*value.bytes, out);
            } else {
                out += "\"value\":null";
            }
            append_all(out, ",\"index\":", value.index);
            append_expire_member(value, utc_offset_ns, out);
            append_lease_member(value.lease, out);
            append_lock_member(value.is_lock(), out);
            out += expired ? ",\"expired\":true" : "";
        },
        [&](v1::ServerMessage& message) {
            v1::WatchedValue& watched = *message.mutable_value();
            fsm::set_any_name(name, watched);
            if (value.bytes) {
                watched.set_value(value.bytes.data(), value.bytes.size());
            }
            watched.set_index(value.index);
            set_expire(value, utc_offset_ns, watched);
            watched.set_expired(expired);
            fsm::set_any_lease(value.lease.or_empty(), watched);
            watched.set_lock(value.is_lock());
        });
}

void append_event_json(const fsm::Event& event, std::int64_t utc_offset_ns, std::string& out) {
    const bool is_deleted = event.kind == fsm::Event::Kind::deleted;
    begin_json(is_deleted                                ? "deleted"
               : event.kind == fsm::Event::Kind::created ? "created"
                                                         : "updated",
               event.name, out);
    append_value_member(*event.value.bytes, out);
    append_all(out, ",\"index\":", event.value.index);
    if (is_deleted) {
        out += event.expired ? ",\"expired\":true" : ",\"expired\":false";
        append_all(out, ",\"deleted_index\":", event.at_index);
    } else {
        append_expire_member(event.value, utc_offset_ns, out);
    }
    append_lease_member(event.value.lease, out);
    append_lock_member(event.value.is_lock(), out);
    if (event.prev_value) {
        out += ",\"prev_value\":";
        append_bare_value_json(*event.prev_value, out);
    }
}

void set_event(const fsm::Event& event, std::int64_t utc_offset_ns, v1::ServerMessage& message) {
    switch (event.kind) {
        case fsm::Event::Kind::created:
            set_value(event, *message.mutable_created());
            set_expire(event.value, utc_offset_ns, *message.mutable_created());
            break;
        case fsm::Event::Kind::updated:
            set_value(event, *message.mutable_updated());
            set_expire(event.value, utc_offset_ns, *message.mutable_updated());
            if (event.prev_value) {
                auto& before = *message.mutable_updated()->mutable_prev_value();
                before.set_value(event.prev_value->bytes.data(), event.prev_value->bytes.size());
                before.set_index(event.prev_value->index);
                fsm::set_any_prev_lease(event.prev_value->lease.or_empty(),
                                        *message.mutable_updated());
            }
            break;
        case fsm::Event::Kind::deleted:
            set_value(event, *message.mutable_deleted());
            message.mutable_deleted()->set_expired(event.expired);
            message.mutable_deleted()->set_deleted_index(event.at_index);
            break;
    }
}

void set_mark(StreamMark mark, v1::ServerMessage& message) {
    switch (mark) {
        case StreamMark::subscribed:
            message.mutable_subscribed();
            break;
        case StreamMark::synced:
            message.mutable_synced();
            break;
        case StreamMark::progress:
            message.mutable_progress();
            break;
        case StreamMark::gap:
            message.mutable_gap();
            break;
    }
}

class GatewayFormat final : public StreamFormat {
 public:
    explicit GatewayFormat(StreamEncoding encoding) : encoding_(encoding) {}

    SharedMessage event(const fsm::Event& event, StreamKind kind, std::int64_t utc_offset_ns,
                        const fsm::Cursor& cursor, bool more) const override {
        if (kind == StreamKind::watch) {
            const bool is_deleted = event.kind == fsm::Event::Kind::deleted;
            return watch_message(
                event.name, is_deleted ? fsm::Value{{}, event.at_index, 0} : event.value,
                is_deleted && event.expired, utc_offset_ns, cursor, more, encoding_);
        }
        return make_message(
            cursor, more, encoding_,
            [&](std::string& out) { append_event_json(event, utc_offset_ns, out); },
            [&](v1::ServerMessage& message) { set_event(event, utc_offset_ns, message); });
    }

    SharedMessage present(const fsm::ListItem& item, std::int64_t utc_offset_ns,
                          const fsm::Cursor& cursor) const override {
        return watch_message(item.name,
                             item.value.bytes ? item.value : fsm::Value{{}, cursor.index, 0}, false,
                             utc_offset_ns, cursor, false, encoding_);
    }

    SharedMessage mark(StreamMark mark, const fsm::Cursor& cursor,
                       std::uint64_t cluster) const override {
        const std::string id = cluster == 0 ? "" : hexadecimal(cluster);
        return make_message(
            cursor, false, encoding_,
            [&](std::string& out) {
                append_all(out, "{\"type\":\"", type_of_mark(mark), "\"");
                if (!id.empty()) {
                    append_all(out, ",\"cluster\":\"", id, "\"");
                }
            },
            [&](v1::ServerMessage& message) {
                set_mark(mark, message);
                message.set_cluster(id);
            });
    }

 private:
    StreamEncoding encoding_;
};

}  // namespace

const StreamFormat& stream_format(StreamEncoding encoding) {
    static const GatewayFormat json(StreamEncoding::json);
    static const GatewayFormat protobuf(StreamEncoding::protobuf);
    return encoding == StreamEncoding::json ? json : protobuf;
}

}  // namespace cairn::server
