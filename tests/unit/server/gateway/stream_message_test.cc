#include "server/gateway/formats/stream_message.h"

#include <memory>
#include <string>
#include <utility>

#include <doctest/doctest.h>

namespace {

using namespace cairn;
using namespace cairn::server;

fsm::Value value_of(std::string bytes, fsm::Index index, std::int64_t deadline_ns = 0) {
    return {fsm::Bytes(std::move(bytes)), index, deadline_ns};
}

fsm::Event event_of(fsm::Event::Kind kind, fsm::Index at_index, fsm::Value value) {
    fsm::Event event;
    event.kind = kind;
    event.at_index = at_index;
    event.last_of_index = true;
    event.name = "a";
    event.value = std::move(value);
    return event;
}

std::string mark_text(StreamMark mark, const fsm::Cursor& cursor) {
    return *stream_format(StreamEncoding::json).mark(mark, cursor, 0);
}

std::string event_text(const fsm::Event& event) {
    return *stream_format(StreamEncoding::json)
                .event(event, StreamKind::events, 0, fsm::Cursor::after(event), false);
}

std::string watch_text(const fsm::Event& event) {
    return *stream_format(StreamEncoding::json)
                .event(event, StreamKind::watch, 0, fsm::Cursor::after(event), false);
}

std::string present_text(const std::string& name, const fsm::Value& value) {
    return *stream_format(StreamEncoding::json).present({name, value}, 0, {9});
}

TEST_CASE("stream message: the messages of streams.md") {
    CHECK(present_text("a", value_of("x", 7)) ==
          R"({"type":"value","name":"a","value":"x","index":7,"cursor":"9"})");
    CHECK(present_text("a", {}) ==
          R"({"type":"value","name":"a","value":null,"index":9,"cursor":"9"})");
    CHECK(mark_text(StreamMark::subscribed, {6}) == R"({"type":"subscribed","cursor":"6"})");
    CHECK(mark_text(StreamMark::progress, {57}) == R"({"type":"progress","cursor":"57"})");
    CHECK(mark_text(StreamMark::gap, {57, 1}) == R"({"type":"gap","cursor":"57.1"})");
}

TEST_CASE("stream message: events") {
    CHECK(event_text(event_of(fsm::Event::Kind::created, 7, value_of("x", 7))) ==
          R"({"type":"created","name":"a","value":"x","index":7,"cursor":"7"})");
    auto updated = event_of(fsm::Event::Kind::updated, 8, value_of("y", 8, 1));
    updated.prev_value = value_of("\xff", 7);
    CHECK(event_text(updated) == R"({"type":"updated","name":"a","value":"y","index":8,)"
                                 R"("expire":"1970-01-01T00:00:00.000Z","lock":true,)"
                                 R"("prev_value":{"value_base64":"/w==","index":7},"cursor":"8"})");
    auto deleted = event_of(fsm::Event::Kind::deleted, 9, value_of("y", 8, 1));
    CHECK(event_text(deleted) ==
          R"({"type":"deleted","name":"a","value":"y","index":8,"expired":false,)"
          R"("deleted_index":9,"lock":true,"cursor":"9"})");
    deleted.expired = true;
    CHECK(event_text(deleted) ==
          R"({"type":"deleted","name":"a","value":"y","index":8,"expired":true,)"
          R"("deleted_index":9,"lock":true,"cursor":"9"})");
}

TEST_CASE("stream message: what an event means to a watch") {
    auto updated = event_of(fsm::Event::Kind::updated, 8, value_of("y", 8));
    updated.prev_value = value_of("x", 7);
    CHECK(watch_text(updated) ==
          R"({"type":"value","name":"a","value":"y","index":8,"cursor":"8"})");
    auto deleted = event_of(fsm::Event::Kind::deleted, 9, value_of("y", 8));
    deleted.expired = true;
    CHECK(watch_text(deleted) ==
          R"({"type":"value","name":"a","value":null,"index":9,"expired":true,"cursor":"9"})");
}

TEST_CASE("stream message: names are escaped") {
    CHECK(present_text("a\"\\", {}) ==
          R"({"type":"value","name":"a\"\\","value":null,"index":9,"cursor":"9"})");
}

}  // namespace
