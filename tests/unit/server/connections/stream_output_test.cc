#include "server/connections/streams/stream_output.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace cairn::server {
namespace {

SharedMessage text(const std::string& json) {
    return std::make_shared<const std::string>(json);
}

void add(StreamOutput& output, const std::string& json) {
    const SharedMessage message = text(json);
    output.add(*message, message);
}

std::string unsent(const StreamOutput& output) {
    std::vector<boost::asio::const_buffer> buffers;
    output.get(buffers);
    std::string bytes;
    for (const auto& buffer : buffers) {
        bytes.append(static_cast<const char*>(buffer.data()), buffer.size());
    }
    CHECK(bytes.size() == output.unsent_bytes());
    return bytes;
}

}  // namespace

TEST_CASE("stream output: comes in order, however much is sent at once") {
    for (const std::size_t step : {1U, 7U, 1000U}) {
        CAPTURE(step);
        StreamOutput output;
        CHECK(output.empty());
        output.add("head ");
        add(output, "{1}");
        add(output, "{2}");
        output.add(" between ");
        output.add("{3}", text("another message"));
        output.add(" end");
        std::string sent;
        while (!output.empty()) {
            const std::string next = unsent(output).substr(0, step);
            output.consume(next.size());
            sent += next;
        }
        CHECK(sent == "head {1}{2} between {3} end");
    }
}

TEST_CASE("stream output: shared and copied messages keep their order") {
    const std::string first(1000, 'a');
    const std::string last(1000, 'c');
    StreamOutput output;
    add(output, first);
    add(output, "b");
    add(output, last);
    output.consume(999);
    CHECK(unsent(output) == "ab" + last);
}

TEST_CASE("stream output: shares a message until it is sent") {
    StreamOutput output;
    const SharedMessage message = text(std::string(1000, 'x'));
    output.add("before");
    output.add(*message, message);
    std::vector<boost::asio::const_buffer> buffers;
    output.get(buffers);
    REQUIRE(buffers.size() == 2);
    CHECK(buffers[1].data() == message->data());
    output.consume(output.unsent_bytes() - 1);
    CHECK(message.use_count() == 2);
    output.consume(1);
    CHECK(message.use_count() == 1);
    CHECK(output.empty());
}

TEST_CASE("stream output: is full when it is enough for one write") {
    for (const std::string& message : {std::string("{}"), std::string(1000, 'x')}) {
        StreamOutput many;
        int count = 0;
        for (; !many.is_full(); ++count) {
            many.add("x");
            add(many, message);
        }
        many.add("x");
        std::vector<boost::asio::const_buffer> buffers;
        many.get(buffers);
        CHECK(buffers.size() <= 64);
        CHECK(count > 20);
        CHECK(many.small_bytes() < 32 * 1024);
    }
    StreamOutput large;
    add(large, std::string(100'000, 'x'));
    CHECK(large.is_full());
}

}  // namespace cairn::server
